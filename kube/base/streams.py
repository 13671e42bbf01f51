"""Stream write helpers that raise the same errors on every event loop implementation.

uvloop raises RuntimeError for a connection that the peer has reset, where asyncio raises ConnectionError.
"""

import encodings.idna  # noqa: F401  # or else getaddrinfo would import it in a worker thread
from asyncio import StreamWriter
from typing import Any

from kube.base.process.forks import close_in_forks
from kube.base.unpatched import asyncio


async def write_and_drain(writer: StreamWriter, data: bytes) -> None:
    """Writes the data and waits for the buffer to drain. Raises OSError."""
    _raise_if_writer_closing(writer)
    writer.write(data)
    await writer.drain()


def write_eof(writer: StreamWriter) -> None:
    """Half-closes the connection. Does nothing for TLS, which does not support that. Raises OSError."""
    _raise_if_writer_closing(writer)
    if writer.can_write_eof():
        writer.write_eof()


def _raise_if_writer_closing(writer: StreamWriter) -> None:
    if writer.is_closing():
        raise ConnectionResetError("Connection lost")


async def open_connection(*address: Any, **options: Any) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Like ``asyncio.open_connection``, but a child that the host forks does not keep the connection open."""
    reader, writer = await asyncio.open_connection(*address, **options)
    close_in_forks(writer.transport)
    return reader, writer
