"""Upgrades connections to WebSocket or SPDY. SPDY may also be tunneled inside a WebSocket."""

import re
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextlib import contextmanager, suppress
from typing import Any, Final

lazy from aiohttp import web

from kube.apimachinery.errors import bad_request
from kube.apiserver.http.messages import HttpRequest, HttpUpgrade, UpgradableConnection
from kube.base.streams import write_and_drain
from kube.base.unpatched import asyncio
from kube.base.wire.channels import SpdyTransport, TcpPipe
lazy from kube.apiserver.http.websocket import accept_websocket

_VERSIONS: Final = ("13", "8", "7")
_WEBSOCKET_KEY_PATTERN: Final = re.compile(r"[A-Za-z0-9+/]{22}==")


def validate_websocket_handshake(request: HttpRequest) -> None:
    """Raises ApiError 400 unless the request can open a WebSocket (RFC 6455 §4.2.1)."""
    if request.header("Sec-WebSocket-Version").strip() not in _VERSIONS:
        raise bad_request("missing or bad WebSocket Version: Sec-WebSocket-Version must be 13")
    if not _WEBSOCKET_KEY_PATTERN.fullmatch(request.header("Sec-WebSocket-Key").strip()):
        raise bad_request("missing or bad WebSocket key: Sec-WebSocket-Key must be 16 bytes in base64")


class WebSocketPipe:
    def __init__(self, socket: web.WebSocketResponse) -> None:
        self._socket = socket

    async def read(self) -> bytes:
        async for message in self._socket:
            if isinstance(message.data, bytes) and message.data:
                return message.data
        return b""

    async def write(self, data: bytes) -> None:
        await self._socket.send_bytes(data)


@contextmanager
def background_receive_loop(
    connection: UpgradableConnection, work: Coroutine[Any, Any, None]
) -> Iterator[None]:
    """Runs the receive loop `work` in the background during the block. The connection is closed when `work`
    finishes.
    """

    async def run() -> None:
        with suppress(ConnectionError):
            await work
        connection.close()

    task = connection.tasks.start(run(), name="receive")
    task.add_done_callback(lambda _: work.close())  # avoids a "never awaited" warning after an early cancel
    try:
        yield
    finally:
        task.cancel()


async def upgrade_and_serve(
    connection: UpgradableConnection,
    request: HttpRequest,
    response: HttpUpgrade,
    protocol: str,
    *,
    over_spdy: Callable[[SpdyTransport], Awaitable[None]],
    over_websocket: Callable[[web.WebSocketResponse], Awaitable[None]],
) -> None:
    """Upgrades to WebSocket or SPDY, whichever the client requested, and serves the client over it."""
    if request.upgrade == "websocket":

        async def serve(socket: web.WebSocketResponse) -> None:
            with connection.cancel_on_disconnect():
                await over_websocket(socket)

        await accept_websocket(connection, request, response.headers, serve, protocol=protocol)
        return
    headers = [("X-Stream-Protocol-Version", protocol), *response.headers]
    fields = "".join(f"{name}: {value}\r\n" for name, value in headers)
    head = f"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: SPDY/3.1\r\n{fields}\r\n"
    await upgrade_to_raw_stream(connection, head.encode(), over_spdy)


async def upgrade_to_raw_stream(
    connection: UpgradableConnection, head: bytes, serve: Callable[[SpdyTransport], Awaitable[None]]
) -> None:
    """Writes the response headers, then runs ``serve`` on the raw connection. Returns when the connection is closed."""

    async def run(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            with connection.cancel_on_disconnect(), suppress(ConnectionError):
                await write_and_drain(writer, head)
                await serve(TcpPipe(reader, writer))
        finally:
            writer.close()

    def on_connected(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        connection.tasks.start(run(reader, writer), name="SPDY")

    await connection.switch_protocol(asyncio.StreamReaderProtocol(asyncio.StreamReader(), on_connected))
