"""Compresses large responses with gzip for clients that accept it.

As upstream, compression starts at 128 KB and uses the fastest level. Responses are compressed in chunks, so
that other tasks can run in between.
"""

import re
import struct
import zlib
from collections.abc import Iterator
from typing import Final

GZIP_THRESHOLD_BYTES: Final = 128 * 1024
GZIP_BYTES_PER_MICROSECOND: Final = 250
_LEVEL: Final = 1
_GZIP_WINDOW_BITS: Final = 31
"""zlib's window bits for the gzip format."""
_CHUNK_BYTES: Final = 256 * 1024
_MIN_STREAM_WRITE_BYTES: Final = 4 * 1024
_EMPTY_FINAL_BLOCK: Final = b"\x03\x00"
GZIP_HEADERS: Final = (("Content-Encoding", "gzip"), ("Vary", "Accept-Encoding"))
_ZERO_QUALITY_PATTERN: Final = re.compile(r";\s*q=0(\.0*)?\s*$")


def accepts_gzip(accept_encoding: str) -> bool:
    for coding in accept_encoding.split(","):
        if coding.partition(";")[0].strip().lower() in ("gzip", "*") and not _ZERO_QUALITY_PATTERN.search(
            coding
        ):
            return True
    return False


def split_into_chunks(body: bytes) -> Iterator[bytes]:
    for start in range(0, len(body), _CHUNK_BYTES):
        yield body[start : start + _CHUNK_BYTES]


def deflate_and_flush(data: bytes) -> bytes:
    """Returns deflate blocks that refer to no earlier data, and that a client can decode completely.

    So all streams can share the result, and an idle stream needs no compressor.
    """
    # Level 0 does not compress. Small data is not worth it, and huge data would block the event loop.
    level = _LEVEL if _MIN_STREAM_WRITE_BYTES < len(data) <= 2 * _CHUNK_BYTES else 0
    packer = zlib.compressobj(level, zlib.DEFLATED, -zlib.MAX_WBITS)
    return packer.compress(data) + packer.flush(zlib.Z_SYNC_FLUSH)


class GzipEnvelope:
    """The header and the trailer of one gzip member, around the results of ``deflate_and_flush``."""

    __slots__ = ("_checksum", "_size")
    HEADER: Final = b"\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\xff"

    def __init__(self) -> None:
        self._checksum = self._size = 0

    def add(self, uncompressed: bytes) -> None:
        self._checksum = zlib.crc32(uncompressed, self._checksum)
        self._size += len(uncompressed)

    def trailer(self) -> bytes:
        return _EMPTY_FINAL_BLOCK + struct.pack("<II", self._checksum, self._size % 2**32)


def compress_as_gzip_member(data: bytes) -> bytes:
    """Returns the data as a self-contained gzip member."""
    envelope = GzipEnvelope()
    envelope.add(data)
    return envelope.HEADER + deflate_and_flush(data) + envelope.trailer()


def new_gzip_compressor() -> zlib._Compress:
    """Returns a new gzip compressor for one response."""
    return zlib.compressobj(_LEVEL, zlib.DEFLATED, _GZIP_WINDOW_BITS)
