"""The adapter between WSGI applications and an ASGI server."""

import asyncio
import threading
from contextlib import closing

from kube.sdk.programs.wsgi import WSGIAdapter


async def test_a_response_without_a_length_ends_before_its_close_has_returned():
    class Chunks(list):
        def close(self):
            closes.append(has_ended.wait(30))

    def app(_, start_response):
        start_response("200 OK", [])
        return Chunks([b"a", b"b"])

    async def send(message):
        if message["type"] == "http.response.body" and not message.get("more_body"):
            has_ended.set()

    closes, has_ended = [], threading.Event()
    scope = {
        "type": "http",
        "method": "GET",
        "path": "/",
        "query_string": b"",
        "http_version": "1.1",
        "headers": [],
    }
    with closing(WSGIAdapter(app, 1)) as adapter:
        await adapter(scope, asyncio.Event().wait, send)
    assert closes == [True]


async def test_a_stream_is_closed_when_its_request_is_cancelled():
    def app(_, start_response):
        start_response("200 OK", [])
        try:
            while True:
                yield b"tick"
        finally:
            is_closed.set()

    async def send(_):
        has_begun.set()
        await asyncio.Future()

    has_begun, is_closed = asyncio.Event(), threading.Event()
    scope = {
        "type": "http",
        "method": "GET",
        "path": "/",
        "query_string": b"",
        "http_version": "1.1",
        "headers": [],
    }
    with closing(WSGIAdapter(app, 1)) as adapter:
        request = asyncio.create_task(adapter(scope, asyncio.Event().wait, send))
        await has_begun.wait()
        request.cancel()
        assert await asyncio.to_thread(is_closed.wait, 30)
