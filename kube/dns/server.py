"""Receives queries over UDP and TCP."""

import socket
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from typing import Any, Final, Protocol

from kube.base.acceptor import ConnectionAcceptor
from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import get_logger
from kube.base.process.forks import close_in_forks
from kube.base.streams import write_and_drain
from kube.base.unpatched import asyncio

Address = tuple[str, int]
Listen = Callable[[socket.SocketKind], Awaitable[Sequence[socket.socket]]]
"""Opens the TCP or UDP sockets, which the server then owns. Raises OSError."""

IDLE_SECONDS: Final = 10.0
"""The seconds that a TCP connection may stay idle between queries."""

_LOG: Final = get_logger(__name__)


class QueryHandler(Protocol):
    async def __call__(self, wire: bytes, *, by_tcp: bool = False) -> bytes:
        """Returns the response to a message, or b"" if no response should be sent."""


def make_socket_binder(host: str, port: int) -> Listen:
    """Returns a function that opens a UDP or TCP server socket at this address. With port 0, a free port is chosen."""

    async def listen(kind: socket.SocketKind) -> Sequence[socket.socket]:
        nonlocal port
        opened = close_in_forks(socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, kind))
        try:
            opened.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            opened.bind((host, port))
            if kind == socket.SOCK_STREAM:
                opened.listen()
        except OSError:
            opened.close()
            raise
        port = opened.getsockname()[1]
        return (opened,)

    return listen


class DnsServer:
    def __init__(self, respond: QueryHandler) -> None:
        self._respond = respond
        self._acceptor = ConnectionAcceptor(self._create_tcp_protocol)
        self._packets: list[asyncio.DatagramTransport] = []
        self._tasks = TaskOwner(
            "DNS server", on_error=lambda _, error: _LOG.error("a query failed", exc_info=error)
        )

    @property
    def address(self) -> tuple[str, int]:
        return self._acceptor.address

    async def start(self, listen: Listen) -> None:
        """Starts serving on TCP and UDP. Raises OSError."""
        # With port 0, UDP must reuse the port that the OS picks for TCP. TCP goes first, because a port is
        # less often taken for UDP than for TCP.
        for opened in await listen(socket.SOCK_STREAM):
            self._acceptor.serve(opened)
        for opened in await listen(socket.SOCK_DGRAM):
            opened.setblocking(False)
            transport, _ = await asyncio.get_running_loop().create_datagram_endpoint(
                lambda: _UDPServerProtocol(self._respond, self._tasks), sock=opened
            )
            self._packets.append(transport)

    async def aclose(self) -> None:
        for transport in self._packets:
            transport.close()
        await self._acceptor.aclose()
        await self._tasks.aclose()

    def _create_tcp_protocol(self) -> asyncio.Protocol:
        return asyncio.StreamReaderProtocol(asyncio.StreamReader(), self._accept)

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._tasks.start(self._serve_connection(reader, writer), name="connection")

    async def _serve_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Answers the queries on a TCP connection sequentially."""
        try:
            with suppress(OSError, EOFError, TimeoutError):
                while True:
                    async with asyncio.timeout(IDLE_SECONDS):
                        size = int.from_bytes(await reader.readexactly(2), "big")
                        query = await reader.readexactly(size)
                    response = await self._respond(query, by_tcp=True)
                    if not response:
                        return
                    async with asyncio.timeout(IDLE_SECONDS):
                        await write_and_drain(writer, len(response).to_bytes(2, "big") + response)
        finally:
            writer.close()


class _UDPServerProtocol(asyncio.DatagramProtocol):
    def __init__(self, respond: QueryHandler, tasks: TaskOwner) -> None:
        self._respond = respond
        self._tasks = tasks

    def connection_made(self, transport: Any) -> None:
        self._transport: asyncio.DatagramTransport = transport

    def datagram_received(self, data: bytes, client: Any) -> None:
        if not self._tasks.closed:
            self._tasks.start(self._handle_query(data, client), name="query")

    async def _handle_query(self, query: bytes, client: Any) -> None:
        response = await self._respond(query)
        if response:
            self._transport.sendto(response, client)
