"""Reads bodies that arrive in chunks. A stream's own ``read(size)`` returns only the data that has already arrived."""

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
