"""SPDY/3.1 framing, without I/O. Kubelets, container runtimes and older clients use it to multiplex exec,
attach and port-forward.

Only the features that Kubernetes uses are implemented: client-initiated streams, data, resets and pings. As
in Kubernetes, there is no per-stream flow control, only that of TCP.
"""

import zlib
from collections.abc import Iterator, Mapping
from enum import IntEnum
from typing import Final, NamedTuple

MAX_CONTROL_FRAME_BYTES: Final = 64 * 1024
"""The maximum size of a control frame, and of its decompressed headers."""

_DICTIONARY_WORDS: Final = [
    "options",
    "head",
    "post",
    "put",
    "delete",
    "trace",
    "accept",
    "accept-charset",
    "accept-encoding",
    "accept-language",
    "accept-ranges",
    "age",
    "allow",
    "authorization",
    "cache-control",
    "connection",
    "content-base",
    "content-encoding",
    "content-language",
    "content-length",
    "content-location",
    "content-md5",
    "content-range",
    "content-type",
    "date",
    "etag",
    "expect",
    "expires",
    "from",
    "host",
    "if-match",
    "if-modified-since",
    "if-none-match",
    "if-range",
    "if-unmodified-since",
    "last-modified",
    "location",
    "max-forwards",
    "pragma",
    "proxy-authenticate",
    "proxy-authorization",
    "range",
    "referer",
    "retry-after",
    "server",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
    "user-agent",
    "vary",
    "via",
    "warning",
    "www-authenticate",
    "method",
    "get",
    "status",
    "200_OK",
    "version",
    "HTTP/1.1",
    "url",
    "public",
    "set-cookie",
    "keep-alive",
    "origin",
]
_DICTIONARY_SUFFIX: Final = (
    "100101201202205206300302303304305306307402405406407408409410411412413414415416417502504505"
    "203 Non-Authoritative Information204 No Content301 Moved Permanently400 Bad Request401 Unauthorized"
    "403 Forbidden404 Not Found500 Internal Server Error501 Not Implemented503 Service Unavailable"
    "Jan Feb Mar Apr May Jun Jul Aug Sept Oct Nov Dec 00:00:00 Mon, Tue, Wed, Thu, Fri, Sat, Sun, GMT"
    "chunked,text/html,image/png,image/jpg,image/gif,application/xml,application/xhtml+xml,text/plain,"
    "text/javascript,publicprivatemax-age=gzip,deflate,sdchcharset=utf-8charset=iso-8859-1,utf-,*,enq=0."
)


def _encode_string(text: str) -> bytes:
    data = text.encode()
    return len(data).to_bytes(4, "big") + data


DICTIONARY: Final = (
    b"".join(_encode_string(word.replace("_", " ")) for word in _DICTIONARY_WORDS)
    + _DICTIONARY_SUFFIX.encode()
)
"""The zlib dictionary for header compression, from section 2.6.10.1 of the SPDY draft."""

_FIN: Final = 1
_CONTROL_FRAME_PREFIX: Final = 0x80030000
"""The first word of a control frame (control bit and version 3), without the frame type."""


class _ControlFrameType(IntEnum):
    SYN_STREAM = 1
    SYN_REPLY = 2
    RST_STREAM = 3
    PING = 6
    GOAWAY = 7


class SpdyError(ConnectionError):
    """The peer's bytes are not valid SPDY."""


class StreamOpened(NamedTuple):
    stream: int
    headers: Mapping[str, str]
    """The header names are in lower case."""


class StreamAccepted(NamedTuple):
    """The server has accepted a stream."""

    stream: int


class DataFrameChunk(NamedTuple):
    """A chunk of a data frame. ``last`` is true if the peer will send no more data on this stream."""

    stream: int
    data: bytes
    last: bool


class RstStreamFrame(NamedTuple):
    stream: int


class Ping(NamedTuple):
    id: int


class GoAway(NamedTuple):
    """The peer is closing the connection."""


Event = StreamOpened | StreamAccepted | DataFrameChunk | RstStreamFrame | Ping | GoAway


class SpdyFrameParser:
    """Parses the peer's bytes into events. A large data frame produces several ``DataFrameChunk`` events."""

    def __init__(self) -> None:
        self._buffer = bytearray()
        self._inflate = zlib.decompressobj(zdict=DICTIONARY)
        self._data: tuple[int, int, bool] | None = None
        """The stream ID, remaining bytes and FIN flag of a partially received data frame."""

    def receive(self, data: bytes) -> Iterator[Event]:
        """Parses the received bytes, and yields the resulting events. Raises SpdyError."""
        self._buffer += data
        while True:
            if self._data is not None:
                if not self._buffer and self._data[1]:
                    return
                yield self._read_data_chunk(*self._data)
                continue
            if len(self._buffer) < 8:
                return
            head, size = int.from_bytes(self._buffer[:4], "big"), int.from_bytes(self._buffer[5:8], "big")
            is_last = bool(self._buffer[4] & _FIN)
            if not head >> 31:
                del self._buffer[:8]
                self._data = head, size, is_last
                continue
            if size > MAX_CONTROL_FRAME_BYTES or head & 0xFFFF0000 != _CONTROL_FRAME_PREFIX:
                raise SpdyError("the peer's frame is too large or of an unknown version")
            if len(self._buffer) < 8 + size:
                return
            body = bytes(self._buffer[8 : 8 + size])
            del self._buffer[: 8 + size]
            yield from self._parse_control_frame(head & 0xFFFF, body, is_last=is_last)

    def _read_data_chunk(self, stream: int, left: int, last: bool) -> DataFrameChunk:
        part = bytes(self._buffer[:left])
        del self._buffer[:left]
        left -= len(part)
        self._data = (stream, left, last) if left else None
        return DataFrameChunk(stream, part, last and not left)

    def _parse_control_frame(self, type_: int, body: bytes, *, is_last: bool) -> Iterator[Event]:
        number = int.from_bytes(body[:4], "big")
        match type_:
            case _ControlFrameType.SYN_STREAM:
                yield StreamOpened(number, self._decode_headers(body[10:]))
                if is_last:
                    yield DataFrameChunk(number, b"", last=True)
            case _ControlFrameType.SYN_REPLY:
                self._decode_headers(body[4:])  # keep the decompressor's state in sync
                yield StreamAccepted(number)
            case _ControlFrameType.RST_STREAM:
                yield RstStreamFrame(number)
            case _ControlFrameType.PING:
                yield Ping(number)
            case _ControlFrameType.GOAWAY:
                yield GoAway()

    def _decode_headers(self, packed: bytes) -> Mapping[str, str]:
        try:
            block = self._inflate.decompress(packed, MAX_CONTROL_FRAME_BYTES)
        except zlib.error as error:
            raise SpdyError(f"the peer's headers cannot be unpacked: {error}") from None
        if self._inflate.unconsumed_tail:
            raise SpdyError("the peer's headers are too large")
        texts, position = [], 4
        while position < len(block):
            end = position + 4 + int.from_bytes(block[position : position + 4], "big")
            texts.append(block[position + 4 : end].decode("utf-8", "replace"))
            position = end
        return dict(zip(texts[::2], texts[1::2], strict=False))


class SpdyFrameWriter:
    """Builds SPDY frames. Frames with headers share one compression stream, so they must be sent in the order
    in which they were built.
    """

    def __init__(self) -> None:
        self._deflate = zlib.compressobj(zdict=DICTIONARY)

    def syn_stream_frame(self, stream: int, headers: Mapping[str, str]) -> bytes:
        """Builds the frame that opens a stream. Clients use odd stream IDs, and header names must be in lower case."""
        return _encode_control_frame(
            _ControlFrameType.SYN_STREAM, stream.to_bytes(4, "big") + bytes(6) + self._encode_headers(headers)
        )

    def syn_reply_frame(self, stream: int, headers: Mapping[str, str] = frozendict()) -> bytes:
        return _encode_control_frame(
            _ControlFrameType.SYN_REPLY, stream.to_bytes(4, "big") + self._encode_headers(headers)
        )

    def _encode_headers(self, headers: Mapping[str, str]) -> bytes:
        texts = [_encode_string(part) for header in headers.items() for part in header]
        block = len(headers).to_bytes(4, "big") + b"".join(texts)
        return self._deflate.compress(block) + self._deflate.flush(zlib.Z_SYNC_FLUSH)

    @staticmethod
    def data_frame(stream: int, data: bytes, *, last: bool = False) -> bytes:
        return stream.to_bytes(4, "big") + bytes((_FIN * last,)) + len(data).to_bytes(3, "big") + data

    @staticmethod
    def rst_stream_frame(stream: int, status: int = 5) -> bytes:
        return _encode_control_frame(
            _ControlFrameType.RST_STREAM, stream.to_bytes(4, "big") + status.to_bytes(4, "big")
        )

    @staticmethod
    def ping_frame(number: int) -> bytes:
        return _encode_control_frame(_ControlFrameType.PING, number.to_bytes(4, "big"))

    @staticmethod
    def goaway_frame(last_stream: int) -> bytes:
        return _encode_control_frame(_ControlFrameType.GOAWAY, last_stream.to_bytes(4, "big") + bytes(4))


def _encode_control_frame(type_: int, body: bytes) -> bytes:
    return (_CONTROL_FRAME_PREFIX | type_).to_bytes(4, "big") + len(body).to_bytes(4, "big") + body
