"""Encodes and decodes the protobuf wire format without the protobuf library (protobuf.dev, "Encoding").

A message is a sequence of fields. Each begins with a varint of its number and its wire type.
"""

from collections.abc import Iterator
from functools import cache
from struct import pack
from typing import Final

VARINT: Final = 0
FIXED64: Final = 1
BYTES: Final = 2
FIXED_WIRE_TYPE_SIZES: Final = frozendict({1: 8, 5: 4})
"""Maps each fixed-size wire type to its size in bytes."""
_UINT64_MASK: Final = 2**64 - 1
_MAX_VARINT_BYTES: Final = 10

Value = int | bytes
"""A field value: an unsigned varint, or the raw bytes of a string, message, packed list or fixed-size number."""


class WireError(ValueError):
    """The bytes are not a valid protobuf message. The error text matches Go's decoder."""


def encode_varint(number: int) -> bytes:
    """Encodes a 64-bit integer as a varint. A negative number takes ten bytes."""
    if 0x80 <= number < 0x4000:  # fast path: two bytes, enough for the length of most objects
        return (number << 8 & 0x7F00 | 0x8000 | number >> 7).to_bytes(2)
    number &= _UINT64_MASK
    found = bytearray()
    while number > 0x7F:
        found.append(number & 0x7F | 0x80)
        number >>= 7
    found.append(number)
    return bytes(found)


_SMALL_VARINTS: Final = tuple(map(encode_varint, range(1024)))


@cache
def field_tag(field: int, wire_type: int) -> bytes:
    return encode_varint(field << 3 | wire_type)


def with_length_prefix(data: bytes) -> bytes:
    """Prefixes the data with its length as a varint."""
    size = len(data)
    return (_SMALL_VARINTS[size] if size < 1024 else encode_varint(size)) + data


def encode_bytes_field(field: int, data: bytes) -> bytes:
    """Encodes a length-delimited field: bytes, a string or a nested message."""
    return field_tag(field, BYTES) + with_length_prefix(data)


def encode_string_field(field: int, value: str) -> bytes:
    return encode_bytes_field(field, value.encode())


def encode_bool_field(field: int, value: bool) -> bytes:
    return field_tag(field, VARINT) + (b"\x01" if value else b"\x00")


def encode_number_field(field: int, value: int) -> bytes:
    return field_tag(field, VARINT) + encode_varint(value)


def encode_double_field(field: int, value: float) -> bytes:
    return field_tag(field, FIXED64) + pack("<d", value)


def decode_varint(data: bytes, at: int) -> tuple[int, int]:
    """Returns the varint at offset ``at`` and the offset after it. Raises WireError."""
    number = shift = 0
    for byte in data[at : at + _MAX_VARINT_BYTES]:
        at += 1
        number |= (byte & 0x7F) << shift
        if byte < 0x80:
            return number & _UINT64_MASK, at
        shift += 7
    raise WireError("unexpected EOF" if at >= len(data) else "proto: integer overflow")


def to_signed(number: int) -> int:
    """Reinterprets an unsigned 64-bit integer as signed."""
    return number - 2**64 if number >= 2**63 else number


def iter_fields(data: bytes) -> Iterator[tuple[int, Value]]:
    """Yields (field number, value) for each field of a message. Raises WireError."""
    at, end = 0, len(data)
    while at < end:
        tag = data[at]
        if tag < 0x80:  # inline the one-byte case, which halves the decoding time
            at += 1
        else:
            tag, at = decode_varint(data, at)
        number, wire_type = tag >> 3, tag & 7
        if wire_type == BYTES and at < end and data[at] < 0x80:
            size: int | None = data[at]
            at += 1
        elif wire_type == BYTES:
            size, at = decode_varint(data, at)
        elif wire_type == VARINT and number:
            value, at = decode_varint(data, at)
            yield number, value
            continue
        else:
            size = FIXED_WIRE_TYPE_SIZES.get(wire_type)
        if size is None or number == 0:
            raise WireError(f"proto: illegal wireType {wire_type}")
        if at + size > end:
            raise WireError("unexpected EOF")
        yield number, data[at : at + size]
        at += size
