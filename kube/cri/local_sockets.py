"""Sockets between this process and its child processes."""

import os
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from kube.base.process.forks import close_in_forks
from kube.base.streams import open_connection
from kube.base.unpatched import asyncio


@asynccontextmanager
async def open_reply_pipe() -> AsyncIterator[tuple[asyncio.StreamReader, int]]:
    """Creates a pipe through which a daemon, such as conmon, replies to this process. Yields the reader, and
    the file descriptor to pass to the daemon.

    The caller must close that descriptor after starting the daemon, or the reader never sees EOF.
    """
    # Use a socket pair instead of a pipe. uvloop closes a pipe's file descriptor twice, and the second close
    # could hit an unrelated file that another thread has just opened.
    own, other = socket.socketpair()
    with other:  # closes it if the task is cancelled before it is detached
        reader, writer = await open_connection(sock=own)
        descriptor = other.detach()
    try:
        yield reader, descriptor
    finally:
        writer.close()


def connect_unix_socket(path: Path) -> socket.socket:
    """Connects to a SOCK_SEQPACKET Unix socket. Raises OSError."""
    # connect via /proc/self/fd, as socket paths are limited to 107 bytes
    folder = os.open(path.parent, os.O_PATH)
    connection = close_in_forks(socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET))
    try:
        connection.connect(f"/proc/self/fd/{folder}/{path.name}")
    except OSError:
        connection.close()
        raise
    finally:
        os.close(folder)
    return connection
