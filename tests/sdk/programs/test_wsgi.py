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
