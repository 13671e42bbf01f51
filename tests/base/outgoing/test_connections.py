"""The pool of outgoing HTTP connections."""

import asyncio
from contextlib import aclosing, closing
from unittest.mock import Mock

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer
from yarl import URL

from kube.base.outgoing.connections import FAILURES, ConnectionPool


async def test_a_read_is_repeated_if_its_idle_connection_breaks():
    responses = [
        b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n",
        b"",
        b"HTTP/1.1 204 No Content\r\n\r\n",
    ]

    async def respond(reader, writer):
        with closing(writer):
            while responses and await reader.readuntil(b"\r\n\r\n") and (response := responses.pop()):
                writer.write(response)

    async with (
        await asyncio.start_server(respond, "127.0.0.1", 0) as server,
        aclosing(ConnectionPool()) as pool,
    ):
        url = URL(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}")
        for _ in range(2):
            async with await pool.request("GET", url, proxy="", headers=()) as response:
                assert response.status == 204
    assert responses == []


@pytest.mark.parametrize("raw", [None, Mock(fileno=lambda: -1)], ids=["detached", "closed"])
@pytest.mark.parametrize(("method", "expected"), [("GET", 1), ("POST", 2)])
def test_a_socket_is_checked_only_before_it_is_reused_for_a_write(method, expected, raw, monkeypatch):
    """With TLS, the socket is gone before the transport knows it."""
    get_extra_info, connections = asyncio.BaseTransport.get_extra_info, set()

    def hide_socket(transport, name, default=None):
        return raw if name == "socket" else get_extra_info(transport, name, default)

    async def respond(request):
        connections.add(request.transport)
        return web.Response(status=204)

    async def main():
        async with RawTestServer(respond) as server, aclosing(ConnectionPool()) as pool, asyncio.timeout(60):
            for _ in range(2):
                async with await pool.request(method, server.make_url("/"), proxy="", headers=()) as response:
                    assert response.status == 204

    monkeypatch.setattr(asyncio.BaseTransport, "get_extra_info", hide_socket)
    with asyncio.Runner(loop_factory=asyncio.SelectorEventLoop) as runner:
        runner.run(main())
    assert len(connections) == expected


async def test_a_websocket_whose_connection_closes_right_after_the_upgrade_is_a_connection_error():
    async def upgrade(request):
        socket = web.WebSocketResponse()
        await socket.prepare(request)
        await socket.receive()
        return socket

    async def close_pool(_):
        await pool.aclose()

    async with RawTestServer(upgrade) as server:
        pool = ConnectionPool(raise_for_status=close_pool)
        with pytest.raises(FAILURES):
            await pool.open_websocket(server.make_url("/"), proxy="", headers=())
