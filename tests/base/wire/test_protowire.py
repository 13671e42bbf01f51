"""Protobuf's wire format: encoding and decoding of numbers and fields, and invalid messages."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kube.base.wire.protowire import WireError, decode_varint, encode_varint, iter_fields, to_signed


@given(st.integers(-(2**63), 2**63 - 1))
def test_varints_are_encoded_and_decoded(number):
    data = encode_varint(number)
    unsigned, end = decode_varint(data, 0)
    assert (to_signed(unsigned), end) == (number, len(data))


def test_fields_are_decoded_in_order():
    data = b"\x08\x96\x01" + b"\x12\x02ab" + b"\x1d\x01\x00\x00\x00" + b"\x08\x01"
    assert list(iter_fields(data)) == [(1, 150), (2, b"ab"), (3, b"\x01\x00\x00\x00"), (1, 1)]


@pytest.mark.parametrize(
    ("data", "message"),
    [
        (b"\x08", "unexpected EOF"),
        (b"\x12\x05ab", "unexpected EOF"),
        (b"\x0b", "proto: illegal wireType 3"),
        (b"\x00\x01", "proto: illegal wireType 0"),
        (b"\xff" * 11, "proto: integer overflow"),
    ],
)
def test_an_invalid_message_is_rejected(data, message):
    with pytest.raises(WireError, match=f"^{message}$"):
        list(iter_fields(data))
