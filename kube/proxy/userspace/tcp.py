"""Forwards TCP connections."""

import asyncio
import socket
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Final

from kube.base.concurrency.tasks import TaskOwner
from kube.base.streams import write_and_drain, write_eof
from kube.proxy.endpoints import Address
from kube.proxy.network import SocketFactory

CONNECT_SECONDS: Final = 2.0
_CHUNK_SIZE: Final = 1 << 16

EndpointChooser = Callable[[str], Iterable[Address]]
"""Returns the endpoints to try for a client, or nothing if the client is rejected."""


class TcpListener:
    """Accepts and forwards TCP connections. ``close`` closes only the listener; connections stay open until
    one side closes them.
    """

    def __init__(self, network: SocketFactory, choose: EndpointChooser, tasks: TaskOwner) -> None:
        self._network = network
        self._choose = choose
        self._tasks = tasks
        self._server: asyncio.Server | None = None

    async def listen(self, listening: socket.socket, address: Address) -> None:
        """Binds the socket and starts accepting connections. Raises OSError."""
        listening.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listening.bind(address)
        self._server = await asyncio.start_server(self._accept, sock=listening)

    def close(self) -> None:
        if self._server is not None:
            self._server.close()

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if self._tasks.closed:
            writer.close()
        else:  # start a task, and close the socket when it ends or is cancelled
            task = self._tasks.start(self._handle_connection(reader, writer), name="connection")
            task.add_done_callback(lambda _: writer.close())

    async def _handle_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        client = writer.get_extra_info("peername")
        if client is None:  # the client already reset the connection, as health checks and port scanners do
            return
        for endpoint in self._choose(client[0]):
            try:
                streams = await self._connect(endpoint)
            except (OSError, TimeoutError):
                continue
            await self._relay_streams((reader, writer), streams)
            return
        writer.transport.abort()  # the client sees a reset, as if nothing were listening

    async def _connect(self, endpoint: Address) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        family = socket.AF_INET6 if ":" in endpoint[0] else socket.AF_INET
        made = await self._network.open_socket(family, socket.SOCK_STREAM)
        try:
            async with asyncio.timeout(CONNECT_SECONDS):
                await asyncio.get_running_loop().sock_connect(made, endpoint)
            return await asyncio.open_connection(sock=made)
        except BaseException:
            made.close()
            raise

    async def _relay_streams(
        self,
        client: tuple[asyncio.StreamReader, asyncio.StreamWriter],
        endpoint: tuple[asyncio.StreamReader, asyncio.StreamWriter],
    ) -> None:
        back = self._tasks.start(_copy_stream(endpoint[0], client[1]), name="answers")
        try:
            await _copy_stream(client[0], endpoint[1])
            await back
        finally:
            back.cancel()
            for _, writer in (client, endpoint):
                writer.close()


async def _copy_stream(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Copies data until EOF, and forwards the EOF. On an error, aborts the writer's connection."""
    try:
        while data := await reader.read(_CHUNK_SIZE):
            await write_and_drain(writer, data)
        write_eof(writer)
    except OSError:
        with suppress(OSError):
            writer.transport.abort()
