"""An OTLP receiver on loopback, which keeps the spans that it gets."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from aiohttp import web

from kube.base.wire.protowire import iter_fields


class Span:
    """A decoded span. Ids are in hexadecimal, as in viewers."""

    def __init__(self, resource: dict[str, str], data: bytes) -> None:
        values = {number: value for number, value in iter_fields(data) if number not in (9, 13)}
        self.resource, self.service = resource, resource["service.name"]
        self.trace, self.id = values[1].hex(), values[2].hex()
        self.parent = values.get(4, b"").hex()
        self.name = values[5].decode()
        self.start, self.end = (int.from_bytes(values[number], "little") for number in (7, 8))
        self.attributes = attributes(value for number, value in iter_fields(data) if number == 9)
        self.links = [
            dict(iter_fields(value))[2].hex() for number, value in iter_fields(data) if number == 13
        ]
        self.error = dict(iter_fields(values[15]))[2].decode() if 15 in values else ""


def attributes(pairs: Any) -> dict[str, Any]:
    found = {}
    for pair in pairs:
        (_, key), (_, holder) = iter_fields(pair)
        ((_, value),) = iter_fields(holder)
        found[key.decode()] = value.decode() if isinstance(value, bytes) else value
    return found


class Collector:
    """``status`` is that of the next answers."""

    def __init__(self) -> None:
        self.spans: list[Span] = []
        self.status = 200
        self.retry_after = 0
        """Seconds, which a response with another status than 200 names."""
        self.headers: dict[str, str] = {}
        """Those of the last request."""
        self.requests = 0
        self.url = ""
        self.changed = asyncio.Event()

    async def receive(self, request: web.Request) -> web.Response:
        assert (request.path, request.content_type) == ("/v1/traces", "application/x-protobuf")
        self.headers = {name.lower(): value for name, value in request.headers.items()}
        self.take(await request.read())
        return web.Response(status=self.status, headers={"Retry-After": str(self.retry_after)})

    def take(self, request: bytes) -> None:
        self.requests += 1
        if self.status == 200:
            self.spans += decode(request)
        self.changed.set()

    async def until(self, condition: Any) -> Any:
        """The first true result of the condition."""
        async with asyncio.timeout(20):
            while not (found := condition()):
                self.changed.clear()
                await self.changed.wait()
        return found

    def find(self, service: str, name: str) -> Span | None:
        return next((span for span in self.spans if (span.service, span.name) == (service, name)), None)


def decode(request: bytes) -> list[Span]:
    spans = []
    for _, resource_spans in iter_fields(request):
        (_, resource), (_, scope_spans) = iter_fields(resource_spans)
        named = attributes(value for _, value in iter_fields(resource))
        spans += [Span(named, value) for number, value in iter_fields(scope_spans) if number == 2]
    return spans


@asynccontextmanager
async def collecting() -> AsyncIterator[Collector]:
    made = Collector()
    application = web.Application()
    application.router.add_post("/v1/traces", made.receive)
    runner = web.AppRunner(application)
    await runner.setup()
    site = web.TCPSite(runner, "127.0.0.1", 0)
    await site.start()
    made.url = f"http://127.0.0.1:{runner.addresses[0][1]}"
    try:
        yield made
    finally:
        await runner.cleanup()
