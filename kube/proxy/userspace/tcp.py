"""Forwards TCP connections."""

import asyncio
import os
import socket
import struct
import sys
from collections.abc import Callable, Coroutine, Iterable
from contextlib import suppress
from functools import partial
from typing import Any, Final, cast

from kube.base.concurrency.tasks import TaskOwner
from kube.proxy.endpoints import Address
from kube.proxy.network import SocketFactory

CONNECT_SECONDS: Final = 2.0
BACKLOG: Final = 1024
_DRAIN_SECONDS: Final = 1.0
_NO_LINGER: Final = struct.pack("HH" if os.name == "nt" else "ii", 1, 0)

EndpointChooser = Callable[[str], Iterable[Address]]
"""Returns the endpoints to try for a client, or nothing if the client is rejected."""


class _Side(asyncio.Protocol):
    """One of the two sockets of a forwarded connection. It writes to its peer directly, because streams would
    need a task switch for each chunk.
    """

    transport: asyncio.Transport

    def __init__(self, on_connected: Callable[["_Side"], None]) -> None:
        self.peer: _Side | None = None
        self.closed = asyncio.Event()
        self.is_backlogged = False
        self.resumptions = 0
        self._on_connected = on_connected
        self._early_data: list[bytes] = []
        self._is_at_eof = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast("asyncio.Transport", transport)
        self._on_connected(self)

    def pair_with(self, peer: "_Side") -> None:
        """Starts forwarding, beginning with what this side has received so far."""
        self.peer = peer
        peer.peer = self
        if self.transport.is_closing():
            peer.reset()
            return
        if self._early_data:
            self.transport.resume_reading()
        while self._early_data:
            self.data_received(self._early_data.pop(0))
        if self._is_at_eof:
            self.eof_received()

    def data_received(self, data: bytes) -> None:
        if self.peer is None:
            self._early_data.append(data)
            self.transport.pause_reading()
        elif not self.peer.transport.is_closing():
            self.peer.transport.write(data)

    def eof_received(self) -> bool:
        self._is_at_eof = True
        if self.peer is None or self.peer.transport.is_closing():
            return True
        if self.peer._is_at_eof:  # noqa: SLF001  # the same class
            return False
        try:
            self.peer.transport.write_eof()
        except OSError:
            self.reset()
        return True

    def pause_writing(self) -> None:
        self.is_backlogged = True
        if self.peer is not None and not self.peer.transport.is_closing():
            self.peer.transport.pause_reading()

    def resume_writing(self) -> None:
        self.is_backlogged = False
        self.resumptions += 1
        if self.peer is not None and not self.peer.transport.is_closing():
            self.peer.transport.resume_reading()

    def connection_lost(self, exc: Exception | None) -> None:
        self.closed.set()
        if self.peer is not None and exc is None:
            self.peer.transport.close()
        elif self.peer is not None:
            self.peer.reset()

    def reset(self) -> None:
        if not self.closed.is_set():
            # Without this option, the other end would see an ordinary EOF.
            if not self.transport.is_closing():
                with suppress(OSError):
                    self.transport.get_extra_info("socket").setsockopt(
                        socket.SOL_SOCKET, socket.SO_LINGER, _NO_LINGER
                    )
            self.transport.abort()
            if sys.platform == "win32" and isinstance(asyncio.get_running_loop(), asyncio.ProactorEventLoop):
                # This loop shuts down a socket that is still open, which sends an EOF ahead of the reset.
                self.transport.get_extra_info("socket")._sock.close()  # noqa: SLF001  # the wrapper has no close


class ForwardedConnection:
    """A client's connection to the proxy, and the proxy's connection to an endpoint."""

    def __init__(self, client: _Side, client_ip: str) -> None:
        self.client_ip = client_ip
        self._client = client
        self._drain_timer: asyncio.TimerHandle | None = None

    async def forward_to(self, network: SocketFactory, endpoint: Address) -> bool:
        """Forwards data until the connection ends. Returns False if the endpoint can't be reached."""
        try:
            server = await self._connect(network, endpoint)
        except OSError:
            return False
        await self._client.closed.wait()
        await server.closed.wait()
        return True

    async def _connect(self, network: SocketFactory, endpoint: Address) -> _Side:
        loop = asyncio.get_running_loop()
        opened = await network.open_socket(
            socket.AF_INET6 if ":" in endpoint[0] else socket.AF_INET, socket.SOCK_STREAM
        )
        try:
            opened.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            async with asyncio.timeout(CONNECT_SECONDS):
                await loop.sock_connect(opened, endpoint)
        except BaseException:
            opened.close()
            raise
        try:
            _, server = await loop.create_connection(partial(_Side, self._client.pair_with), sock=opened)
        finally:
            # uvloop owns the descriptor now, but leaves it in the socket object if the connection ends early.
            if type(loop).__module__.startswith("uvloop"):
                opened.detach()
        return server

    def reset(self) -> None:
        """Resets the sockets that are still open."""
        if self._drain_timer is not None:
            self._drain_timer.cancel()
        self._client.reset()
        if self._client.peer is not None:
            self._client.peer.reset()

    def drain_and_close(self, resumptions: int = -1) -> None:
        """Closes the connection to an endpoint that has exited, once a slow client has caught up with it."""
        client = self._client
        if client.is_backlogged or client.resumptions != resumptions:
            loop = asyncio.get_running_loop()
            self._drain_timer = loop.call_later(_DRAIN_SECONDS, self.drain_and_close, client.resumptions)
        else:
            client.transport.close()


class TcpAcceptor:
    """Passes each connection to ``forward``, and resets it if it is still open afterwards. ``close`` closes
    only the listener.
    """

    def __init__(
        self, forward: Callable[[ForwardedConnection], Coroutine[Any, Any, None]], tasks: TaskOwner
    ) -> None:
        self._forward = forward
        self._tasks = tasks
        self._server: asyncio.Server | None = None

    @property
    def owns_socket(self) -> bool:
        return self._server is not None

    async def listen(self, listening: socket.socket, address: Address) -> None:
        """Binds the socket and starts accepting connections. Raises OSError."""
        listening.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listening.bind(address)
        await self.start_accepting(listening)

    async def start_accepting(self, listening: socket.socket) -> None:
        self._server = await asyncio.get_running_loop().create_server(
            partial(_Side, self._accept), sock=listening, backlog=BACKLOG, start_serving=False
        )
        await self._server.start_serving()

    def close(self) -> None:
        if self._server is None:
            return
        # Windows' default loop leaks a connection if the server closes between its arrival and its callback.
        loop = self._server.get_loop()
        accepts = getattr(loop, "_accept_futures", {})
        for each in self._server.sockets if accepts else ():
            if (accept := accepts.get(each.fileno())) is not None and accept.done():
                loop.call_soon(self.close)
                return
        self._server.close()

    def _accept(self, client: _Side) -> None:
        # There is no address if the client has reset the connection already, as port scanners do.
        address = client.transport.get_extra_info("peername")
        if self._tasks.closed or address is None:
            client.reset()
            return
        with suppress(OSError):
            client.transport.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection = ForwardedConnection(client, address[0])
        task = self._tasks.start(self._forward(connection), name="connection")
        task.add_done_callback(lambda _: connection.reset())


class TcpListener(TcpAcceptor):
    """Forwards each connection to the first endpoint that accepts it."""

    def __init__(self, network: SocketFactory, choose: EndpointChooser, tasks: TaskOwner) -> None:
        async def forward(connection: ForwardedConnection) -> None:
            for endpoint in choose(connection.client_ip):
                if await connection.forward_to(network, endpoint):
                    return

        super().__init__(forward, tasks)
