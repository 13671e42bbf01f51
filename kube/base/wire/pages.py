"""A minimal HTTP/1.1 server for health checks and metrics. It serves one request per connection.

aiohttp is not used, because the store must serve these pages on its gRPC port, and because kube-proxy should
start without importing it.
"""

from collections.abc import Callable
from http import HTTPStatus
from typing import Final, NamedTuple, cast

from kube.base.unpatched import asyncio

TEXT: Final = "text/plain; charset=utf-8"
JSON: Final = "application/json"
TIMEOUT: Final = 10.0
"""The timeout in seconds for receiving the request, and separately for sending the response."""
_MAX_HEADER_BYTES: Final = 16_384


class SimpleHttpResponse(NamedTuple):
    status: HTTPStatus
    content_type: str
    body: bytes
    headers: tuple[tuple[str, str], ...] = ()


Reply = Callable[[SimpleHttpResponse], None]
Handler = Callable[[str, str, Reply], None]
"""A handler receives the method, the path with its query, and a reply callback. It must reply once,
immediately or later.
"""


def error_page(status: HTTPStatus) -> SimpleHttpResponse:
    return SimpleHttpResponse(status, TEXT, f"{status.value} {status.phrase}\n".encode())


class SingleRequestHTTPProtocol(asyncio.Protocol):
    """Serves one HTTP request on one connection."""

    _transport: asyncio.Transport
    _timeout: asyncio.TimerHandle

    def __init__(self, handler: Handler) -> None:
        self._handler = handler
        self._received: bytes | None = b""
        """The bytes received so far, or None once the request headers are complete."""
        self._method = ""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        # uvloop's transports don't subclass asyncio.Transport.
        self._transport = cast("asyncio.Transport", transport)
        self._start_timeout()

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002  # asyncio's signature
        self._timeout.cancel()

    def data_received(self, data: bytes) -> None:
        if self._received is None:
            return
        self._received += data
        head, is_complete, _body = self._received.partition(b"\r\n\r\n")
        if not is_complete and len(head) <= _MAX_HEADER_BYTES:
            return
        self._received = None
        self._timeout.cancel()
        words = head.split(b"\r\n", 1)[0].decode("latin-1").split(" ")
        if not is_complete:
            self._send_response_and_close(error_page(HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE))
        elif len(words) != 3 or not words[2].startswith("HTTP/1."):
            self._send_response_and_close(error_page(HTTPStatus.BAD_REQUEST))
        else:
            self._method, target = words[:2]
            self._handler(self._method, target, self._send_response_and_close)

    def _send_response_and_close(self, page: SimpleHttpResponse) -> None:
        if self._transport.is_closing():
            return
        headers = (
            ("Content-Type", page.content_type),
            ("X-Content-Type-Options", "nosniff"),
            *page.headers,
            ("Content-Length", len(page.body)),
            ("Connection", "close"),
        )
        fields = "".join(f"{name}: {value}\r\n" for name, value in headers)
        head = f"HTTP/1.1 {page.status.value} {page.status.phrase}\r\n{fields}\r\n".encode()
        self._start_timeout()
        self._transport.write(head if self._method == "HEAD" else head + page.body)
        self._transport.close()

    def _start_timeout(self) -> None:
        self._timeout = asyncio.get_running_loop().call_later(TIMEOUT, self._transport.abort)
