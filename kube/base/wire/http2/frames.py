"""HTTP/2 frames (RFC 9113, section 6) and error codes (section 7)."""

import struct
from enum import IntEnum
from typing import Final

PREFACE: Final = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
HEADER_SIZE: Final = 9
MAX_WINDOW: Final = 2**31 - 1
DEFAULT_WINDOW: Final = 65_535
DEFAULT_MAX_FRAME: Final = 16_384
_MAX_SETTINGS: Final = 100
"""The most entries in a SETTINGS frame, as in Go's server."""

DATA: Final = 0
HEADERS: Final = 1
PRIORITY: Final = 2
RST_STREAM: Final = 3
SETTINGS: Final = 4
PUSH_PROMISE: Final = 5
PING: Final = 6
GOAWAY: Final = 7
WINDOW_UPDATE: Final = 8
CONTINUATION: Final = 9

END_STREAM: Final = 0x1
ACK: Final = 0x1
END_HEADERS: Final = 0x4
PADDED: Final = 0x8
PRIORITIZED: Final = 0x20


class ErrorCode(IntEnum):
    NO_ERROR = 0
    PROTOCOL_ERROR = 1
    INTERNAL_ERROR = 2
    FLOW_CONTROL_ERROR = 3
    SETTINGS_TIMEOUT = 4
    STREAM_CLOSED = 5
    FRAME_SIZE_ERROR = 6
    REFUSED_STREAM = 7
    CANCEL = 8
    COMPRESSION_ERROR = 9
    CONNECT_ERROR = 10
    ENHANCE_YOUR_CALM = 11
    INADEQUATE_SECURITY = 12
    HTTP_1_1_REQUIRED = 13


class Setting(IntEnum):
    HEADER_TABLE_SIZE = 1
    ENABLE_PUSH = 2
    MAX_CONCURRENT_STREAMS = 3
    INITIAL_WINDOW_SIZE = 4
    MAX_FRAME_SIZE = 5
    MAX_HEADER_LIST_SIZE = 6
    ENABLE_CONNECT_PROTOCOL = 8
    NO_RFC7540_PRIORITIES = 9


_SETTING_RANGES: Final[dict[int, tuple[range, ErrorCode]]] = {
    Setting.ENABLE_PUSH: (range(2), ErrorCode.PROTOCOL_ERROR),
    Setting.INITIAL_WINDOW_SIZE: (range(MAX_WINDOW + 1), ErrorCode.FLOW_CONTROL_ERROR),
    Setting.MAX_FRAME_SIZE: (range(DEFAULT_MAX_FRAME, 2**24), ErrorCode.PROTOCOL_ERROR),
    Setting.ENABLE_CONNECT_PROTOCOL: (range(2), ErrorCode.PROTOCOL_ERROR),
    Setting.NO_RFC7540_PRIORITIES: (range(2), ErrorCode.PROTOCOL_ERROR),
}


class ConnectionFault(Exception):  # noqa: N818  # ConnectionError is a builtin
    """A protocol violation that closes the connection (the RFC's "connection error")."""

    def __init__(self, code: ErrorCode, why: str) -> None:
        super().__init__(why)
        self.code = code
        self.why = why


class Http2StreamError(Exception):
    """A protocol violation that resets one stream (the RFC's "stream error")."""

    def __init__(self, stream: int, code: ErrorCode) -> None:
        super().__init__(f"stream {stream}: {code.name}")
        self.stream = stream
        self.code = code


HEADER: Final = struct.Struct(">HBBBI")
"""A frame's header: the high 16 and the low 8 bits of the payload's length, the type, the flags and the stream."""


def encode_frame(kind: int, flags: int, stream: int, payload: bytes | memoryview = b"") -> bytes:
    length = len(payload)
    return HEADER.pack(length >> 8, length & 0xFF, kind, flags, stream) + payload


def encode_settings(values: dict[Setting, int]) -> bytes:
    return encode_frame(
        SETTINGS, 0, 0, b"".join(struct.pack(">HI", key, value) for key, value in values.items())
    )


def decode_settings(payload: bytes) -> dict[int, int]:
    """Returns the last value of each setting. Raises ConnectionFault."""
    if len(payload) % 6:
        raise ConnectionFault(ErrorCode.FRAME_SIZE_ERROR, "the length of SETTINGS is not a multiple of 6")
    if len(payload) > 6 * _MAX_SETTINGS:
        raise ConnectionFault(ErrorCode.PROTOCOL_ERROR, f"SETTINGS has more than {_MAX_SETTINGS} entries")
    entries = list(struct.iter_unpack(">HI", payload))
    for key, value in entries:
        if key in _SETTING_RANGES:
            allowed, code = _SETTING_RANGES[key]
            if value not in allowed:
                raise ConnectionFault(code, f"SETTINGS_{Setting(key).name} is out of range")
    return dict(entries)


def encode_headers(stream: int, block: bytes, flags: int, max_frame: int) -> bytes:
    """Returns a HEADERS frame with ``flags``, and the CONTINUATION frames that a long block needs."""
    kind, encoded = HEADERS, b""
    while len(block) > max_frame:
        encoded += encode_frame(kind, flags, stream, block[:max_frame])
        kind, flags, block = CONTINUATION, 0, block[max_frame:]
    return encoded + encode_frame(kind, flags | END_HEADERS, stream, block)


def decode_error_code(payload: bytes) -> ErrorCode:
    """Returns the code of a RST_STREAM frame, or CANCEL if it is unknown."""
    number = int.from_bytes(payload)
    return ErrorCode(number) if number in ErrorCode else ErrorCode.CANCEL


def encode_rst_stream(stream: int, code: ErrorCode) -> bytes:
    return encode_frame(RST_STREAM, 0, stream, struct.pack(">I", code))


def encode_goaway(last_stream: int, code: ErrorCode, why: bytes = b"") -> bytes:
    return encode_frame(GOAWAY, 0, 0, struct.pack(">II", last_stream, code) + why)


def encode_window_update(stream: int, increment: int) -> bytes:
    return encode_frame(WINDOW_UPDATE, 0, stream, struct.pack(">I", increment))


def strip_padding(payload: bytes, flags: int) -> bytes:
    """Returns the payload of a DATA or HEADERS frame without its padding. Raises ConnectionFault."""
    if not flags & PADDED:
        return payload
    if not payload or payload[0] >= len(payload):
        raise ConnectionFault(ErrorCode.PROTOCOL_ERROR, "the padding is longer than its frame")
    return payload[1 : len(payload) - payload[0]]


def strip_priority(stream: int, payload: bytes) -> bytes:
    """Returns what follows the priority fields, which are advisory and are ignored. Raises ConnectionFault."""
    if len(payload) < 5:
        raise ConnectionFault(ErrorCode.FRAME_SIZE_ERROR, "the priority fields are not 5 bytes long")
    if int.from_bytes(payload[:4]) & 0x7FFFFFFF == stream:
        raise ConnectionFault(ErrorCode.PROTOCOL_ERROR, "a stream depends on itself")
    return payload[5:]
