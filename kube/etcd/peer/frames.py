"""Frames on a peer connection: a length, a CRC-32, a kind, a payload. No I/O.

    | payload length, 4 bytes | CRC-32 of kind and payload, 4 bytes | kind, 1 byte | payload |

All numbers are big-endian. A connection starts with ``PREAMBLE``, so that clients of other protocols can be
rejected.
"""

import struct
import zlib
from collections.abc import Iterator
from enum import IntEnum

PREAMBLE = b"kube-peer/1\n"
"""The protocol name and version, sent first on every connection."""
MAX_FRAME_BYTES = 64 << 20
"""The maximum payload size of a frame. Larger frames are rejected without being read."""
MAX_HANDSHAKE_FRAME_BYTES = 64 << 10
"""The maximum payload size before the handshake."""

_HEADER = struct.Struct("!IIB")
HEADER_BYTES = _HEADER.size


class FrameKind(IntEnum):
    HELLO = 1
    WELCOME = 2
    REFUSAL = 3
    MESSAGES = 4
    PING = 5
    PONG = 6
    SNAPSHOT = 7
    """The header of a snapshot. ``CHUNK`` frames and ``END`` follow."""
    CHUNK = 8
    END = 9
    RECEIVED = 10
    """Acknowledges ``END``: the snapshot is complete and was delivered to the member."""
    MEMBERS = 11


class FrameError(Exception):
    """The bytes don't follow the protocol, so the rest of the connection can't be read either."""


def encode_frame(kind: FrameKind, payload: bytes = b"") -> bytes:
    """Returns the payload with a frame header. Raises ValueError if the payload exceeds ``MAX_FRAME_BYTES``."""
    if len(payload) > MAX_FRAME_BYTES:
        raise ValueError(f"a frame of {len(payload)} bytes exceeds the limit of {MAX_FRAME_BYTES}")
    crc = zlib.crc32(payload, zlib.crc32(bytes((kind,))))
    return _HEADER.pack(len(payload), crc, kind) + payload


class FrameDecoder:
    """Turns received bytes into complete frames. ``limit`` is the maximum size of the next payload."""

    def __init__(self, *, preamble: bool, limit: int = MAX_FRAME_BYTES) -> None:
        """``preamble`` is true for an inbound connection, which must start with PREAMBLE."""
        self._buffer = bytearray()
        self.limit = limit
        self._preamble_due = preamble

    def feed(self, data: bytes) -> Iterator[tuple[FrameKind, bytes]]:
        """Yields the frames that ``data`` completes. Consume them before the next call. Raises FrameError."""
        buffer = self._buffer
        buffer += data
        if self._preamble_due and not self._consume_preamble():
            return
        start = 0
        try:
            while len(buffer) - start >= HEADER_BYTES:
                length, crc, kind = _HEADER.unpack_from(buffer, start)
                if length > self.limit:
                    raise FrameError(f"a frame of {length} bytes exceeds the limit of {self.limit}")
                end = start + HEADER_BYTES + length
                if len(buffer) < end:
                    return
                payload = bytes(memoryview(buffer)[start + HEADER_BYTES : end])
                start = end
                yield _validate_frame(kind, payload, crc), payload
        finally:
            del buffer[:start]

    def _consume_preamble(self) -> bool:
        """Consumes the preamble. Returns False if it is still incomplete. Raises FrameError."""
        buffer = self._buffer
        got = bytes(buffer[: len(PREAMBLE)])
        if not PREAMBLE.startswith(got):
            name = PREAMBLE[: PREAMBLE.index(b"/") + 1]
            if got.startswith(name):
                raise FrameError(
                    f"this member speaks version 1 of the peer protocol, not {got[len(name) :].strip()!r}"
                )
            raise FrameError(f"the peer is not a member of a store: its first bytes are {got!r}")
        if len(got) < len(PREAMBLE):
            return False
        del buffer[: len(PREAMBLE)]
        self._preamble_due = False
        return True


def _validate_frame(kind: int, payload: bytes, crc: int) -> FrameKind:
    if zlib.crc32(payload, zlib.crc32(bytes((kind,)))) != crc:
        raise FrameError(f"a frame of {len(payload)} bytes has a wrong CRC")
    try:
        return FrameKind(kind)
    except ValueError:
        raise FrameError(f"a frame has the unknown type {kind}") from None
