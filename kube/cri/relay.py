"""Exposes pod ports on local addresses that only this process can connect to.

This is needed because pods have their own network namespaces, which some client libraries can't dial into.
"""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from socket import socket
from typing import Final, NamedTuple

from kube.base.acceptor import close_servers
from kube.base.concurrency.tasks import TaskOwner
from kube.base.process.descriptors import require_free_descriptor
from kube.base.process.forks import close_in_forks, close_listeners_in_forks
from kube.base.reserve_guard import must_reject
from kube.base.streams import write_and_drain, write_eof
from kube.base.unpatched import asyncio
from kube.cri.interface import RuntimeServiceError
from kube.cri.own_connections import CAN_IDENTIFY_CLIENT, is_connection_from_this_process

IDLE_SECONDS: Final = 10.0
_CHUNK_SIZE: Final = 64 * 1024
_LOOPBACK: Final = "127.0.0.1"

Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]
Dial = Callable[[str, int], Awaitable[Streams]]


class _RelayTarget(NamedTuple):
    pod: str
    ip: str
    port: int


class PodPortRelay:
    """Forwards ports on 127.0.0.1 to pod ports. Only this process may connect, because there is no
    authentication.

    A port stops listening after ``forget_pod``, or if its address is not requested for ``idle_seconds``.
    Established connections stay open.
    """

    def __init__(self, dial: Dial, idle_seconds: float = IDLE_SECONDS) -> None:
        self._dial = dial
        self._idle_seconds = idle_seconds
        self._tasks = TaskOwner("relay", on_error=lambda *_: None)  # on error, the connection just closes
        self._servers: dict[_RelayTarget, asyncio.Server] = {}
        self._timeouts: dict[_RelayTarget, asyncio.TimerHandle] = {}

    async def get_local_address(self, pod_ip: str, port: int, pod: str = "") -> tuple[str, int]:
        """Returns a local address that forwards to a pod's port. Raises RuntimeServiceError if the port is
        closed.

        ``pod`` is the key to pass to ``forget_pod``, and defaults to the pod's IP.
        """
        if not CAN_IDENTIFY_CLIENT:
            raise RuntimeServiceError(
                "on Windows the API server can't reach pods of other machines without opening their ports to all "
                "users; run it on Linux or macOS"
            )
        try:
            _, writer = await self._dial(pod_ip, port)
        except OSError as error:
            raise RuntimeServiceError(f"dial tcp {pod_ip}:{port}: {error.strerror or error}") from None
        await _close_writer(writer)
        target = _RelayTarget(pod or pod_ip, pod_ip, port)
        if target not in self._servers:
            server = await asyncio.start_server(partial(self._accept, target), _LOOPBACK, 0)
            close_listeners_in_forks(server)
            if self._servers.setdefault(target, server) is not server:
                server.close()
        if target in self._timeouts:
            self._timeouts[target].cancel()
        loop = asyncio.get_running_loop()
        self._timeouts[target] = loop.call_later(self._idle_seconds, self._stop_listening, target)
        host, number = self._servers[target].sockets[0].getsockname()
        return host, number

    def forget_pod(self, pod_ip: str) -> None:
        """Closes the listeners of a terminated pod, because another pod may get its IP.

        If you passed ``pod`` to ``get_local_address``, pass that value instead of the IP.
        """
        for target in [each for each in self._servers if each.pod == pod_ip]:
            self._stop_listening(target)

    async def aclose(self) -> None:
        for target in tuple(self._servers):
            self._stop_listening(target)
        await self._tasks.aclose()

    def _stop_listening(self, target: _RelayTarget) -> None:
        self._servers.pop(target).close()
        self._timeouts.pop(target).cancel()

    def _accept(
        self, target: _RelayTarget, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        client, server = writer.get_extra_info("peername"), writer.get_extra_info("sockname")

        async def dial_pod_if_own_client() -> Streams:
            # Run the check in a thread, because it scans all of this process's file descriptors.
            if client is None or not await asyncio.to_thread(is_connection_from_this_process, client, server):
                raise PermissionError("the client is another process")
            return await self._dial(target.ip, target.port)

        start_proxy_task(self._tasks, (reader, writer), dial_pod_if_own_client)


class TCPProxy:
    """A TCP proxy. ``dial`` receives each client's socket and opens the upstream connection."""

    def __init__(self, name: str, dial: Callable[[socket], Awaitable[Streams]]) -> None:
        self._dial = dial
        self._tasks = TaskOwner(name, on_error=lambda *_: None)  # on error, the connection just closes
        self._servers: list[asyncio.Server] = []

    async def start_accepting(self, listening: socket) -> None:
        self._servers.append(await asyncio.start_server(self._accept, sock=listening))

    async def aclose(self) -> None:
        await close_servers(self._servers)
        await self._tasks.aclose()

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        client = writer.get_extra_info("socket")
        start_proxy_task(self._tasks, (reader, writer), lambda: self._dial(client))


def start_proxy_task(tasks: TaskOwner, client: Streams, dial: Callable[[], Awaitable[Streams]]) -> None:
    """Proxies a connection in a new task. The client is closed even if the task is cancelled before it starts."""
    close_in_forks(client[1].transport)
    if tasks.closed or must_reject(client[1].get_extra_info("socket")):
        client[1].close()
    else:
        tasks.start(_proxy_connection(client, dial), name="connection").add_done_callback(
            lambda _: client[1].close()
        )


async def _proxy_connection(client: Streams, dial: Callable[[], Awaitable[Streams]]) -> None:
    """Copies data both ways between a client and the server that ``dial`` connects to, until both reach EOF.
    If dialing fails, the client's connection is closed.
    """
    server: Streams | None = None
    try:
        require_free_descriptor()
        server = await dial()
        await asyncio.gather(_copy_stream(client[0], server[1]), _copy_stream(server[0], client[1]))
    except OSError, RuntimeServiceError:
        pass
    finally:
        writers = [client[1]] if server is None else [client[1], server[1]]
        for writer in writers:
            writer.close()  # close all writers first, as the awaits below may be cancelled
        for writer in writers:
            await _close_writer(writer)


async def _close_writer(writer: asyncio.StreamWriter) -> None:
    writer.close()
    with suppress(OSError):
        await writer.wait_closed()


async def _copy_stream(source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
    while data := await source.read(_CHUNK_SIZE):
        await write_and_drain(target, data)
    with suppress(OSError):
        write_eof(target)
