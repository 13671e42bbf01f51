"""Sockets between this process and its child processes."""

import asyncio
import os
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path


@asynccontextmanager
async def open_reply_pipe() -> AsyncIterator[tuple[asyncio.StreamReader, int]]:
    """Creates a pipe for the reply of a program that daemonizes. Yields the reader and the file descriptor to
    pass to the program.

    The caller must close the descriptor after starting the program, so that the reader sees EOF.
    """
    # Use a socket pair instead of a pipe. uvloop closes a pipe's file descriptor twice, and the second close
    # could hit an unrelated file that another thread has just opened.
    own, other = socket.socketpair()
    reader, writer = await asyncio.open_connection(sock=own)
    try:
        yield reader, other.detach()
    finally:
        writer.close()


def connect_unix_socket(path: Path) -> socket.socket:
    """Connects to a SOCK_SEQPACKET Unix socket. Raises OSError."""
    folder = os.open(path.parent, os.O_PATH)  # use a short path, as socket paths are limited to 107 bytes
    connection = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    try:
        connection.connect(f"/proc/self/fd/{folder}/{path.name}")
    except OSError:
        connection.close()
        raise
    finally:
        os.close(folder)
    return connection
