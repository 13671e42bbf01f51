"""Converts a schema to a CEL type, with size bounds for cost estimation.

The behavior follows k8s.io/apiserver/pkg/cel/common/schemas.go.
"""

from collections.abc import Mapping
from typing import Any, Final, Protocol

import msgspec

from kube.apimachinery.meta.struct import NO_RAW
from kube.cel.schema import values
from kube.cel.schema.names import escape_property_name
from kube.cel.syntax.words import RESERVED_AND_KEYWORDS
from kube.cel.types import CelField, Kind, Type

MAX_REQUEST_BYTES: Final = 3 * 1024 * 1024
"""The maximum request size, which bounds the length of any string or list in an object."""

_MAX_STRING_LENGTH: Final = MAX_REQUEST_BYTES - 2
_MAX_JSON_TIME_LENGTH: Final = 32


class Schema(Protocol):
    """The fields of `JSONSchemaProps` that are needed to build CEL types."""

    @property
    def type(self) -> str: ...
    @property
    def format(self) -> str: ...
    @property
    def nullable(self) -> bool: ...
    @property
    def default(self) -> msgspec.Raw: ...
    @property
    def enum(self) -> tuple[msgspec.Raw, ...]: ...
    @property
    def required(self) -> tuple[str, ...]: ...
    @property
    def max_length(self) -> int | None: ...
    @property
    def max_items(self) -> int | None: ...
    @property
    def max_properties(self) -> int | None: ...
    @property
    def items(self) -> Any: ...
    @property
    def properties(self) -> Mapping[str, Any]: ...
    @property
    def additional_properties(self) -> Any: ...
    @property
    def x_kubernetes_int_or_string(self) -> bool: ...
    @property
    def x_kubernetes_embedded_resource(self) -> bool: ...
    @property
    def x_kubernetes_list_type(self) -> str | None: ...
    @property
    def x_kubernetes_list_map_keys(self) -> tuple[str, ...]: ...


_BOOL: Final = Type(Kind.BOOL, "bool", min_size=4)
_INT: Final = Type(Kind.INT, "int", min_size=1)
_DOUBLE: Final = Type(Kind.DOUBLE, "double", convert=float, min_size=1)
_MAP_KEY_TYPE: Final = Type(Kind.STRING, "string", min_size=2)
_UNBOUNDED_STRING_TYPE: Final = Type(Kind.STRING, "string", min_size=2, max_elements=_MAX_STRING_LENGTH)
_MAX_NAME_LENGTHS: Final = frozendict({"name": 253, "generateName": 252})


def cel_type_for_schema(schema: Schema, name: str, *, is_resource: bool = False) -> Type | None:
    """Returns the type of a schema's values, or None if expressions can't use them.

    `name` is used in error messages. A resource (top-level or embedded) always has `kind`, `apiVersion` and
    `metadata` fields.
    """
    if schema.x_kubernetes_int_or_string:
        length = _MAX_STRING_LENGTH if schema.max_length is None else _max_utf8_bytes(schema.max_length)
        return Type(Kind.DYN, "dyn", min_size=1, max_elements=length)
    match schema.type:
        case "object":
            return (
                _map_type(schema, name)
                if _is_schema(schema.additional_properties)
                else _object_type(schema, name, is_resource)
            )
        case "array":
            return _list_type(schema, name) if _is_schema(schema.items) else None
        case "string":
            return _cel_type_for_string_schema(schema)
        case kind:
            return _SCALARS.get(kind)


_SCALARS: Final = frozendict({"boolean": _BOOL, "integer": _INT, "number": _DOUBLE})


def _is_schema(value: Any) -> bool:
    return value is not None and not isinstance(value, bool | tuple)


def _nested_type(schema: Schema, name: str) -> Type | None:
    return cel_type_for_schema(schema, name, is_resource=schema.x_kubernetes_embedded_resource)


def _max_utf8_bytes(characters: int) -> int:
    return max(characters, 0) * 4


def _cel_type_for_string_schema(schema: Schema) -> Type:
    known = _FORMATS.get(schema.format)
    if known is not None:
        return known
    if schema.format == "byte":
        length = _MAX_STRING_LENGTH if schema.max_length is None else max(schema.max_length, 0)
        return Type(Kind.BYTES, "bytes", convert=values.decode_bytes_value, min_size=2, max_elements=length)
    if schema.max_length is not None:
        return Type(Kind.STRING, "string", min_size=2, max_elements=_max_utf8_bytes(schema.max_length))
    if schema.enum:
        choices = map(msgspec.json.decode, schema.enum)
        length = max(len(choice.encode()) if isinstance(choice, str) else 0 for choice in choices)
        return Type(Kind.STRING, "string", min_size=2, max_elements=length)
    return _UNBOUNDED_STRING_TYPE


_FORMATS: Final = frozendict(
    {
        "date": Type(
            Kind.TIMESTAMP,
            "google.protobuf.Timestamp",
            convert=values.parse_date,
            min_size=12,
            max_elements=12,
        ),
        "date-time": Type(
            Kind.TIMESTAMP,
            "google.protobuf.Timestamp",
            convert=values.to_timestamp,
            min_size=21,
            max_elements=_MAX_JSON_TIME_LENGTH,
        ),
        "duration": Type(
            Kind.DURATION,
            "google.protobuf.Duration",
            convert=values.to_duration,
            min_size=3,
            max_elements=_MAX_JSON_TIME_LENGTH,
        ),
    }
)


def _list_type(schema: Schema, name: str) -> Type | None:
    element = _nested_type(schema.items, f"{name}.@idx")
    if element is None:
        return None
    most = (
        (MAX_REQUEST_BYTES - 2) // (element.min_size + 1)
        if schema.max_items is None
        else max(schema.max_items, 0)
    )
    convert = _element_converter(schema.items, element)
    whole = values.make_list_converter(convert) if convert else None
    if schema.x_kubernetes_list_type in ("map", "set"):
        keys = schema.x_kubernetes_list_map_keys
        special = (
            values.build_map_list_class(keys)
            if schema.x_kubernetes_list_type == "map"
            else values.SetTypeList
        )
        inner = whole
        whole = special if inner is None else lambda value: special(inner(value))
    return Type(Kind.LIST, "list", (element,), convert=whole, min_size=2, max_elements=most)


def _map_type(schema: Schema, name: str) -> Type | None:
    value = _nested_type(schema.additional_properties, f"{name}.@elem")
    if value is None:
        return None
    most = (
        (MAX_REQUEST_BYTES - 2) // (value.min_size + 6)
        if schema.max_properties is None
        else max(schema.max_properties, 0)
    )
    convert = _element_converter(schema.additional_properties, value)
    whole = values.make_map_converter(convert) if convert else None
    return Type(Kind.MAP, "map", (_MAP_KEY_TYPE, value), convert=whole, min_size=2, max_elements=most)


def _element_converter(schema: Schema, declared: Type) -> values.Convert | None:
    return (
        values.make_nullable_converter(declared.convert)
        if declared.convert and schema.nullable
        else declared.convert
    )


def _object_type(schema: Schema, name: str, is_resource: bool) -> Type:
    parts = {
        key: (_nested_type(part, f"{name}.{escape_property_name(key)}"), part.default)
        for key, part in schema.properties.items()
    }
    if is_resource and not _declares_type_and_object_meta(schema):
        metadata = Type(Kind.OBJECT, f"{name}.metadata", fields=_metadata_name_fields(schema), min_size=2)
        parts |= {
            "kind": (_UNBOUNDED_STRING_TYPE, NO_RAW),
            "apiVersion": (_UNBOUNDED_STRING_TYPE, NO_RAW),
            "metadata": (metadata, NO_RAW),
        }
    fields: dict[str, CelField] = {}
    conversions: dict[str, values.Convert] = {}
    size = 2
    for key, (declared, default) in parts.items():
        if declared is None:
            continue
        if escaped := escape_property_name(key):
            fields[escaped] = CelField(declared, key)
            if key in RESERVED_AND_KEYWORDS:
                # a reserved word may also be used unescaped, as in `self.namespace`
                fields[key] = fields[escaped]
        if declared.convert:
            conversions[key] = values.make_nullable_converter(declared.convert)
        if key in schema.required and default == NO_RAW:
            size += len(key.encode()) + declared.min_size + 4
    convert = values.build_object_converter(conversions) if conversions else None
    return Type(Kind.OBJECT, name, fields=fields, convert=convert, min_size=size)


def _metadata_name_fields(schema: Schema) -> dict[str, CelField]:
    """Returns the `name` and `generateName` fields of a resource's metadata. The schema may lower their
    length limits.
    """
    declared = schema.properties["metadata"].properties if "metadata" in schema.properties else {}
    fields = {}
    for key, longest in _MAX_NAME_LENGTHS.items():
        limit = declared[key].max_length if key in declared else None
        length = _max_utf8_bytes(longest if limit is None else min(limit, longest))
        fields[key] = CelField(Type(Kind.STRING, "string", min_size=2, max_elements=length), key)
    return fields


def _declares_type_and_object_meta(schema: Schema) -> bool:
    """Returns whether the schema itself declares `kind`, `apiVersion` and the metadata name fields."""
    declared = schema.properties
    metadata = declared.get("metadata")
    return (
        all(key in declared and declared[key].type == "string" for key in ("kind", "apiVersion"))
        and metadata is not None
        and metadata.type == "object"
        and all(
            key in metadata.properties and metadata.properties[key].type == "string"
            for key in _MAX_NAME_LENGTHS
        )
    )
