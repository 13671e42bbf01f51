"""Named formats. For example, `format.dns1123Label().validate('a.b').orValue([])` lists the reasons why the
string is invalid.

The behavior follows k8s.io/apiserver/pkg/cel/library/format.go.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, ClassVar, Final

from kube.apimachinery import names
from kube.apimachinery.formats import FORMATS
from kube.apimachinery.url import UrlError, parse_request_uri
from kube.cel.functions import Overload
from kube.cel.library import costs
from kube.cel.types import STRING, Type, list_of, opaque_type, optional_of
from kube.cel.values import NONE, Optional

FORMAT: Final = opaque_type("kubernetes.NamedFormat")


@dataclass(frozen=True, slots=True, eq=False)
class NamedStringFormat:
    cel_type: ClassVar[Type] = FORMAT
    name: str
    check: Callable[[str], Sequence[str]]
    pattern_length: int
    """Used for the CEL cost: ``check`` is priced like a regular expression of this length."""

    def __eq__(self, other: object) -> bool:
        return isinstance(other, NamedStringFormat) and self.name == other.name

    def __hash__(self) -> int:
        return hash(self.name)


def _build_format_validator(format_name: str, complaint: str) -> Callable[[str], Sequence[str]]:
    accepts = FORMATS[format_name]
    return lambda text: () if accepts(text) else (complaint,)


def _check_uri(text: str) -> Sequence[str]:
    try:
        parse_request_uri(text)
    except UrlError as error:
        return (str(error),)
    return ()


_FORMATS_BY_NAME: Final[Mapping[str, NamedStringFormat]] = frozendict(
    {
        "dns1123Label": NamedStringFormat("DNS1123Label", names.name_is_dns_label, 30),
        "dns1123Subdomain": NamedStringFormat("DNS1123Subdomain", names.name_is_dns_subdomain, 60),
        "dns1035Label": NamedStringFormat("DNS1035Label", names.check_dns1035_label, 30),
        "qualifiedName": NamedStringFormat("QualifiedName", names.check_label_key, 60),
        "dns1123LabelPrefix": NamedStringFormat(
            "DNS1123LabelPrefix", lambda text: names.name_is_dns_label(text, True), 30
        ),
        "dns1123SubdomainPrefix": NamedStringFormat(
            "DNS1123SubdomainPrefix", lambda text: names.name_is_dns_subdomain(text, True), 60
        ),
        "dns1035LabelPrefix": NamedStringFormat(
            "DNS1035LabelPrefix", lambda text: names.name_is_dns1035_label(text, True), 30
        ),
        "labelValue": NamedStringFormat("LabelValue", names.check_label_value, 40),
        "uri": NamedStringFormat("URI", _check_uri, 1103),
        "uuid": NamedStringFormat(
            "uuid", _build_format_validator("uuid", "does not match the UUID format"), 70
        ),
        "byte": NamedStringFormat("byte", _build_format_validator("byte", "invalid base64"), 84),
        "date": NamedStringFormat("date", _build_format_validator("date", "invalid date"), 71),
        "datetime": NamedStringFormat(
            "datetime", _build_format_validator("datetime", "invalid datetime"), 71
        ),
    }
)


def _validate_named_format(subject: NamedStringFormat, text: str) -> Optional:
    complaints = subject.check(text)
    return Optional([*complaints]) if complaints else NONE


def _find_format(name: str) -> Optional:
    found = _FORMATS_BY_NAME.get(name)
    return Optional(found) if found else NONE


def _build_constant_overload(name: str, value: Any) -> Overload:
    return Overload(f"format.{name}", f"format.{name}", (), FORMAT, lambda: value)


FUNCTIONS: Final = (
    Overload(
        "validate",
        "format-validate",
        (FORMAT, STRING),
        optional_of(list_of(STRING)),
        _validate_named_format,
        member=True,
        **costs.FORMAT_VALIDATION_COST,
    ),
    Overload("format.named", "format-named", (STRING,), optional_of(FORMAT), _find_format),
    *(_build_constant_overload(name, value) for name, value in _FORMATS_BY_NAME.items()),
)
