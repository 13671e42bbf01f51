"""Encodes and decodes ``mvccpb.KeyValue`` and etcd's other small messages, so that backups need no protobuf library."""

from kube.base.cache import memoize
from kube.base.wire import protowire
from kube.base.wire.protowire import WireError, signed
from kube.store.kv import KeyValue

Fields = dict[int, protowire.Value]
"""Maps each field number to its last value. Integers are unsigned."""

varint = memoize(1 << 10)(protowire.varint)
"""Memoized, because the same lengths, versions and revisions occur repeatedly."""


def varint_bytes(number: int) -> int:
    """The length of ``varint(number)``."""
    return ((number % (1 << 64) | 1).bit_length() + 6) // 7


def int_field(field: int, number: int) -> bytes:
    """Encodes an integer field. Zero is omitted, as in proto3."""
    return varint(field << 3) + varint(number) if number else b""


def decode_fields(data: bytes) -> Fields:
    """Raises WireError if the data is malformed."""
    return dict(protowire.fields(data))


def int_of(fields: Fields, field: int) -> int:
    """Raises WireError when the field is not a number."""
    found = fields.get(field, 0)
    if isinstance(found, bytes):
        raise WireError(f"field {field} is not a number")
    return found


def bytes_of(fields: Fields, field: int) -> bytes:
    """Raises WireError when the field is a number."""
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


def key_value_bytes(kv: KeyValue) -> int:
    key, value = len(kv.key), len(kv.value)
    size = 1 + varint_bytes(key) + key
    if value:
        size += 1 + varint_bytes(value) + value
    for number in (kv.create_revision, kv.mod_revision, kv.version, kv.lease):
        if number:
            size += 1 + varint_bytes(number)
    return size


def decode_key_value(data: bytes) -> KeyValue:
    """Raises WireError if the data is malformed."""
    fields = decode_fields(data)
    return KeyValue(
        bytes_of(fields, 1),
        bytes_of(fields, 5),
        signed(int_of(fields, 2)),
        signed(int_of(fields, 3)),
        signed(int_of(fields, 4)),
        signed(int_of(fields, 6)),
    )
