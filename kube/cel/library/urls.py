"""URL functions, such as `url('https://example.com/a?b=c').getHost()`.

The behavior follows k8s.io/apiserver/pkg/cel/library/urls.go.
"""

from dataclasses import dataclass
from operator import attrgetter
from typing import ClassVar, Final

from kube.apimachinery import url
from kube.cel.errors import EvaluationError
from kube.cel.functions import Overload
from kube.cel.library import costs
from kube.cel.types import BOOL, STRING, Type, list_of, map_of, opaque_type

URL: Final = opaque_type("kubernetes.URL")


@dataclass(frozen=True, slots=True, eq=False)
class UrlValue:
    """A parsed URL. Two URLs are equal if their string forms are equal."""

    cel_type: ClassVar[Type] = URL
    parsed: url.Url

    def __eq__(self, other: object) -> bool:
        return isinstance(other, UrlValue) and str(self.parsed) == str(other.parsed)

    def __hash__(self) -> int:
        return hash(str(self.parsed))


def _parse_url(text: str) -> UrlValue:
    try:
        url.parse_request_uri(text)
        return UrlValue(
            url.parse_url(text)
        )  # Parse again, because parse_request_uri does not split off the fragment.
    except url.UrlError as error:
        raise EvaluationError(f"URL parse error during conversion from string: {error}") from None


def _is_url(text: str) -> bool:
    try:
        url.parse_request_uri(text)
    except url.UrlError:
        return False
    return True


def _build_getter_overload(name: str, part: str) -> Overload:
    get = attrgetter(f"parsed.{part}")
    return Overload(f"get{name}", f"url_get_{part}", (URL,), STRING, get, member=True)


FUNCTIONS: Final = (
    Overload("url", "string_to_url", (STRING,), URL, _parse_url, **costs.SAME_LENGTH_TRANSFORM_COST),
    Overload("isURL", "is_url_string", (STRING,), BOOL, _is_url),
    _build_getter_overload("Scheme", "scheme"),
    _build_getter_overload("Host", "host"),
    _build_getter_overload("Hostname", "hostname"),
    _build_getter_overload("Port", "port"),
    _build_getter_overload("EscapedPath", "escaped_path"),
    Overload(
        "getQuery",
        "url_get_query",
        (URL,),
        map_of(STRING, list_of(STRING)),
        lambda subject: subject.parsed.parameters(),
        member=True,
    ),
)
