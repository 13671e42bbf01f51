"""Compares the encoding and decoding of Protobuf's wire format with protobuf itself."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kube.base.wire.protowire import WireError, to_signed
from kube.etcd.backup.key_values import (
    decode_key_value,
    decode_protobuf_fields,
    encode_int_field,
    encode_key_value,
    encoded_key_value_size,
    get_bytes_field,
    get_int_field,
    varint,
    varint_size,
)
from kube.store.kv import KeyValue

INT64 = st.one_of(st.integers(-(1 << 63), (1 << 63) - 1), st.integers(0, 300))
KEY_VALUES = st.builds(
    KeyValue, st.binary(min_size=1, max_size=200), st.binary(max_size=200), INT64, INT64, INT64, INT64
)


@settings(max_examples=200)
@given(KEY_VALUES)
def test_a_key_value_is_as_protobuf_writes_it(kv: KeyValue) -> None:
    pytest.importorskip("google.protobuf")
    from kube.etcd.protobuf import messages

    theirs = messages.KeyValue(
        key=kv.key,
        value=kv.value,
        create_revision=kv.create_revision,
        mod_revision=kv.mod_revision,
        version=kv.version,
        lease=kv.lease,
    ).SerializeToString(deterministic=True)
    assert encode_key_value(kv) == theirs
    assert encoded_key_value_size(kv) == len(theirs)
    assert decode_key_value(theirs) == kv


@settings(max_examples=100)
@given(st.integers(0, (1 << 64) - 1), st.integers(0, 3))
def test_an_alarm_is_as_protobuf_writes_it(member: int, kind: int) -> None:
    """etcdserverpb.AlarmMember: a uint64 and an enum, as a lease is two int64."""
    pytest.importorskip("google.protobuf")
    from kube.etcd.protobuf import messages

    theirs = messages.AlarmMember(memberID=member, alarm=kind).SerializeToString(deterministic=True)
    assert encode_int_field(1, member) + encode_int_field(2, kind) == theirs
    fields = decode_protobuf_fields(theirs)
    assert (get_int_field(fields, 1), get_int_field(fields, 2)) == (member, kind)


@given(INT64)
def test_a_varint_has_the_size_that_was_promised(number: int) -> None:
    assert len(varint(number)) == varint_size(number)
    assert to_signed(get_int_field(decode_protobuf_fields(b"\x08" + varint(number)), 1)) == number


def test_unknown_fields_are_ignored_and_the_last_value_of_a_field_counts() -> None:
    unknown = b"\x79" + bytes(8) + b"\x7d" + bytes(4) + b"\x7a\x03abc" + b"\xf8\x3f\x01"
    kv = KeyValue(b"k", b"", 0, 7, 0, 0)
    assert decode_key_value(unknown + b"\x0a\x01x" + encode_key_value(kv) + unknown) == kv


MALFORMED = {
    "no end of a number": b"\x08" + b"\xff" * 10,
    "a number cut off": b"\x08\xff",
    "bytes cut off": b"\x0a\x05abcd",
    "eight bytes cut off": b"\x79" + bytes(7),
    "field 0": b"\x00\x01",
    "a group": b"\x0b\x0c",
    "a length without end": b"\x0a" + b"\xff" * 9 + b"\x01",
}


@pytest.mark.parametrize("data", MALFORMED.values(), ids=MALFORMED)
def test_invalid_messages_are_refused(data: bytes) -> None:
    with pytest.raises(WireError):
        decode_protobuf_fields(data)


@pytest.mark.parametrize("data", [b"\x08\x01", b"\x1a\x01x", b"\x28\x01", b"\x32\x00"])
def test_a_field_of_another_kind_is_refused(data: bytes) -> None:
    with pytest.raises(WireError, match="is not a"):
        decode_key_value(data)


@settings(max_examples=300)
@given(st.binary(max_size=60))
def test_any_bytes_are_read_or_refused(data: bytes) -> None:
    try:
        fields = decode_protobuf_fields(data)
    except WireError:
        return
    assert all(
        isinstance(get_bytes_field({1: value}, 1), bytes)
        for value in fields.values()
        if not isinstance(value, int)
    )
