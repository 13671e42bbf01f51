"""The pool of outgoing HTTP connections."""

import asyncio
from contextlib import aclosing, closing

from yarl import URL

from kube.base.outgoing.connections import ConnectionPool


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
