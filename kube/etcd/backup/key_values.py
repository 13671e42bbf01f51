"""Encodes and decodes ``mvccpb.KeyValue`` and etcd's other small messages, so that backups need no protobuf library."""

from kube.base.cache import memoize
from kube.base.wire import protowire
from kube.base.wire.protowire import WireError, to_signed
from kube.store.kv import KeyValue

Fields = dict[int, protowire.Value]
"""Maps each field number to its last value. Integers are unsigned."""

varint = memoize(1 << 10)(protowire.encode_varint)
"""Encodes a protobuf varint. It is memoized, because the same lengths, versions and revisions occur repeatedly."""


def varint_size(number: int) -> int:
    """Returns the encoded size of ``number`` as a varint, in bytes."""
    return ((number % (1 << 64) | 1).bit_length() + 6) // 7


def encode_int_field(field: int, number: int) -> bytes:
    """Encodes an integer field. Zero is omitted, as in proto3."""
    return varint(field << 3) + varint(number) if number else b""


def decode_protobuf_fields(data: bytes) -> Fields:
    """Returns a protobuf message's values by field number. Raises WireError if the data is malformed."""
    return dict(protowire.iter_fields(data))


def get_int_field(fields: Fields, field: int) -> int:
    """Raises WireError when the field is not a number."""
    found = fields.get(field, 0)
    if isinstance(found, bytes):
        raise WireError(f"field {field} is not a number")
    return found


def get_bytes_field(fields: Fields, field: int) -> bytes:
    """Returns a protobuf bytes field, or b"" if it is absent. Raises WireError if the field holds an integer."""
    found = fields.get(field, b"")
    if isinstance(found, int):
        raise WireError(f"field {field} is not a byte string")
    return found


def encode_key_value(kv: KeyValue) -> bytes:
    key, value = kv.key, kv.value
    parts = [b"\x0a", varint(len(key)), key]
    if kv.create_revision:
        parts += b"\x10", varint(kv.create_revision)
    if kv.mod_revision:
        parts += b"\x18", varint(kv.mod_revision)
    if kv.version:
        parts += b"\x20", varint(kv.version)
    if value:
        parts += b"\x2a", varint(len(value)), value
    if kv.lease:
        parts += b"\x30", varint(kv.lease)
    return b"".join(parts)


def encoded_key_value_size(kv: KeyValue) -> int:
    key, value = len(kv.key), len(kv.value)
    size = 1 + varint_size(key) + key
    if value:
        size += 1 + varint_size(value) + value
    for number in (kv.create_revision, kv.mod_revision, kv.version, kv.lease):
        if number:
            size += 1 + varint_size(number)
    return size


def decode_key_value(data: bytes) -> KeyValue:
    """Raises WireError if the data is malformed."""
    fields = decode_protobuf_fields(data)
    return KeyValue(
        get_bytes_field(fields, 1),
        get_bytes_field(fields, 5),
        to_signed(get_int_field(fields, 2)),
        to_signed(get_int_field(fields, 3)),
        to_signed(get_int_field(fields, 4)),
        to_signed(get_int_field(fields, 6)),
    )
