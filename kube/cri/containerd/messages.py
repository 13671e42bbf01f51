"""Encodes and decodes CRI's protobuf messages.

A field's number comes from the ``fields`` module, and its Python type determines its encoding:

- Times are seconds in Python and nanoseconds in CRI.
- Enum members are declared in the order of their CRI numbers.
- ``int | None`` is a wrapper message such as ``Int64Value``.
"""

from collections.abc import Iterator, Mapping
from enum import Enum
from functools import cache
from typing import Any, Final, NamedTuple, get_args, get_origin

import msgspec

from kube.base.wire.protowire import (
    Value,
    WireError,
    decode_varint,
    encode_bytes_field,
    encode_number_field,
    encode_string_field,
    iter_fields,
    to_signed,
)
from kube.cri.containerd.fields import FIELDS, NAMES

Path = tuple[int, ...]
_NANOSECONDS: Final = 10**9


class _ProtobufField(NamedTuple):
    name: str
    type: Any
    paths: tuple[Path, ...]


@cache
def _field_specs(kind: type[msgspec.Struct]) -> tuple[_ProtobufField, ...]:
    types = {field.name: field.type for field in msgspec.structs.fields(kind)}
    if kind in FIELDS:
        row = dict(cell.split("=") for cell in FIELDS[kind].split())
    else:
        row = {name: str(number) for number, name in enumerate(types, 1)}
    return tuple(
        _ProtobufField(
            name, types[name], tuple(tuple(map(int, path.split("."))) for path in paths.split(","))
        )
        for name, paths in row.items()
    )


# Encoding


def encode_positional_protobuf_message(*values: Any) -> bytes:
    """Encodes a message whose fields 1, 2, 3, … have these values. None omits a field."""
    return b"".join(
        [_encode_field(number, value) for number, value in enumerate(values, 1) if value is not None]
    )


def encode(message: msgspec.Struct) -> bytes:
    parts = []
    for name, kind, ((*outer, number), *_) in _field_specs(type(message)):
        value = getattr(message, name)
        if value is None:
            continue
        if name in NAMES:
            value = NAMES[name].index(value)
        part = _encode_field(
            number, encode_positional_protobuf_message(value) if kind == int | None else value
        )
        for each in reversed(outer):
            part = encode_bytes_field(each, part)
        parts.append(part)
    return b"".join(parts)


def _encode_field(number: int, value: Any) -> bytes:
    """Encodes one field, repeating it for lists and maps. A pair is encoded as a message with two fields."""
    match value:
        case str():
            # containerd writes environment variables to JSON, which needs valid UTF-8. Replace other bytes.
            return encode_string_field(
                number, value.encode("utf-8", "surrogateescape").decode("utf-8", "replace")
            )
        case bytes():
            return encode_bytes_field(number, value)
        case int():
            return encode_number_field(number, value)
        case float():
            return encode_number_field(number, round(value * _NANOSECONDS))
        case Enum():
            return encode_number_field(number, list(type(value)).index(value))
        case msgspec.Struct():
            return encode_bytes_field(number, encode(value))
        case Mapping():
            value = tuple(value.items())
    items = (encode_positional_protobuf_message(*item) if isinstance(item, tuple) else item for item in value)
    return b"".join([_encode_field(number, item) for item in items])


# Decoding


def decode_first_protobuf_field(kind: Any, data: bytes) -> Any:
    """Decodes field 1 of a message as the type ``kind``. Raises ValueError."""
    return _decode_field(kind, [value for number, value in iter_fields(data) if number == 1])


def decode[M: msgspec.Struct](kind: type[M], data: bytes) -> M:
    """Decodes a message into a Struct. Raises ValueError."""
    found: dict[str, list[Value]] = {}
    for name, value in _iter_named_fields(data, _field_names_by_path(kind), ()):
        found.setdefault(name, []).append(value)
    return kind(**{name: _decode_field(type_, found.get(name, [])) for name, type_, _ in _field_specs(kind)})


@cache
def _field_names_by_path(kind: Any) -> Mapping[Path, str]:
    """Maps protobuf field paths to the field names of the Struct ``kind``.

    If ``name`` is field 2 of the message in field 1, the result is ``{(1,): "", (1, 2): "name"}``.
    """
    plan: dict[Path, str] = {}
    for name, _, paths in _field_specs(kind):
        for path in paths:
            plan |= {path[:size]: "" for size in range(1, len(path))}
            plan[path] = name
    return plan


def _iter_named_fields(data: bytes, plan: Mapping[Path, str], outer: Path) -> Iterator[tuple[str, Value]]:
    for number, value in iter_fields(data):
        path = (*outer, number)
        name = plan.get(path)
        if name:
            yield name, value
        elif name is not None:
            yield from _iter_named_fields(_require_bytes(value), plan, path)


def _decode_field(kind: Any, values: list[Value]) -> Any:
    """Decodes a field from all its occurrences. For a non-repeated field, the last occurrence wins."""
    arguments = get_args(kind)
    if get_origin(kind) is tuple:
        if arguments[0] is int:
            values = [number for value in values for number in _unpack_varints(value)]
        return tuple(_decode_value(arguments[0], value) for value in values)
    if get_origin(kind) is Mapping:
        pairs = [dict(iter_fields(_require_bytes(value))) for value in values]
        return {_decode_value(str, pair.get(1, b"")): _decode_value(str, pair.get(2, b"")) for pair in pairs}
    if not arguments:
        return _decode_value(kind, values[-1] if values else None)
    if not values:
        return None
    return (
        decode_first_protobuf_field(int, _require_bytes(values[-1]))
        if arguments[0] is int
        else _decode_value(arguments[0], values[-1])
    )


def _decode_value(kind: Any, value: Value | None) -> Any:
    """Decodes a single value. None means that the field is absent, which gives the type's zero value."""
    if kind in (int, bool, float) or issubclass(kind, Enum):
        if isinstance(value, bytes):
            raise WireError("proto: wrong wireType")
        number = to_signed(value or 0)
        if issubclass(kind, Enum):
            members = tuple(kind)
            return members[min(number, len(members) - 1)]
        return number / _NANOSECONDS if kind is float else kind(number)
    data = _require_bytes(value or b"")
    if kind is str:
        return data.decode("utf-8", "replace")
    return data if kind is bytes else decode(kind, data)


def _require_bytes(value: Value) -> bytes:
    if isinstance(value, int):
        raise WireError("proto: wrong wireType")
    return value


def _unpack_varints(value: Value) -> Iterator[int]:
    """Yields the integers of a repeated field, which may be packed."""
    if isinstance(value, int):
        yield value
        return
    at = 0
    while at < len(value):
        number, at = decode_varint(value, at)
        yield number
