"""Converts objects from Kubernetes' protobuf format to JSON.

Field decoders are built once per type. Unknown fields are ignored.
"""

from base64 import b64encode
from collections.abc import Callable
from functools import cache
from struct import unpack
from typing import Any, Final

import msgspec

from kube.api.protobuf.messages import MAGIC, go_type_for_kind
from kube.api.schema import GoType, SchemaField, protobuf_fields
from kube.apimachinery.json.body_limits import MAX_VALUES, too_many_values_error
from kube.apimachinery.serializer import DecodeError
from kube.apimachinery.time import format_duration, micro_time_from_unix_seconds, time_from_unix_seconds
from kube.base.wire.protowire import Value, WireError, decode_varint, iter_fields, to_signed

_MAX_DEPTH: Final = 100
_MAX_BYTES_IN_MEMORY: Final = 32 << 20
"""The maximum number of bytes to hold in memory while decoding one object. Each nesting level copies its part
of the input, so memory use can far exceed the input size.
"""


class _DecodeState:
    """Tracks the nesting depth, the memory in use and the number of fields still allowed while one object is
    decoded.
    """

    __slots__ = ("depth", "held", "room")

    def __init__(self, room: int) -> None:
        self.depth = self.held = 0
        self.room = room


_Reader = Callable[[Value, _DecodeState], Any]
"""A function that converts a protobuf value to JSON."""
_FieldSetter = Callable[[dict[str, Any], Value, _DecodeState], None]
"""A function that decodes a field's value and stores it in the JSON object."""


def to_json(data: bytes, max_fields: int = MAX_VALUES) -> bytes:
    """Converts a protobuf object to JSON, including its kind and apiVersion. Raises DecodeError or ApiError (413)."""
    try:
        return msgspec.json.encode(_decode_object(data, _DecodeState(max_fields)))
    except WireError as error:
        raise DecodeError(str(error)) from None
    except RecursionError:
        raise DecodeError("exceeded max depth") from None
    except (msgspec.DecodeError, OverflowError, ValueError) as error:
        raise DecodeError(f"proto: {error}") from None


def _decode_object(data: bytes, walk: _DecodeState) -> dict[str, Any]:
    if not data.startswith(MAGIC):
        raise DecodeError(
            "provided data does not appear to be a protobuf message, expected prefix [107 56 115 0]"
        )
    api_version = kind = ""
    raw = b""
    for number, value in iter_fields(data[len(MAGIC) :]):
        if number == 1:
            names = dict(iter_fields(_expect_bytes(value)))
            api_version = _expect_bytes(names.get(1, b"")).decode()
            kind = _expect_bytes(names.get(2, b"")).decode()
        elif number == 2:
            raw = _expect_bytes(value)
    package, name = go_type_for_kind(api_version, kind)
    if not protobuf_fields(package, name):
        raise DecodeError(f'no kind "{kind}" is registered for version "{api_version}"')
    return {"kind": kind, "apiVersion": api_version, **_decode_message(raw, package, name, walk)}


def _expect_bytes(value: Value) -> bytes:
    if isinstance(value, int):
        raise DecodeError("proto: wrong wireType")
    return value


def _expect_int(value: Value) -> int:
    """Returns a varint as a signed integer. Raises DecodeError for another wire type."""
    if isinstance(value, bytes):
        raise DecodeError("proto: wrong wireType")
    return to_signed(value)


def _decode_message(data: bytes, package: str, name: str, walk: _DecodeState) -> dict[str, Any]:
    """Decodes a message into a JSON object, inlining the fields of embedded structs."""
    size = len(data)
    if walk.depth > _MAX_DEPTH or walk.held > _MAX_BYTES_IN_MEMORY:
        raise DecodeError("exceeded max depth")
    walk.depth += 1
    walk.held += size
    known = _build_field_setters(package, name)
    found: dict[str, Any] = {}
    for number, value in iter_fields(data):
        walk.room -= 1
        if walk.room < 0:
            raise too_many_values_error()
        store = known.get(number)
        if store is not None:
            store(found, value, walk)
    walk.depth -= 1
    walk.held -= size
    return found


@cache
def _build_field_setters(package: str, name: str) -> dict[int, _FieldSetter]:
    return {field.proto: _make_field_setter(field) for field in protobuf_fields(package, name) if field.proto}


def _make_field_setter(field: SchemaField) -> _FieldSetter:
    key, kind = field.json, field.type
    wrappers = tuple(wrapper for wrapper in kind.wrappers if wrapper != "*")
    read = _decoder_for_type(kind)

    def set_inlined_fields(found: dict[str, Any], value: Value, walk: _DecodeState) -> None:
        found.update(read(value, walk))

    def set_map_entry(found: dict[str, Any], value: Value, walk: _DecodeState) -> None:
        pair = dict(iter_fields(_expect_bytes(value)))
        item = pair.get(2, b"")
        name = _expect_bytes(pair.get(1, b"")).decode()
        found.setdefault(key, {})[name] = (
            read_wrapped_list(item, walk) if wrappers[1:] == ("[]",) else read(item, walk)
        )

    def read_wrapped_list(value: Value, walk: _DecodeState) -> list[Any]:
        return [read(item, walk) for number, item in iter_fields(_expect_bytes(value)) if number == 1]

    def set_wrapped_list(found: dict[str, Any], value: Value, walk: _DecodeState) -> None:
        found[key] = read_wrapped_list(value, walk)

    def append_element(found: dict[str, Any], value: Value, walk: _DecodeState) -> None:
        found.setdefault(key, []).append(read(value, walk))

    def append_numbers(found: dict[str, Any], value: Value, walk: _DecodeState) -> None:
        """Appends a single number or a packed list of numbers to a repeated field."""
        packed = found.setdefault(key, [])
        if isinstance(value, int):
            packed.append(read(value, walk))
            return
        at = 0
        while at < len(value):
            walk.room -= 1
            if walk.room < 0:
                raise too_many_values_error()
            number, at = decode_varint(value, at)
            packed.append(read(number, walk))

    def set_value(found: dict[str, Any], value: Value, walk: _DecodeState) -> None:
        found[key] = read(value, walk)

    if not key:
        return set_inlined_fields
    if kind.name == "byte":  # Go's []byte is a scalar, not a list
        wrappers = wrappers[:-1]
    if wrappers[:1] == ("map",):
        return set_map_entry
    if field.is_list_wrapped_in_message:
        return set_wrapped_list
    if wrappers != ("[]",):
        return set_value
    return append_numbers if kind.name in _VARINT_TYPES else append_element


def _decoder_for_type(kind: GoType) -> _Reader:
    if not kind.is_struct:
        return _SCALARS[kind.name]
    package, name = kind.package, kind.name
    special = _CUSTOM_DECODERS.get((package, name))
    if special is not None:
        return lambda value, walk: special(_expect_bytes(value), walk)
    return lambda value, walk: _decode_message(_expect_bytes(value), package, name, walk)


def _decode_time(value: Value, _: _DecodeState) -> str | None:
    seconds = dict(iter_fields(_expect_bytes(value)))
    return time_from_unix_seconds(_expect_int(seconds.get(1, 0))) if seconds else None


def _decode_micro_time(value: Value, _: _DecodeState) -> str | None:
    parts = dict(iter_fields(_expect_bytes(value)))
    if not parts:
        return None
    return micro_time_from_unix_seconds(_expect_int(parts.get(1, 0)) + _expect_int(parts.get(2, 0)) / 1e9)


def _decode_duration(value: Value, _: _DecodeState) -> str:
    return format_duration(_expect_int(dict(iter_fields(_expect_bytes(value))).get(1, 0)))


def _decode_quantity(value: Value, _: _DecodeState) -> str:
    return _expect_bytes(dict(iter_fields(_expect_bytes(value))).get(1, b"0")).decode() or "0"


def _decode_int_or_string(value: Value, _: _DecodeState) -> int | str:
    parts = dict(iter_fields(_expect_bytes(value)))
    if parts.get(1, 0) == 0:
        return _expect_int(parts.get(2, 0))
    return _expect_bytes(parts.get(3, b"")).decode()


def _decode_raw_extension(value: Value, walk: _DecodeState) -> Any:
    """Decodes a raw extension, which holds either JSON or a nested protobuf object."""
    raw = _expect_bytes(dict(iter_fields(_expect_bytes(value))).get(1, b""))
    if not raw:
        return None
    if raw.startswith(MAGIC):
        return _decode_object(raw, walk)
    return msgspec.Raw(msgspec.json.format(raw, indent=-1))  # validates the syntax without decoding


def _decode_double(value: Value, _: _DecodeState) -> float:
    (number,) = unpack("<d", _expect_bytes(value))
    return float(number)


_VARINT_TYPES: Final = frozenset({"int", "int32", "int64", "bool"})

_SCALARS: Final[dict[str, _Reader]] = {
    "string": lambda value, _: _expect_bytes(value).decode(),
    "bool": lambda value, _: bool(_expect_int(value)),
    "int": lambda value, _: _expect_int(value),
    "int32": lambda value, _: _expect_int(value),
    "int64": lambda value, _: _expect_int(value),
    "float64": _decode_double,
    "byte": lambda value, _: b64encode(_expect_bytes(value)).decode(),
    "Quantity": _decode_quantity,
    "Time": _decode_time,
    "MicroTime": _decode_micro_time,
    "Duration": _decode_duration,
    "IntOrString": _decode_int_or_string,
    "Raw": _decode_raw_extension,
}

_JSON_SCHEMA_PROPS_TYPE: Final = ("apiextensions/v1", "JSONSchemaProps")


def _decode_schema(value: Value, walk: _DecodeState) -> dict[str, Any]:
    return _decode_message(_expect_bytes(value), *_JSON_SCHEMA_PROPS_TYPE, walk)


def _decode_nested_json_schema(parts: list[tuple[int, Value]], walk: _DecodeState) -> Any:
    return next((_decode_schema(part, walk) for number, part in parts if number == 1), None)


def _decode_schema_or_array(value: bytes, walk: _DecodeState) -> Any:
    parts = list(iter_fields(value))
    several = [_decode_schema(part, walk) for number, part in parts if number == 2]
    return several or _decode_nested_json_schema(parts, walk)


def _decode_schema_or_bool(value: bytes, walk: _DecodeState) -> Any:
    parts = dict(iter_fields(value))
    return _decode_schema(parts[2], walk) if 2 in parts else bool(_expect_int(parts.get(1, 0)))


def _decode_schema_or_strings(value: bytes, walk: _DecodeState) -> Any:
    parts = list(iter_fields(value))
    names = [_expect_bytes(part).decode() for number, part in parts if number == 2]
    return names or _decode_nested_json_schema(parts, walk)


_CUSTOM_DECODERS: Final[dict[tuple[str, str], Callable[[bytes, _DecodeState], Any]]] = {
    ("apiextensions/v1", "JSONSchemaPropsOrArray"): _decode_schema_or_array,
    ("apiextensions/v1", "JSONSchemaPropsOrBool"): _decode_schema_or_bool,
    ("apiextensions/v1", "JSONSchemaPropsOrStringArray"): _decode_schema_or_strings,
}
"""Decoders for the types whose JSON form differs from their protobuf message."""
