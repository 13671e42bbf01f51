"""Converts objects from Kubernetes' protobuf format to JSON.

Field decoders are built once per type. Unknown fields are ignored.
"""

from base64 import b64encode
from collections.abc import Callable
from functools import cache
from struct import unpack
from typing import Any, Final

import msgspec

from kube.api.protobuf.messages import MAGIC, message_type
from kube.api.schema import Field, GoType, message_of
from kube.apimachinery.json.body_limits import MAX_VALUES, too_many_values
from kube.apimachinery.serializer import DecodeError
from kube.apimachinery.time import format_duration, from_seconds, micro_from_seconds
from kube.base.wire.protowire import Value, WireError, fields, signed, varint_at

_MAX_DEPTH: Final = 100
_MAX_HELD: Final = 32 << 20
"""The limit on the combined size of a message and its enclosing messages, each of which is held as a copy."""


class _Walk:
    """The limits tracked while decoding one object: nesting depth, bytes held, and remaining number of fields."""

    __slots__ = ("depth", "held", "room")

    def __init__(self, room: int) -> None:
        self.depth = self.held = 0
        self.room = room


_Reader = Callable[[Value, _Walk], Any]
"""A function that converts a protobuf value to JSON."""
_Store = Callable[[dict[str, Any], Value, _Walk], None]
"""A function that decodes a field's value and stores it in the JSON object."""


def to_json(data: bytes, max_fields: int = MAX_VALUES) -> bytes:
    """Converts a protobuf object to JSON, including its kind and apiVersion. Raises DecodeError or ApiError (413)."""
    try:
        return msgspec.json.encode(_object(data, _Walk(max_fields)))
    except WireError as error:
        raise DecodeError(str(error)) from None
    except RecursionError:
        raise DecodeError("exceeded max depth") from None
    except (msgspec.DecodeError, OverflowError, ValueError) as error:
        raise DecodeError(f"proto: {error}") from None


def _object(data: bytes, walk: _Walk) -> dict[str, Any]:
    if not data.startswith(MAGIC):
        raise DecodeError(
            "provided data does not appear to be a protobuf message, expected prefix [107 56 115 0]"
        )
    api_version = kind = ""
    raw = b""
    for number, value in fields(data[len(MAGIC) :]):
        if number == 1:
            names = dict(fields(_bytes(value)))
            api_version = _bytes(names.get(1, b"")).decode()
            kind = _bytes(names.get(2, b"")).decode()
        elif number == 2:
            raw = _bytes(value)
    package, name = message_type(api_version, kind)
    if not message_of(package, name):
        raise DecodeError(f'no kind "{kind}" is registered for version "{api_version}"')
    return {"kind": kind, "apiVersion": api_version, **_struct(raw, package, name, walk)}


def _bytes(value: Value) -> bytes:
    if isinstance(value, int):
        raise DecodeError("proto: wrong wireType")
    return value


def _number(value: Value) -> int:
    """Returns a varint as a signed integer. Raises DecodeError for another wire type."""
    if isinstance(value, bytes):
        raise DecodeError("proto: wrong wireType")
    return signed(value)


def _struct(data: bytes, package: str, name: str, walk: _Walk) -> dict[str, Any]:
    """Decodes a message into a JSON object, inlining the fields of embedded structs."""
    size = len(data)
    if walk.depth > _MAX_DEPTH or walk.held > _MAX_HELD:
        raise DecodeError("exceeded max depth")
    walk.depth += 1
    walk.held += size
    known = _stores(package, name)
    found: dict[str, Any] = {}
    for number, value in fields(data):
        walk.room -= 1
        if walk.room < 0:
            raise too_many_values()
        store = known.get(number)
        if store is not None:
            store(found, value, walk)
    walk.depth -= 1
    walk.held -= size
    return found


@cache
def _stores(package: str, name: str) -> dict[int, _Store]:
    return {field.proto: _store(field) for field in message_of(package, name) if field.proto}


def _store(field: Field) -> _Store:
    key, kind = field.json, field.type
    wrappers = tuple(wrapper for wrapper in kind.wrappers if wrapper != "*")
    read = _reader(kind)

    def inlined(found: dict[str, Any], value: Value, walk: _Walk) -> None:
        found.update(read(value, walk))

    def entry(found: dict[str, Any], value: Value, walk: _Walk) -> None:
        pair = dict(fields(_bytes(value)))
        item = pair.get(2, b"")
        name = _bytes(pair.get(1, b"")).decode()
        found.setdefault(key, {})[name] = (
            read_all(item, walk) if wrappers[1:] == ("[]",) else read(item, walk)
        )

    def read_all(value: Value, walk: _Walk) -> list[Any]:
        return [read(item, walk) for number, item in fields(_bytes(value)) if number == 1]

    def listed(found: dict[str, Any], value: Value, walk: _Walk) -> None:
        found[key] = read_all(value, walk)

    def element(found: dict[str, Any], value: Value, walk: _Walk) -> None:
        found.setdefault(key, []).append(read(value, walk))

    def numbers(found: dict[str, Any], value: Value, walk: _Walk) -> None:
        """Appends a single number or a packed list of numbers to a repeated field."""
        packed = found.setdefault(key, [])
        if isinstance(value, int):
            packed.append(read(value, walk))
            return
        at = 0
        while at < len(value):
            walk.room -= 1
            if walk.room < 0:
                raise too_many_values()
            number, at = varint_at(value, at)
            packed.append(read(number, walk))

    def single(found: dict[str, Any], value: Value, walk: _Walk) -> None:
        found[key] = read(value, walk)

    if not key:
        return inlined
    if kind.name == "byte":  # []byte is one value
        wrappers = wrappers[:-1]
    if wrappers[:1] == ("map",):
        return entry
    if field.is_message:
        return listed
    if wrappers != ("[]",):
        return single
    return numbers if kind.name in _NUMBERS else element


def _reader(kind: GoType) -> _Reader:
    if not kind.is_struct:
        return _SCALARS[kind.name]
    package, name = kind.package, kind.name
    special = _SPECIAL.get((package, name))
    if special is not None:
        return lambda value, walk: special(_bytes(value), walk)
    return lambda value, walk: _struct(_bytes(value), package, name, walk)


def _time(value: Value, _: _Walk) -> str | None:
    seconds = dict(fields(_bytes(value)))
    return from_seconds(_number(seconds.get(1, 0))) if seconds else None


def _micro_time(value: Value, _: _Walk) -> str | None:
    parts = dict(fields(_bytes(value)))
    if not parts:
        return None
    return micro_from_seconds(_number(parts.get(1, 0)) + _number(parts.get(2, 0)) / 1e9)


def _duration(value: Value, _: _Walk) -> str:
    return format_duration(_number(dict(fields(_bytes(value))).get(1, 0)))


def _quantity(value: Value, _: _Walk) -> str:
    return _bytes(dict(fields(_bytes(value))).get(1, b"0")).decode() or "0"


def _int_or_string(value: Value, _: _Walk) -> int | str:
    parts = dict(fields(_bytes(value)))
    if parts.get(1, 0) == 0:
        return _number(parts.get(2, 0))
    return _bytes(parts.get(3, b"")).decode()


def _raw(value: Value, walk: _Walk) -> Any:
    """Decodes a raw extension, which holds either JSON or a nested protobuf object."""
    raw = _bytes(dict(fields(_bytes(value))).get(1, b""))
    if not raw:
        return None
    if raw.startswith(MAGIC):
        return _object(raw, walk)
    return msgspec.Raw(msgspec.json.format(raw, indent=-1))  # validates the syntax without decoding


def _float(value: Value, _: _Walk) -> float:
    (number,) = unpack("<d", _bytes(value))
    return float(number)


_NUMBERS: Final = frozenset({"int", "int32", "int64", "bool"})

_SCALARS: Final[dict[str, _Reader]] = {
    "string": lambda value, _: _bytes(value).decode(),
    "bool": lambda value, _: bool(_number(value)),
    "int": lambda value, _: _number(value),
    "int32": lambda value, _: _number(value),
    "int64": lambda value, _: _number(value),
    "float64": _float,
    "byte": lambda value, _: b64encode(_bytes(value)).decode(),
    "Quantity": _quantity,
    "Time": _time,
    "MicroTime": _micro_time,
    "Duration": _duration,
    "IntOrString": _int_or_string,
    "Raw": _raw,
}

_PROPS: Final = ("apiextensions/v1", "JSONSchemaProps")


def _schema(value: Value, walk: _Walk) -> dict[str, Any]:
    return _struct(_bytes(value), *_PROPS, walk)


def _first_schema(parts: list[tuple[int, Value]], walk: _Walk) -> Any:
    return next((_schema(part, walk) for number, part in parts if number == 1), None)


def _schema_or_array(value: bytes, walk: _Walk) -> Any:
    parts = list(fields(value))
    several = [_schema(part, walk) for number, part in parts if number == 2]
    return several or _first_schema(parts, walk)


def _schema_or_bool(value: bytes, walk: _Walk) -> Any:
    parts = dict(fields(value))
    return _schema(parts[2], walk) if 2 in parts else bool(_number(parts.get(1, 0)))


def _schema_or_strings(value: bytes, walk: _Walk) -> Any:
    parts = list(fields(value))
    names = [_bytes(part).decode() for number, part in parts if number == 2]
    return names or _first_schema(parts, walk)


_SPECIAL: Final[dict[tuple[str, str], Callable[[bytes, _Walk], Any]]] = {
    ("apiextensions/v1", "JSONSchemaPropsOrArray"): _schema_or_array,
    ("apiextensions/v1", "JSONSchemaPropsOrBool"): _schema_or_bool,
    ("apiextensions/v1", "JSONSchemaPropsOrStringArray"): _schema_or_strings,
}
"""Decoders for the types whose JSON form differs from their protobuf message."""
