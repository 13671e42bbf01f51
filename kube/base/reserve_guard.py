"""Keeps the clients of asyncio's servers out of the reserve of file descriptors."""

import socket
from math import inf
from typing import Any, Final
from weakref import WeakKeyDictionary

from kube.base.logging import USER, get_logger
from kube.base.process import descriptors
from kube.base.process.forks import close_in_forks
from kube.base.unpatched import asyncio

_WARNING_INTERVAL_SECONDS: Final = 10.0
_LAST_WARNINGS: Final[WeakKeyDictionary[asyncio.AbstractEventLoop, float]] = WeakKeyDictionary()


def must_reject(connection: socket.socket | None) -> bool:
    """Returns whether a new connection has a reserved descriptor, and then warns unless it has just done so."""
    if connection is None or not descriptors.is_reserved(connection.fileno()):
        return False
    loop = asyncio.get_running_loop()
    if loop.time() - _LAST_WARNINGS.get(loop, -inf) >= _WARNING_INTERVAL_SECONDS:
        _LAST_WARNINGS[loop] = loop.time()
        get_logger(USER).warning(f"rejecting connections because of {descriptors.describe_shortage()}")
    return True


class GuardedListener(socket.socket):
    """Takes over a listening socket. Without it, asyncio accepts a whole backlog before a protocol can object.

    uvloop does not call ``accept``, so the protocol must call ``must_reject`` too.
    """

    def __init__(self, listening: socket.socket) -> None:
        super().__init__(listening.family, listening.type, listening.proto, listening.detach())
        self.setblocking(False)
        close_in_forks(self)

    def accept(self) -> tuple[socket.socket, Any]:
        connection, client = super().accept()
        if must_reject(connection):
            connection.close()
            raise ConnectionAbortedError
        return close_in_forks(connection), client
