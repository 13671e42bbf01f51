"""Header compression (RFC 7541), compared with another implementation."""

import hpack as hpack_package
import pytest
from hypothesis import given
from hypothesis import strategies as st

from kube.base.wire.http2 import hpack

FIELDS = st.lists(
    st.tuples(
        st.sampled_from([b":path", b"content-type", b"grpc-timeout", b"x-a", b"x-b"])
        | st.binary(max_size=40),
        st.binary(max_size=80),
    ),
    max_size=12,
)


def test_the_example_of_the_rfc_is_decoded() -> None:
    """RFC 7541, section C.4.1."""
    block = bytes.fromhex("418cf1e3c2e5f23a6ba0ab90f4ff")
    assert hpack.Decoder(1024).decode(block) == ((b":authority", b"www.example.com"),)


@pytest.mark.long
@given(blocks=st.lists(st.tuples(FIELDS, st.booleans(), st.sampled_from([None, 0, 100, 4096])), max_size=6))
def test_the_output_of_another_encoder_is_decoded(
    blocks: list[tuple[list[tuple[bytes, bytes]], bool, int | None]],
) -> None:
    encoder, decoder = hpack_package.Encoder(), hpack.Decoder(1 << 20)
    for fields, compressed, size in blocks:
        if size is not None:
            encoder.header_table_size = size
        block = encoder.encode(fields, huffman=compressed)
        assert decoder.decode(block) == tuple(fields)


@given(FIELDS)
def test_the_output_is_decoded_by_another_decoder(fields: list[tuple[bytes, bytes]]) -> None:
    decoded = hpack_package.Decoder().decode(hpack.encode(fields), raw=True)
    assert [(name, value) for name, value in decoded] == fields


def test_a_block_that_comes_again_is_the_same_object() -> None:
    decoder = hpack.Decoder(1000)
    block = hpack.encode([(b":path", b"/x")])
    assert decoder.decode(block) is decoder.decode(block)


def test_a_remembered_block_is_forgotten_when_the_table_changes() -> None:
    decoder = hpack.Decoder(1000)
    insert_a, insert_b, first = b"\x40\x01a\x01A", b"\x40\x01b\x01B", b"\xbe"
    decoder.decode(insert_a)
    assert decoder.decode(first) == ((b"a", b"A"),)
    decoder.decode(insert_b)
    assert decoder.decode(first) == ((b"b", b"B"),)


@pytest.mark.parametrize(
    "block",
    [
        pytest.param(b"\x80", id="index 0"),
        pytest.param(b"\x80\x01a\x01b", id="index 0 before two strings"),
        pytest.param(b"\xbe", id="an index beyond the table"),
        pytest.param(b"\x7e\x01a", id="a name beyond the table"),
        pytest.param(b"\x20\x40\x01a\x01b\xbe", id="a field that did not fit in the table"),
        pytest.param(b"\xff\xff\xff\xff\xff\xff\x7f", id="an integer that is too long"),
        pytest.param(b"\xff", id="an integer that ends early"),
        pytest.param(b"\x00\x05ab", id="a string that ends early"),
        pytest.param(b"\x00", id="no string at all"),
        pytest.param(b"\x3f\xe2\x1f", id="a table that is larger than was offered"),
        pytest.param(b"\x82\x20", id="a change of the table's size after a field"),
        pytest.param(b"\x00\x81\xff\x00", id="padding of eight ones"),
        pytest.param(b"\x00\x81\x00\x00", id="padding that is not ones"),
        pytest.param(b"\x00\x84\xff\xff\xff\xff\x00", id="the end-of-string symbol"),
    ],
)
def test_invalid_blocks_are_refused(block: bytes) -> None:
    with pytest.raises(hpack.HpackError):
        hpack.Decoder(1000).decode(block)


def test_headers_that_grow_in_decoding_are_bounded() -> None:
    """A few bytes can refer to one entry of the table many times, and would become a large list."""
    decoder = hpack.Decoder(10_000)
    decoder.decode(b"\x40\x01a\x7f\x80\x07" + b"v" * 1023)
    with pytest.raises(hpack.HeaderListTooLargeError):
        decoder.decode(b"\xbe" * 100)


def test_the_limit_counts_the_overhead_of_each_field() -> None:
    block = b"\x82\x40\x01a\x01b\xbe"
    size = len(b":methodGETabab") + 3 * hpack.ENTRY_OVERHEAD
    assert len(hpack.Decoder(size).decode(block)) == 3
    with pytest.raises(hpack.HeaderListTooLargeError):
        hpack.Decoder(size - 1).decode(block)


@given(st.binary(max_size=60))
def test_garbage_is_refused_or_decoded_but_nothing_else(block: bytes) -> None:
    decoder = hpack.Decoder(2_000)
    try:
        decoder.decode(block)
    except hpack.HpackError:
        return


@pytest.mark.parametrize("value", [b"", b"0" * 64_000, bytes(range(256))], ids=["empty", "long", "all bytes"])
def test_a_huffman_string_is_decoded(value: bytes) -> None:
    fields = ((b"x-a", value),)
    assert hpack.Decoder(1 << 20).decode(hpack_package.Encoder().encode(fields, huffman=True)) == fields
