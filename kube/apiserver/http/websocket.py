"""WebSocket support, built on aiohttp. The server only imports this module on the first upgrade."""

import re
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from typing import Final

from aiohttp import web

from kube.apiserver.http.messages import HttpRequest, HttpStream, UpgradableConnection
from kube.base.unpatched import asyncio

_HEARTBEAT_SECONDS: Final = 60.0
"""The interval between pings that check whether a watch client is still connected."""
_CONGESTION_THRESHOLD_BYTES: Final = 16 * 1024
"""The writer is congested when more than this many bytes are queued."""
_HANDSHAKE_REQUEST_PREFIX: Final = "GET / HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
_SUBPROTOCOL_PATTERN: Final = re.compile(r"[ -+\--~]{1,1024}")
"""Matches a single subprotocol name: printable ASCII without commas."""


async def accept_websocket(
    connection: UpgradableConnection,
    request: HttpRequest,
    headers: Iterable[tuple[str, str]],
    serve: Callable[[web.WebSocketResponse], Awaitable[None]],
    *,
    protocol: str = "",
    heartbeat: float | None = None,
    refused: Callable[[], None] = lambda: None,
) -> None:
    """Upgrades the connection and runs ``serve`` on the WebSocket. ``protocol`` must be a subprotocol that
    the client offered.

    The request must have passed ``validate_websocket_handshake``. ``refused`` is called if the handshake
    fails, as when the client has disconnected.
    """

    async def handle(upgraded: web.BaseRequest) -> web.StreamResponse:
        protocols = (protocol,) if protocol else ()
        socket: web.WebSocketResponse = web.WebSocketResponse(
            protocols=protocols, heartbeat=heartbeat, compress=False
        )
        socket.headers.extend(headers)
        try:
            await socket.prepare(upgraded)
        except ConnectionError:
            refused()
            return web.Response()  # if re-raised, aiohttp would log a traceback
        except BaseException:
            refused()
            raise
        await serve(socket)
        return socket

    server = web.Server(handle, access_log=None)
    await connection.switch_protocol(server(), _build_handshake_request(request, protocol))


def _build_handshake_request(request: HttpRequest, protocol: str) -> bytes:
    """Builds a minimal copy of the handshake request for aiohttp. aiohttp rejects lines over 8 KB, and an
    exec command in the original URL can be longer.
    """
    key = request.header("Sec-WebSocket-Key").strip()
    offer = f"Sec-WebSocket-Protocol: {protocol}\r\n" if protocol else ""
    return f"{_HANDSHAKE_REQUEST_PREFIX}Sec-WebSocket-Key: {key}\r\n{offer}\r\n".encode()


async def stream_over_websocket(
    connection: UpgradableConnection, request: HttpRequest, response: HttpStream
) -> None:
    """Sends each frame of the stream as a WebSocket text message, and ignores incoming messages, as upstream
    does.

    If the client offers exactly one subprotocol, it is accepted, because browsers require that.
    """
    offered = request.header("Sec-WebSocket-Protocol").strip()
    messages = _WebSocketWriter(connection)

    async def serve(socket: web.WebSocketResponse) -> None:
        sender = connection.tasks.start(messages.send_queued_frames(socket, response), name="websocket")
        connection.open_stream(response.stream, messages, messages.finish)
        try:
            async for _ in socket:
                pass
        finally:
            connection.end_stream()
            sender.cancel()

    await accept_websocket(
        connection,
        request,
        response.headers,
        serve,
        protocol=offered if _SUBPROTOCOL_PATTERN.fullmatch(offered) else "",
        heartbeat=_HEARTBEAT_SECONDS,
        refused=response.stream.on_connection_lost,
    )


class _WebSocketWriter:
    """A StreamWriter that queues frames for a task that sends them over a WebSocket."""

    def __init__(self, connection: UpgradableConnection) -> None:
        self._queue: asyncio.Queue[bytes | None] = asyncio.Queue()
        self._bytes = 0
        self.abort = connection.abort

    def write(self, frame: bytes) -> None:
        self._queue.put_nowait(frame)
        self._bytes += len(frame)

    @property
    def congested(self) -> bool:
        return self._bytes > _CONGESTION_THRESHOLD_BYTES

    def finish(self) -> None:
        self._queue.put_nowait(None)

    async def send_queued_frames(self, socket: web.WebSocketResponse, response: HttpStream) -> None:
        with suppress(ConnectionError):
            while (frame := await self._queue.get()) is not None:
                await socket.send_str(frame.decode())
                self._bytes -= len(frame)
                if self._bytes <= _CONGESTION_THRESHOLD_BYTES < self._bytes + len(frame):
                    response.stream.on_resumed()
            await socket.close()
