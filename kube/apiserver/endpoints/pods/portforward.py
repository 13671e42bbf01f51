"""Serves ``portforward`` to clients. Each forwarded connection uses a data channel and an error channel.

Source of the semantics: k8s.io/cri-streaming/pkg/streaming/portforward. SPDY clients open a channel pair for
each new connection. A ``v4.channel.k8s.io`` WebSocket has one pair for each port in the query.
"""

from collections.abc import Coroutine, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final

lazy from aiohttp import web

from kube.apiserver.endpoints.pods.kubelets import Connect
from kube.apiserver.http.messages import HttpRequest, HttpUpgrade, UpgradableConnection
from kube.apiserver.http.upgrade import WebSocketPipe, background_receive_loop, upgrade_and_serve
from kube.base.concurrency.tasks import wait_for_task
from kube.base.streams import write_and_drain, write_eof
from kube.base.unpatched import asyncio
from kube.base.wire.channels import Channel, SpdyChannels, SpdyTransport, WebSocketChannels

SPDY_TUNNEL_PROTOCOL: Final = "SPDY/3.1+portforward.k8s.io"
"""The subprotocol that tunnels SPDY inside a WebSocket."""
WEBSOCKET_PROTOCOLS: Final = (SPDY_TUNNEL_PROTOCOL, "v4.channel.k8s.io", "v4.base64.channel.k8s.io")
SPDY_PROTOCOLS: Final = ("portforward.k8s.io",)
_READ_CHUNK_BYTES: Final = 32 * 1024


class PortForwardSession:
    """One client's port-forward session. ``pod`` is the pod's name for error messages. The ``ports`` argument
    applies only to plain WebSocket clients, because SPDY clients send a port with each stream.
    """

    def __init__(self, connect: Connect, pod: str, ports: Sequence[int], protocol: str) -> None:
        self._connect = connect
        self._pod = pod
        self._ports = ports
        self._protocol = protocol

    async def upgrade(
        self, connection: UpgradableConnection, request: HttpRequest, response: HttpUpgrade
    ) -> None:
        async def serve_over_websocket(socket: web.WebSocketResponse) -> None:
            if self._protocol == SPDY_TUNNEL_PROTOCOL:
                await self._serve_spdy(connection, WebSocketPipe(socket))
            else:
                await self._serve_websocket(connection, socket)
            await socket.close()

        await upgrade_and_serve(
            connection,
            request,
            response,
            self._protocol,
            over_spdy=partial(self._serve_spdy, connection),
            over_websocket=serve_over_websocket,
        )

    async def _serve_spdy(self, connection: UpgradableConnection, pipe: SpdyTransport) -> None:
        halves: dict[str, Channel] = {}
        """Maps a request ID to its first channel (data or error), until the client opens the second."""
        work = _PortForwardTaskGroup(connection)

        async def forward_and_remove_channels(data: Channel, error: Channel, port: int) -> None:
            await self._forward_connection(work, data, error, port)
            channels.remove_channel(data)
            channels.remove_channel(error)

        def on_channel_opened(channel: Channel) -> bool:
            headers = channel.headers
            kind, port = headers.get("streamtype"), headers.get("port", "")
            if kind not in ("data", "error") or not port.isdecimal() or not 0 < int(port) < 65536:
                return False
            # Old clients send no request ID. They open the error channel just before the data channel, so use
            # the error channel's number as the key.
            key = headers.get("requestid") or str(channel.number - 2 * (kind == "data"))
            other = halves.pop(key, None)
            if other is None:
                halves[key] = channel
            else:
                data, error = (channel, other) if kind == "data" else (other, channel)
                work.start(forward_and_remove_channels(data, error, int(port)))
            return True

        channels = SpdyChannels(pipe, on_channel_opened)
        try:
            with suppress(ConnectionError):
                await channels.run()
        finally:
            work.cancel()

    async def _serve_websocket(self, connection: UpgradableConnection, socket: web.WebSocketResponse) -> None:
        channels = WebSocketChannels(socket, self._protocol, range(2 * len(self._ports)))
        work = _PortForwardTaskGroup(connection)
        try:
            with suppress(ConnectionError), background_receive_loop(connection, channels.run()):
                for index, port in enumerate(self._ports):
                    data, error = channels.channels[2 * index], channels.channels[2 * index + 1]
                    await data.write(port.to_bytes(2, "little"))
                    await error.write(port.to_bytes(2, "little"))
                    work.start(self._forward_connection(work, data, error, port))
                await work.wait()
        finally:
            work.cancel()

    async def _forward_connection(
        self, work: _PortForwardTaskGroup, data: Channel, error: Channel, port: int
    ) -> None:
        """Copies data in both directions until the pod closes the connection or the client disconnects."""
        with suppress(ConnectionError):
            try:
                reader, writer = await self._connect(port)
            except Exception as why:  # noqa: BLE001  # reported to the client
                await error.write(f"error forwarding port {port} to pod {self._pod}: {why}".encode())
            else:
                work.start(_copy_to_pod(data, writer))
                try:
                    while piece := await reader.read(_READ_CHUNK_BYTES):
                        await data.write(piece)
                finally:
                    data.feed_eof()
                    writer.close()
            await data.close()
            await error.close()


async def _copy_to_pod(data: Channel, writer: asyncio.StreamWriter) -> None:
    """Copies data from the client to the pod. The client may half-close its side first."""
    with suppress(OSError):  # the pod closed the connection
        while piece := await data.read():
            await write_and_drain(writer, piece)
        write_eof(writer)


class _PortForwardTaskGroup:
    """The tasks that serve one client's forwarded connections. They are cancelled when the client disconnects."""

    def __init__(self, connection: UpgradableConnection) -> None:
        self._owner = connection.tasks
        self._tasks: dict[asyncio.Task[None], None] = {}

    def start(self, work: Coroutine[Any, Any, None]) -> None:
        task = self._owner.start(work, name="port-forward")
        self._tasks[task] = None
        task.add_done_callback(lambda task: self._tasks.pop(task, None))

    async def wait(self) -> None:
        while self._tasks:
            await wait_for_task(next(iter(self._tasks)))

    def cancel(self) -> None:
        for task in tuple(self._tasks):
            task.cancel()
