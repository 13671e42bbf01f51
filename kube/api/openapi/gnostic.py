"""Encodes the OpenAPI v2 document as gnostic's protobuf message ``openapi.v2.Document``.

The media type is ``application/com.github.proto-openapi.spec.v2@v1.0+protobuf``, which kubectl requests
before 1.27. Field numbers come from gnostic's OpenAPIv2.proto. gnostic expects free-form values as YAML text;
this module writes JSON, which is valid YAML.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final

import msgspec

from kube.base.wire.protowire import (
    encode_bool_field,
    encode_bytes_field,
    encode_double_field,
    encode_number_field,
    encode_string_field,
)

Encoder = Callable[[int, Any], bytes]
"""A function that encodes a value as the protobuf field with the given number."""

MessageFields = Mapping[str, tuple[int, Encoder]]


def _encode_strings(field: int, values: Any) -> bytes:
    return b"".join(encode_string_field(field, value) for value in values)


def _encode_any(value: Any) -> bytes:
    return encode_string_field(2, msgspec.json.encode(value).decode())


def _encode_any_list(field: int, values: Any) -> bytes:
    return b"".join(encode_bytes_field(field, _encode_any(value)) for value in values)


def _encode_any_field(field: int, value: Any) -> bytes:
    return encode_bytes_field(field, _encode_any(value))


def _encode_map_entry(number: int, name: str, value: bytes) -> bytes:
    """Encodes a map entry, which gnostic represents as a message with a name and a value."""
    return encode_bytes_field(number, encode_string_field(1, name) + encode_bytes_field(2, value))


def _encode_message(fields: MessageFields, extension: int, tree: Mapping[str, Any]) -> bytes:
    """Encodes a JSON object as a protobuf message. ``x-`` keys go into the vendor extension field."""
    parts = []
    for key, value in tree.items():
        if key.startswith("x-"):
            parts.append(_encode_map_entry(extension, key, _encode_any(value)))
        else:
            number, encode = fields[key]
            parts.append(encode(number, value))
    return b"".join(parts)


def _encode_info(field: int, tree: Any) -> bytes:
    return encode_bytes_field(
        field,
        _encode_message({"title": (1, encode_string_field), "version": (2, encode_string_field)}, 7, tree),
    )


def _encode_schema(tree: Mapping[str, Any]) -> bytes:
    return _encode_message(_SCHEMA, 31, tree)


def _encode_schema_field(field: int, tree: Any) -> bytes:
    return encode_bytes_field(field, _encode_schema(tree))


def _encode_schema_list(field: int, trees: Any) -> bytes:
    return b"".join(_encode_schema_field(field, tree) for tree in trees)


def _encode_wrapped_schema(field: int, tree: Any) -> bytes:
    """Encodes a schema as field 1 of a wrapper message, such as ``AdditionalPropertiesItem`` or ``SchemaItem``."""
    return encode_bytes_field(field, _encode_schema_field(1, tree))


def _encode_named_schemas(field: int, trees: Any) -> bytes:
    return encode_bytes_field(
        field, b"".join(_encode_map_entry(1, name, _encode_schema(tree)) for name, tree in trees.items())
    )


def _encode_type(field: int, name: Any) -> bytes:
    return encode_bytes_field(field, encode_string_field(1, name))


def _encode_additional_properties(field: int, tree: Any) -> bytes:
    return (
        encode_bytes_field(field, encode_bool_field(2, tree))
        if isinstance(tree, bool)
        else _encode_wrapped_schema(field, tree)
    )


_SCHEMA: Final[MessageFields] = {
    "$ref": (1, encode_string_field),
    "format": (2, encode_string_field),
    "title": (3, encode_string_field),
    "description": (4, encode_string_field),
    "default": (5, _encode_any_field),
    "multipleOf": (6, encode_double_field),
    "maximum": (7, encode_double_field),
    "exclusiveMaximum": (8, encode_bool_field),
    "minimum": (9, encode_double_field),
    "exclusiveMinimum": (10, encode_bool_field),
    "maxLength": (11, encode_number_field),
    "minLength": (12, encode_number_field),
    "pattern": (13, encode_string_field),
    "maxItems": (14, encode_number_field),
    "minItems": (15, encode_number_field),
    "uniqueItems": (16, encode_bool_field),
    "maxProperties": (17, encode_number_field),
    "minProperties": (18, encode_number_field),
    "required": (19, _encode_strings),
    "enum": (20, _encode_any_list),
    "additionalProperties": (21, _encode_additional_properties),
    "type": (22, _encode_type),
    "items": (23, _encode_wrapped_schema),
    "allOf": (24, _encode_schema_list),
    "properties": (25, _encode_named_schemas),
    "example": (30, _encode_any_field),
}

_BODY: Final[MessageFields] = {
    "description": (1, encode_string_field),
    "name": (2, encode_string_field),
    "in": (3, encode_string_field),
    "required": (4, encode_bool_field),
    "schema": (5, _encode_schema_field),
}
_QUERY: Final[MessageFields] = {
    "required": (1, encode_bool_field),
    "in": (2, encode_string_field),
    "description": (3, encode_string_field),
    "name": (4, encode_string_field),
    "type": (6, encode_string_field),
    "uniqueItems": (20, encode_bool_field),
}
_PATH: Final[MessageFields] = {
    **_QUERY,
    "type": (5, encode_string_field),
    "uniqueItems": (19, encode_bool_field),
}


def _encode_parameter(tree: Mapping[str, Any]) -> bytes:
    """Encodes a body, query or path parameter as a ``ParametersItem``."""
    if tree["in"] == "body":
        choice = encode_bytes_field(1, _encode_message(_BODY, 6, tree))
    elif tree["in"] == "query":
        choice = encode_bytes_field(2, encode_bytes_field(3, _encode_message(_QUERY, 23, tree)))
    else:
        choice = encode_bytes_field(2, encode_bytes_field(4, _encode_message(_PATH, 22, tree)))
    return encode_bytes_field(1, choice)


def _encode_parameters(field: int, trees: Any) -> bytes:
    return b"".join(encode_bytes_field(field, _encode_parameter(tree)) for tree in trees)


_RESPONSE: Final[MessageFields] = {
    "description": (1, encode_string_field),
    "schema": (2, _encode_wrapped_schema),
}


def _encode_responses(field: int, trees: Any) -> bytes:
    values = (
        _encode_map_entry(1, code, encode_bytes_field(1, _encode_message(_RESPONSE, 5, tree)))
        for code, tree in trees.items()
    )
    return encode_bytes_field(field, b"".join(values))


_OPERATION: Final[MessageFields] = {
    "tags": (1, _encode_strings),
    "description": (3, encode_string_field),
    "operationId": (5, encode_string_field),
    "produces": (6, _encode_strings),
    "consumes": (7, _encode_strings),
    "parameters": (8, _encode_parameters),
    "responses": (9, _encode_responses),
    "schemes": (10, _encode_strings),
}


def _encode_operation(field: int, tree: Any) -> bytes:
    return encode_bytes_field(field, _encode_message(_OPERATION, 13, tree))


_METHODS: Final = ("get", "put", "post", "delete", "options", "head", "patch")
_PATH_ITEM: Final[MessageFields] = {
    **{method: (number, _encode_operation) for number, method in enumerate(_METHODS, start=2)},
    "parameters": (9, _encode_parameters),
}


def _encode_paths(field: int, trees: Any) -> bytes:
    return encode_bytes_field(
        field,
        b"".join(
            _encode_map_entry(2, path, _encode_message(_PATH_ITEM, 10, tree)) for path, tree in trees.items()
        ),
    )


_API_KEY: Final[MessageFields] = {
    "type": (1, encode_string_field),
    "name": (2, encode_string_field),
    "in": (3, encode_string_field),
    "description": (4, encode_string_field),
}


def _encode_security_definitions(field: int, trees: Any) -> bytes:
    keys = (
        _encode_map_entry(1, name, encode_bytes_field(2, _encode_message(_API_KEY, 5, tree)))
        for name, tree in trees.items()
    )
    return encode_bytes_field(field, b"".join(keys))


def _encode_security_requirements(field: int, trees: Any) -> bytes:
    requirements = (
        b"".join(_encode_map_entry(1, name, _encode_strings(1, scopes)) for name, scopes in tree.items())
        for tree in trees
    )
    return b"".join(encode_bytes_field(field, requirement) for requirement in requirements)


_DOCUMENT: Final[MessageFields] = {
    "swagger": (1, encode_string_field),
    "info": (2, _encode_info),
    "paths": (8, _encode_paths),
    "definitions": (9, _encode_named_schemas),
    "security": (12, _encode_security_requirements),
    "securityDefinitions": (13, _encode_security_definitions),
}


def encode(document: Mapping[str, Any]) -> bytes:
    """Encodes an OpenAPI v2 document as protobuf. Raises KeyError for an unknown key."""
    return _encode_message(_DOCUMENT, 16, document)
