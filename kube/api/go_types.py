"""Formats type mismatch errors as Go does, with Go's type names and embedded struct names.

The Structs of this package use a plain string where Go has a type such as ``v1.RestartPolicy``, and they
flatten Go's embedded structs. The original Go names are looked up in ``fields.tsv``.
"""

import re
from typing import Final

from kube.api.patch_schema import go_package_and_type_name
from kube.api.schema import SCALARS, SchemaField, fields_of, parse_go_type, protobuf_fields
from kube.apimachinery.json.walk import TypeMismatch

_TYPE_NAME_PATTERN: Final = re.compile(r"(?:(\w+)\.)?([A-Za-z]\w*)")
_IMPORT_ALIAS_PREFIX_PATTERN: Final = re.compile(r"[a-z]+(?=v\d)")
"""Matches the prefix of a Go import alias, such as ``meta`` in ``metav1``."""
_ELEMENT_TYPE_PATTERN: Final = re.compile(r"(?:.*=)?(?:\[\]|map\[[^\]]*\])(.*)")


def format_type_mismatch(mismatch: TypeMismatch) -> str:
    names = (
        _qualified_field_name(*go_package_and_type_name(struct), field) for struct, field in mismatch.path
    )
    last, _ = mismatch.path[-1]
    return mismatch.message(f"{last.__name__}.{'.'.join(names)}", format_expected_go_type(mismatch))


def _qualified_field_name(package: str, name: str, field: str) -> str:
    """Returns ``field``, or ``Embedded.field`` if it belongs to an embedded struct."""
    for part in protobuf_fields(package, name):
        home = (part.type.package, part.type.name)
        if not part.json and any(each.json == field for each in fields_of(*home)):
            return f"{part.type.name}.{_qualified_field_name(*home, field)}"
    return field if _find_field(package, name, field) is not None else f"TypeMeta.{field}"


def _find_field(package: str, name: str, field: str) -> SchemaField | None:
    """Looks up a field of a Go API type in ``fields.tsv``. Returns None for ``apiVersion`` and ``kind``,
    which that file omits.
    """
    return next((each for each in fields_of(package, name) if each.json == field), None)


def format_expected_go_type(mismatch: TypeMismatch) -> str:
    """Returns the expected type as Go prints it: ``v1.RestartPolicy``, ``[]v1.Capability``, ``v1.ResourceList``."""
    struct, name = mismatch.path[-1]
    package, _ = go_package_and_type_name(struct)
    field = _find_field(*go_package_and_type_name(struct), name)
    if field is None:
        return mismatch.wanted
    inner, outer = (
        [wrapper for wrapper in kind.wrappers if wrapper != "*"]
        for kind in (parse_go_type(package, mismatch.wanted), field.type)
    )
    if field.type.name == "byte" or not (inner or field.type.name == "string"):
        return mismatch.wanted
    declared = field.go_type.removeprefix("*")
    for _ in outer[len(inner) :]:
        found = _ELEMENT_TYPE_PATTERN.fullmatch(declared)
        if found is None:  # the name of a named list type does not reveal its element type
            return mismatch.wanted
        declared = found[1]
    version = package.rpartition("/")[2]

    def qualify_type_name(found: re.Match[str]) -> str:
        home, short = found.groups()
        if home is None:
            return short if short in SCALARS or short == "map" else f"{version}.{short}"
        return f"{_IMPORT_ALIAS_PREFIX_PATTERN.sub('', home)}.{short}"

    return _TYPE_NAME_PATTERN.sub(qualify_type_name, declared.partition("=")[0])
