"""Frames of SPDY/3.1 survive any split of the bytes, and bad ones are refused."""

import zlib
from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kube.base.wire.spdy import (
    DICTIONARY,
    DataFrameChunk,
    GoAway,
    Ping,
    RstStreamFrame,
    SpdyError,
    SpdyFrameParser,
    SpdyFrameWriter,
    StreamOpened,
)


def control(type_: int, body: bytes, flags: int = 0) -> bytes:
    return bytes((0x80, 3, 0, type_, flags)) + len(body).to_bytes(3, "big") + body


def syn_stream(number: int, headers: dict[str, str], deflate=None) -> bytes:
    deflate = deflate or zlib.compressobj(zdict=DICTIONARY)
    texts = [text.encode() for header in headers.items() for text in header]
    block = len(headers).to_bytes(4, "big")
    block += b"".join(len(text).to_bytes(4, "big") + text for text in texts)
    packed = deflate.compress(block) + deflate.flush(zlib.Z_SYNC_FLUSH)
    return control(1, number.to_bytes(4, "big") + bytes(6) + packed)


DEFLATE = zlib.compressobj(zdict=DICTIONARY)
STREAM = b"".join(
    (
        syn_stream(1, {"streamtype": "error"}, DEFLATE),
        syn_stream(3, {"streamtype": "stdin", "port": "80"}, DEFLATE),
        SpdyFrameWriter.data_frame(3, b"hello"),
        SpdyFrameWriter.data_frame(3, b"", last=True),
        control(4, bytes(4)),  # SETTINGS, which has no meaning here
        SpdyFrameWriter.ping_frame(7),
        SpdyFrameWriter.rst_stream_frame(1),
        SpdyFrameWriter.goaway_frame(3),
    )
)


@given(st.lists(st.integers(0, len(STREAM)), max_size=9))
def test_any_split_gives_the_same_events(cuts):
    parser, events, edges = SpdyFrameParser(), [], [0, *sorted(cuts), len(STREAM)]
    for start, end in pairwise(edges):
        events += parser.receive(STREAM[start:end])
    data = b"".join(event.data for event in events if isinstance(event, DataFrameChunk))
    ends = [event.stream for event in events if isinstance(event, DataFrameChunk) and event.last]
    assert (data, ends) == (b"hello", [3])
    assert [event for event in events if not isinstance(event, DataFrameChunk)] == [
        StreamOpened(1, {"streamtype": "error"}),
        StreamOpened(3, {"streamtype": "stdin", "port": "80"}),
        Ping(7),
        RstStreamFrame(1),
        GoAway(),
    ]


@pytest.mark.parametrize(
    "data",
    [
        pytest.param(b"\x80\x02\x00\x01" + bytes(4), id="version 2"),
        pytest.param(bytes((0x80, 3, 0, 1, 0, 0xFF, 0xFF, 0xFF)), id="a large control frame"),
        pytest.param(control(1, bytes(10) + b"no zlib data"), id="headers that are not packed"),
        pytest.param(syn_stream(1, {"a": "x" * 1_000_000}), id="headers that unpack to a megabyte"),
    ],
)
def test_bad_frames_are_rejected(data):
    with pytest.raises(SpdyError):
        list(SpdyFrameParser().receive(data))
