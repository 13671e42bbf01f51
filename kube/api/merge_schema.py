"""Builds the server-side apply schemas of built-in kinds from ``fields.tsv``.

Source of the semantics: k8s.io/kube-openapi/pkg/schemaconv, applied to upstream's OpenAPI definitions.
"""

from collections.abc import Mapping
from functools import cache
from typing import Any, Final, cast

import msgspec

from kube.api.json_schema.facts import ATOMIC
from kube.api.schema import GoType, SchemaField, fields_of, has_type_meta
from kube.apimachinery.managedfields.schema import (
    BOOLEAN,
    DEDUCED,
    NUMERIC,
    SCALAR,
    STRING,
    UNTYPED,
    ListSchema,
    MapSchema,
    Relation,
    SchemaNode,
)

_SCALARS: Final[Mapping[str, SchemaNode]] = frozendict(
    {
        "string": STRING,
        "bool": BOOLEAN,
        "int": NUMERIC,
        "int32": NUMERIC,
        "int64": NUMERIC,
        "float64": NUMERIC,
        "byte": NUMERIC,
        "Duration": STRING,
        "Quantity": SCALAR,
        "Time": SCALAR,
        "MicroTime": SCALAR,
        "IntOrString": SCALAR,
        "interface": DEDUCED,
        "Raw": UNTYPED,
    }
)
_FREE_FORM_JSON_TYPES: Final = ("FieldsV1", "JSON")
"""The Go types that hold arbitrary JSON which server-side apply merges key by key."""

_UNION_TYPE_PREFIX: Final = "JSONSchemaPropsOr"
"""The name prefix of union types such as JSONSchemaPropsOrBool. Their OpenAPI definitions allow any value."""

_GO_ZERO_VALUES: Final[Mapping[str, Any]] = frozendict({"string": "", "bool": False, "int32": 0, "int64": 0})


def get_builtin_merge_schema(package: str, name: str) -> SchemaNode:
    """Returns the merge schema of a built-in type, given its package and name, such as ``apps/v1`` and
    ``Deployment``.
    """
    return _struct_schema(package, name, f"{package}.{name}" in ATOMIC)


@cache
def _struct_schema(package: str, name: str, atomic: bool) -> SchemaNode:
    def build_fields() -> dict[str, SchemaNode]:
        found = {field.json: _field_schema(field) for field in fields_of(package, name)}
        return {"apiVersion": STRING, "kind": STRING, **found} if has_type_meta(package, name) else found

    return SchemaNode(map=MapSchema(build_fields, atomic=atomic))


def _field_schema(field: SchemaField) -> SchemaNode:
    return _schema_for_go_type(field, field.type, field.type.wrappers, is_outermost=True)


def _schema_for_go_type(
    field: SchemaField, kind: GoType, wrappers: tuple[str, ...], *, is_outermost: bool = False
) -> SchemaNode:
    """Returns the merge schema of a Go type, which may be a pointer, slice or map type."""
    if not wrappers:
        return _schema_for_named_type(field, kind, is_outermost=is_outermost)
    outer, rest = wrappers[0], wrappers[1:]
    if outer == "*":
        return _schema_for_go_type(field, kind, rest, is_outermost=is_outermost)
    if outer == "[]" and kind.name == "byte" and not rest:
        return STRING
    element = _schema_for_go_type(field, kind, rest)
    if outer == "map":
        return SchemaNode(map=MapSchema(element=element, atomic=is_outermost and field.map_type == "atomic"))
    relation = cast("Relation", field.list_type if is_outermost and field.list_type else "atomic")
    return SchemaNode(
        list=ListSchema(element, relation, _list_map_keys(field, kind) if relation == "map" else ())
    )


def _schema_for_named_type(field: SchemaField, kind: GoType, *, is_outermost: bool) -> SchemaNode:
    if not kind.is_struct:
        if kind.name == "Raw" and field.go_type.rpartition(".")[2].strip("*[]") in _FREE_FORM_JSON_TYPES:
            return DEDUCED
        return _SCALARS[kind.name]
    if kind.name.startswith(_UNION_TYPE_PREFIX):
        return DEDUCED
    atomic = f"{kind.package}.{kind.name}" in ATOMIC
    if is_outermost and field.map_type:
        atomic = field.map_type == "atomic"
    return _struct_schema(kind.package, kind.name, atomic)


def _list_map_keys(field: SchemaField, kind: GoType) -> tuple[tuple[str, Any], ...]:
    """Returns (name, default) for each field that identifies the items of a list."""
    declared = {each.json: each for each in fields_of(kind.package, kind.name)}
    return tuple((name, _list_map_key_default(declared[name])) for name in field.list_keys)


def _list_map_key_default(field: SchemaField) -> Any:
    if field.default:
        return msgspec.json.decode(field.default)
    # A scalar without ``omitempty`` defaults to its Go zero value.
    return _GO_ZERO_VALUES.get(field.type.name) if field.presence == "scalar-always" else None
