"""Serves the health, version and metrics pages over HTTP/2, because probes and curl negotiate HTTP/2 when TLS is on."""

from kube.base.unpatched import asyncio
from kube.base.wire.http2.connection import Http2Session
from kube.base.wire.http2.frames import ErrorCode
from kube.base.wire.http2.hpack import encode
from kube.base.wire.http2.stream import Stream
from kube.etcd.server.page_router import HttpEndpointRouter


class MonitoringRequestHandler:
    """Responds to an HTTP/2 GET request for a health, version or metrics page. Implements StreamReceiver."""

    def __init__(
        self, pages: HttpEndpointRouter, connection: Http2Session, stream: Stream, target: str
    ) -> None:
        """``target`` must be a path that ``pages`` serves."""
        self._connection = connection
        self._stream = stream
        self._task: asyncio.Task[None] = pages.tasks.start(
            self._send_http_page_response(pages, target), name=target
        )

    async def _send_http_page_response(self, pages: HttpEndpointRouter, target: str) -> None:
        page = await pages.render_response(target)
        head = (
            (b":status", b"%d" % page.status.value),
            (b"content-type", page.content_type.encode()),
            (b"content-length", b"%d" % len(page.body)),
        )
        self._connection.respond(self._stream, encode(head), page.body, b"")

    def on_data(self, payload: bytes, *, ended: bool) -> None:
        """Ignores the request body."""

    def on_reset(self, code: ErrorCode) -> None:  # noqa: ARG002  # the reason does not matter
        self._task.cancel()

    def on_drained(self) -> None:
        """Does nothing, because the whole response is sent at once."""
