"""The small HTTP server of health checks."""

import asyncio
from http import HTTPStatus

import pytest

from kube.base.wire import pages
from kube.base.wire.pages import TEXT, SimpleHttpResponse, SingleRequestHTTPProtocol


def echo(method, target, reply):
    reply(SimpleHttpResponse(HTTPStatus.OK, TEXT, f"{method} {target}".encode(), (("X-Own", "1"),)))


async def exchange(request: bytes) -> bytes:
    async with await asyncio.get_running_loop().create_server(
        lambda: SingleRequestHTTPProtocol(echo), "127.0.0.1", 0
    ) as server:
        reader, writer = await asyncio.open_connection(*server.sockets[0].getsockname())
        writer.write(request)
        answer = await reader.read()
        writer.close()
        await writer.wait_closed()
    return answer


@pytest.mark.parametrize(("method", "body"), [(b"GET", b"GET /a?b"), (b"HEAD", b"")])
async def test_a_request_gets_one_response_and_head_gets_no_body(method, body):
    head, _, found = (await exchange(method + b" /a?b HTTP/1.1\r\n\r\n")).partition(b"\r\n\r\n")
    status, *fields = head.split(b"\r\n")
    assert (status, found) == (b"HTTP/1.1 200 OK", body)
    assert {b"X-Own: 1", b"Content-Length: %d" % (len(method) + 5)} <= set(fields)


async def test_a_silent_client_is_disconnected(monkeypatch):
    monkeypatch.setattr(pages, "TIMEOUT", 0.0)
    assert await exchange(b"") == b""
