"""Writes to asyncio's streams that fail in the same way on every event loop.

uvloop raises RuntimeError for a connection that the peer has reset, where asyncio raises ConnectionError.
"""

from asyncio import StreamWriter


async def write_and_drain(writer: StreamWriter, data: bytes) -> None:
    """Write, and wait until there is room for more. Raises OSError."""
    _check_open(writer)
    writer.write(data)
    await writer.drain()


def write_eof(writer: StreamWriter) -> None:
    """Does nothing with TLS, which can't close one direction. Raises OSError."""
    _check_open(writer)
    if writer.can_write_eof():
        writer.write_eof()


def _check_open(writer: StreamWriter) -> None:
    if writer.is_closing():
        raise ConnectionResetError("Connection lost")
