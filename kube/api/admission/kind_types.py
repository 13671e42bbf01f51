"""The CEL types of Kubernetes kinds, used to type-check policy expressions.

They match the types that upstream derives from OpenAPI.
"""

from collections.abc import Iterator, Mapping
from functools import cache
from typing import Final

from kube.api import schema
from kube.api.schema import GoType
from kube.api.types.apiextensions_v1 import JSONSchemaProps
from kube.cel.schema.names import escape_property_name
from kube.cel.schema.types import cel_type_for_schema
from kube.cel.syntax.words import RESERVED_AND_KEYWORDS
from kube.cel.types import (
    BOOL,
    BYTES,
    DOUBLE,
    DYN,
    INT,
    STRING,
    TIMESTAMP,
    CelField,
    Kind,
    Type,
    list_of,
    map_of,
)

_SCALARS: Final[Mapping[str, Type | None]] = frozendict(
    {
        "string": STRING,
        "bool": BOOL,
        "int": INT,
        "int32": INT,
        "int64": INT,
        "float64": DOUBLE,
        "byte": BYTES,
        "Duration": STRING,
        "IntOrString": DYN,
        "Time": TIMESTAMP,
        "MicroTime": TIMESTAMP,
        "Quantity": None,  # no CEL type, as upstream; also for maps and lists of quantities
        "interface": None,
    }
)


class _LazyStructFields(Mapping[str, CelField]):
    """The fields of a Go struct. Their CEL types are built lazily on lookup."""

    def __init__(self, package: str, name: str, path: str) -> None:
        own = {"apiVersion": None, "kind": None} if schema.has_type_meta(package, name) else {}
        self._declared: dict[str, GoType | None] = own | {
            field.json: field.type for field in schema.fields_of(package, name)
        }
        self._path = path

    def __getitem__(self, name: str) -> CelField:
        key = next(
            (
                key
                for key in self._declared
                if name in (escape_property_name(key), key if key in RESERVED_AND_KEYWORDS else "")
            ),
            None,
        )
        if key is None:
            raise KeyError(name)
        declared = self._declared[key]
        found = (
            STRING
            if declared is None
            else _cel_type_for_field(declared, declared.wrappers, f"{self._path}.{name}")
        )
        if found is None:
            raise KeyError(name)
        return CelField(found, key)

    def __iter__(self) -> Iterator[str]:
        return iter(self._declared)

    def __len__(self) -> int:
        return len(self._declared)


@cache
def cel_type_for_builtin_kind(package: str, name: str) -> Type:
    """Returns the CEL type of a built-in kind, given its Go package and name: ``("apps/v1", "Deployment")``."""
    return Type(Kind.OBJECT, name, fields=_LazyStructFields(package, name, name))


def custom_resource_cel_type(definition: JSONSchemaProps, kind: str) -> Type | None:
    """Returns the CEL type of a custom resource, given the schema of its version."""
    declared = cel_type_for_schema(definition, kind)
    if declared is None:
        return None
    metadata = Type(
        Kind.OBJECT, f"{kind}.metadata", fields=_LazyStructFields("meta/v1", "ObjectMeta", f"{kind}.metadata")
    )
    common = {"apiVersion": STRING, "kind": STRING, "metadata": metadata}
    fields = {**declared.fields, **{name: CelField(each, name) for name, each in common.items()}}
    return Type(Kind.OBJECT, kind, fields=fields)


def _cel_type_for_field(declared: GoType, wrappers: tuple[str, ...], path: str) -> Type | None:
    """Returns the CEL type of a field, or None if the field is hidden from CEL expressions, as quantities are."""
    if not wrappers:
        if declared.is_struct:
            return Type(Kind.OBJECT, path, fields=_LazyStructFields(declared.package, declared.name, path))
        return Type(Kind.OBJECT, path) if declared.name == "Raw" else _SCALARS[declared.name]
    outer, rest = wrappers[0], wrappers[1:]
    if outer == "*":
        return _cel_type_for_field(declared, rest, path)
    if outer == "[]" and declared.name == "byte" and not rest:
        return BYTES
    inner = _cel_type_for_field(declared, rest, f"{path}.{'@idx' if outer == '[]' else '@elem'}")
    if inner is None:
        return None
    return list_of(inner) if outer == "[]" else map_of(STRING, inner)
