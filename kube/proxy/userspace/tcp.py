"""Forwards TCP connections."""

import errno
import os
import socket
import struct
import sys
from collections.abc import Callable, Coroutine, Iterable
from contextlib import suppress
from functools import partial
from math import inf
from typing import Any, Final, cast

from kube.base.concurrency.tasks import TaskOwner
from kube.base.process.forks import close_in_forks
from kube.base.reserve_guard import must_reject
from kube.base.unpatched import asyncio
from kube.proxy.endpoints import Address
from kube.proxy.network import SocketFactory
from kube.proxy.userspace.delay_line import MAX_HELD_BYTES, RETRY_SECONDS, DelayLine, GetDelay

CONNECT_SECONDS: Final = 2.0
BACKLOG: Final = 1024
_DRAIN_SECONDS: Final = 1.0
_SYN_TIMEOUT_SECONDS: Final = 127.0
"""How long Linux tries to connect."""
_NO_LINGER: Final = struct.pack("HH" if os.name == "nt" else "ii", 1, 0)

EndpointChooser = Callable[[str], Iterable[Address]]
"""Returns the endpoints to try for a client, or nothing if the client is rejected."""


class _Side(asyncio.Protocol):
    """One of the two sockets of a forwarded connection. It writes to its peer directly, because streams would
    need a task switch for each chunk.
    """

    transport: asyncio.Transport

    def __init__(self, on_connected: Callable[[_Side], None]) -> None:
        self.peer: _Side | None = None
        self.closed = asyncio.Event()
        self.is_backlogged = False
        self.resumptions = 0
        self.is_at_eof = False
        self.has_forwarded_eof = False
        self.delay_line: DelayLine | None = None
        """If set, everything that this side receives passes through it."""
        self.max_early_bytes = 0
        self._on_connected = on_connected
        self._early_data = bytearray()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast("asyncio.Transport", close_in_forks(transport))
        self._on_connected(self)

    def pair_with(self, peer: _Side) -> None:
        """Starts forwarding, beginning with what this side has received so far."""
        self.peer = peer
        peer.peer = self
        if self.transport.is_closing():
            peer.reset()
            return
        if self._early_data:
            self.resume_reading()
            self.data_received(bytes(self._early_data))
            self._early_data.clear()
        if self.is_at_eof:
            self.eof_received()

    def data_received(self, data: bytes) -> None:
        if self.peer is None:
            self._early_data += data
            if len(self._early_data) > self.max_early_bytes:
                self.transport.pause_reading()
        elif self.delay_line is not None:
            self.delay_line.send(partial(self.peer.write, data), len(data))
            if self.delay_line.is_full:
                self.transport.pause_reading()
        elif not self.peer.transport.is_closing():
            self.peer.transport.write(data)

    def write(self, data: bytes) -> None:
        if not self.transport.is_closing():
            self.transport.write(data)

    def pass_on(self, deliver: Callable[[], None]) -> None:
        """Calls ``deliver`` when a packet that this side receives now would reach its peer."""
        if self.delay_line is None:
            deliver()
        else:
            self.delay_line.send(deliver)

    def eof_received(self) -> bool:
        self.is_at_eof = True
        if self.peer is not None:
            self.pass_on(self._forward_eof)
        return True

    def _forward_eof(self) -> None:
        assert self.peer is not None
        self.has_forwarded_eof = True
        if self.peer.transport.is_closing():
            return
        if self.peer.has_forwarded_eof:
            self.transport.close()
            self.peer.transport.close()
            return
        try:
            self.peer.transport.write_eof()
        except OSError:
            self.reset()

    def resume_reading(self) -> None:
        """Does nothing while there is no room for more data."""
        if self.is_at_eof:
            return
        if self.peer is not None and self.peer.is_backlogged:
            return
        if self.delay_line is None or not self.delay_line.is_full:
            self.transport.resume_reading()

    def pause_writing(self) -> None:
        self.is_backlogged = True
        assert self.peer is not None, "only the peer writes"
        self.peer.transport.pause_reading()

    def resume_writing(self) -> None:
        self.is_backlogged = False
        self.resumptions += 1
        assert self.peer is not None
        self.peer.resume_reading()

    def connection_lost(self, exc: Exception | None) -> None:
        self.closed.set()
        if self.peer is not None:
            self.pass_on(self.peer.transport.close if exc is None else self.peer.reset)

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
        self._get_delay: GetDelay | None = None

    def delay_by(self, get_delay: GetDelay) -> None:
        """Delays both directions from now on. Only the first call has an effect."""
        if self._get_delay is None:
            self._get_delay = get_delay
            if self._client.peer is not None:
                self._add_delay_lines(self._client.peer, get_delay)

    def _add_delay_lines(self, server: _Side, get_delay: GetDelay) -> None:
        for side in (self._client, server):
            side.delay_line = DelayLine(get_delay, side.resume_reading)

    def _pair_with(self, server: _Side) -> None:
        if self._get_delay is not None:
            self._add_delay_lines(server, self._get_delay)
        self._client.pair_with(server)

    async def wait_for_handshake(self) -> bool:
        """Waits as long as connecting would take with the delay. Returns False if it would have failed.

        The kernel has accepted the connection already. If the client gives up during a partition, its request
        must still never arrive.
        """
        assert self._get_delay is not None
        client = self._client
        client.max_early_bytes = MAX_HELD_BYTES  # an EOF is seen only after the data before it
        client.resume_reading()
        for _ in range(round(_SYN_TIMEOUT_SECONDS / RETRY_SECONDS)):
            if (delay := self._get_delay()) < inf:
                await asyncio.sleep(2 * delay)
                return True
            await asyncio.sleep(RETRY_SECONDS)
            if client.is_at_eof or client.closed.is_set():
                break
        return False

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
        if must_reject(opened):
            opened.close()
            raise OSError(errno.EMFILE, os.strerror(errno.EMFILE))
        try:
            opened.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            async with asyncio.timeout(CONNECT_SECONDS):
                await loop.sock_connect(opened, endpoint)
        except BaseException:
            opened.close()
            raise
        server = _Side(self._pair_with)
        try:
            await loop.create_connection(lambda: server, sock=opened)
        except asyncio.CancelledError:
            # uvloop has closed the transport, but neither tells its protocol nor reports it in `is_closing`.
            server.closed.set()
            self.abort()
            raise
        finally:
            # uvloop owns the descriptor now, but leaves it in the socket object if the connection ends early.
            if type(loop).__module__.startswith("uvloop"):
                opened.detach()
        return server

    def reset(self) -> None:
        """Resets the connection to an endpoint that was killed. The client learns of it after the delay."""
        server = self._client.peer
        if server is None:
            self._client.reset()
        else:
            server.pass_on(self._client.reset)
            server.reset()

    def abort(self) -> None:
        """Resets the sockets that are still open, and discards delayed data."""
        if self._drain_timer is not None:
            self._drain_timer.cancel()
        for side in (self._client, self._client.peer):
            if side is not None:
                if side.delay_line is not None:
                    side.delay_line.close()
                    side.delay_line = None
                side.reset()

    def drain_and_close(self, resumptions: int = -1) -> None:
        """Closes the connection to an endpoint that has exited, once a slow client has caught up with it."""
        client = self._client
        server = client.peer or client
        if server.delay_line is not None and server.delay_line.held_bytes:
            resumptions = -1  # more data may wait in the socket
        if client.is_backlogged or client.resumptions != resumptions:
            loop = asyncio.get_running_loop()
            self._drain_timer = loop.call_later(_DRAIN_SECONDS, self.drain_and_close, client.resumptions)
        else:
            server.pass_on(client.transport.close)


class TcpAcceptor:
    """Passes each connection to ``forward``, and resets it if it is still open afterwards. ``close`` closes
    only the listener. A port of the host should have a ``GuardedListener``.
    """

    def __init__(
        self, forward: Callable[[ForwardedConnection], Coroutine[Any, Any, None]], tasks: TaskOwner
    ) -> None:
        self._forward = forward
        self._tasks = tasks
        self._server: asyncio.Server | None = None
        self._socket: socket.socket

    @property
    def owns_socket(self) -> bool:
        return self._server is not None

    async def listen(self, listening: socket.socket, address: Address) -> None:
        """Binds the socket and starts accepting connections. Raises OSError."""
        listening.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listening.bind(address)
        await self.start_accepting(listening)

    async def start_accepting(self, listening: socket.socket) -> None:
        self._socket = listening
        self._server = await asyncio.get_running_loop().create_server(
            partial(_Side, self._accept), sock=listening, backlog=BACKLOG, start_serving=False
        )
        await self._server.start_serving()

    def close(self) -> None:
        if self._server is None:
            return
        loop = self._server.get_loop()
        if isinstance(loop, asyncio.SelectorEventLoop):
            # Closing the server would abandon a connection that it has just accepted, whose client would hang.
            if self._socket.fileno() != -1:
                loop.remove_reader(self._socket)
                self._socket.close()
            return
        # Windows' default loop leaks a connection if the server closes between its arrival and its callback.
        accepts = getattr(loop, "_accept_futures", {})
        if accepts:
            for each in self._server.sockets:
                if (accept := accepts.get(each.fileno())) is not None and accept.done():
                    loop.call_soon(self.close)
                    return
        self._server.close()

    def _accept(self, client: _Side) -> None:
        # There is no address if the client has reset the connection already, as port scanners do.
        address = client.transport.get_extra_info("peername")
        if self._tasks.closed or address is None or must_reject(client.transport.get_extra_info("socket")):
            client.reset()
            return
        with suppress(OSError):
            client.transport.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection = ForwardedConnection(client, address[0])
        task = self._tasks.start(self._forward(connection), name="connection")
        task.add_done_callback(lambda _: connection.abort())


class TcpListener(TcpAcceptor):
    """Forwards each connection to the first endpoint that accepts it."""

    def __init__(self, network: SocketFactory, choose: EndpointChooser, tasks: TaskOwner) -> None:
        async def forward(connection: ForwardedConnection) -> None:
            for endpoint in choose(connection.client_ip):
                if await connection.forward_to(network, endpoint):
                    return

        super().__init__(forward, tasks)
