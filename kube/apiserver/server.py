"""Starts and stops the HTTP server."""

import errno
import socket
import ssl
from contextlib import suppress
from typing import Final

from kube.apimachinery.netip import join_host_port
from kube.apiserver.http.connection import Connection, SharedHttpServerState
from kube.apiserver.http.messages import Handler
from kube.base.acceptor import ConnectionAcceptor
from kube.base.clock import SystemClock
from kube.base.concurrency.tasks import TaskOwner, wait_for_task
from kube.base.errors import ListenError
from kube.base.unpatched import asyncio

_HANDSHAKE_SECONDS: Final = 10.0
_TLS_SHUTDOWN_SECONDS: Final = 0.5
"""How long a closing TLS connection waits for the client's close_notify."""
_BACKLOG: Final = 1024


__all__ = ("ListenError", "Server")


class Server:
    """Serves one handler on one address. Can be started and stopped once."""

    def __init__(
        self, handler: Handler, *, host: str = "127.0.0.1", port: int = 0, tls: ssl.SSLContext | None
    ) -> None:
        """Port 0 picks a free port. Without `tls`, the server uses plain HTTP."""
        self.handler = handler
        self._host = host
        self._wanted_port = port
        self._tls = tls
        self._tasks = TaskOwner("http server")
        self._acceptor: ConnectionAcceptor | None = None
        self._shared = SharedHttpServerState(handler, SystemClock(), self._tasks)

    @property
    def port(self) -> int:
        """The port that the server listens on, or 0 if it is not running."""
        return 0 if self._acceptor is None else self._acceptor.address[1]

    @property
    def url(self) -> str:
        return f"{'http' if self._tls is None else 'https'}://{join_host_port(self._host, self.port)}"

    def sockets(self) -> list[socket.socket]:
        """Returns the listening sockets and the sockets of all open connections."""
        listeners = () if self._acceptor is None else self._acceptor.listening_sockets
        return [*listeners, *filter(None, (each.socket for each in tuple(self._shared.connections)))]

    async def start(self, listening: socket.socket | None = None) -> None:
        """Starts the server. If a ``listening`` socket is given, it is used instead of binding an address.
        Raises ListenError.
        """
        loop = asyncio.get_running_loop()
        self._acceptor = ConnectionAcceptor(
            lambda: Connection(self._shared, loop),
            self._tls,
            handshake_timeout=_HANDSHAKE_SECONDS,
            shutdown_timeout=_TLS_SHUTDOWN_SECONDS,
        )
        if listening is not None:
            self._acceptor.serve(listening)
            return
        try:
            await self._acceptor.listen(self._host, self._wanted_port, backlog=_BACKLOG)
        except OSError as error:
            busy = error.errno == errno.EADDRINUSE
            why = "the port is in use" if busy else error.strerror or str(error)
            raise ListenError(self._host, self._wanted_port, why) from error

    def serve(self, listening: socket.socket) -> None:
        """Accepts connections on an additional socket, which is closed when the server stops."""
        if self._acceptor is not None:
            self._acceptor.serve(listening)

    async def stop(self, grace: float = 1.0) -> None:
        """Stops accepting connections, closes streaming responses, and waits up to `grace` seconds for
        in-flight requests.

        All connections are closed when this returns.
        """
        acceptor, self._acceptor = self._acceptor, None
        if acceptor is None:
            return
        self._shared.stopping = True
        await acceptor.aclose()
        connections = tuple(self._shared.connections)
        for connection in connections:
            connection.close_gracefully()
        with suppress(TimeoutError):
            async with asyncio.timeout(grace):
                for connection in connections:
                    await wait_for_task(connection.worker)
        for connection in connections:
            connection.abort()
        await self._tasks.aclose()
        for connection in connections:
            await connection.ended.wait()
