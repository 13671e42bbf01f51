"""Compresses large responses with gzip for clients that accept it.

As upstream, compression starts at 128 KB and uses the fastest level. Responses are compressed in chunks, so
that other tasks can run in between.
"""

import re
import zlib
from collections.abc import Iterator
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from zlib import _Compress

GZIP_THRESHOLD_BYTES: Final = 128 * 1024
_LEVEL: Final = 1
_GZIP_WINDOW_BITS: Final = 31
"""zlib's window bits for the gzip format."""
_CHUNK_BYTES: Final = 256 * 1024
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


def compress_as_gzip_member(data: bytes) -> bytes:
    """Returns the data as a self-contained gzip member, so that idle streams need no compressor."""
    packer = zlib.compressobj(
        # Level 0 does not compress. Small data is not worth it, and huge data would block the event loop.
        _LEVEL if GZIP_THRESHOLD_BYTES < len(data) <= 2 * _CHUNK_BYTES else 0,
        zlib.DEFLATED,
        _GZIP_WINDOW_BITS,
    )
    # Go clients hold back the data of a final gzip block until more bytes arrive. Z_SYNC_FLUSH puts all data
    # before the final block.
    return packer.compress(data) + packer.flush(zlib.Z_SYNC_FLUSH) + packer.flush()


def new_gzip_compressor() -> "_Compress":
    """Returns a new gzip compressor for one response."""
    return zlib.compressobj(_LEVEL, zlib.DEFLATED, _GZIP_WINDOW_BITS)
