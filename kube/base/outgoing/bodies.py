"""Reads HTTP bodies that arrive in chunks. ``StreamReader.read(size)`` is not enough, because it returns only
the data received so far.
"""

from asyncio import IncompleteReadError
from typing import Protocol


class ByteStreamReader(Protocol):
    """A StreamReader of asyncio or of aiohttp."""

    async def readexactly(self, size: int, /) -> bytes: ...


async def read_at_most(stream: ByteStreamReader, size: int) -> bytes:
    """Returns ``size`` bytes, or fewer if the stream ends first."""
    try:
        return await stream.readexactly(size)
    except IncompleteReadError as error:
        return error.partial
