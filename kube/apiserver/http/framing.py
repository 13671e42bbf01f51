"""Encodes HTTP/1.1 (RFC 9112) response headers, body chunks and forwarded request headers."""

from collections.abc import Iterable
from email.utils import formatdate
from http import HTTPStatus
from typing import Final

from kube.apiserver.http.messages import HttpRequest
from kube.base.cache import memoize

LAST_CHUNK: Final = b"0\r\n\r\n"
CONTINUE: Final = b"HTTP/1.1 100 Continue\r\n\r\n"
_PHRASES: Final = frozendict({status.value: status.phrase for status in HTTPStatus})
_STATUSES_WITHOUT_BODY: Final = (HTTPStatus.NO_CONTENT, HTTPStatus.NOT_MODIFIED)


def encode_chunk(piece: bytes) -> bytes:
    return b"%x\r\n%b\r\n" % (len(piece), piece)


def encode_response_head(
    status: int,
    content_type: str,
    headers: Iterable[tuple[str, str]],
    *,
    length: int | None,
    close: bool,
    chunked: bool = True,
    now: float,
) -> bytes:
    """Encodes the status line and headers. `length` is the body size, or None if it is unknown. Such a
    body is `chunked`, or else ends with the connection. `now` is the Unix time for the Date header.

    Raises ValueError if a header contains a line break, which would allow header injection. Proxied headers
    may contain non-UTF-8 bytes as surrogate escapes.
    """
    head = _format_first_lines(status, content_type, int(now))
    cache_control = "Cache-Control: no-cache, private\r\n"
    for name, value in headers:
        field = f"{name}: {value}"
        if "\n" in field or "\r" in field:
            raise ValueError(f"the value of the header field {name} has a line break")
        if name == "Cache-Control":
            cache_control = ""
        head += f"{field}\r\n"
    head += cache_control
    if length is None:
        if chunked:
            head += "Transfer-Encoding: chunked\r\n"
    elif status not in _STATUSES_WITHOUT_BODY:
        head += f"Content-Length: {length}\r\n"
    head += "Connection: close\r\n\r\n" if close else "\r\n"
    return head.encode("utf-8", "surrogateescape")


@memoize(32)
def _format_first_lines(status: int, content_type: str, second: int) -> str:
    kind = f"Content-Type: {content_type}\r\n" if content_type else ""
    date = formatdate(second, usegmt=True)
    return f"HTTP/1.1 {status} {_PHRASES.get(status, '')}\r\nServer: kube-actors\r\n{kind}Date: {date}\r\n"


def encode_request_head(request: HttpRequest, *, without: str) -> bytes:
    """Encodes the request line and headers, omitting the header whose lowercase name is `without`."""
    fields = [field for field in request.headers.items() if field[0].lower() != without]
    return encode_forwarded_head(request, request.target, fields)


def encode_forwarded_head(request: HttpRequest, target: str, fields: Iterable[tuple[str, str]]) -> bytes:
    """Encodes a request with a new target and headers. Non-UTF-8 values from the client keep their original bytes."""
    lines = [
        b"%b: %b\r\n" % (name.encode(), request.originals.get((name, value)) or value.encode())
        for name, value in fields
    ]
    return b"%b %b HTTP/1.1\r\n%b\r\n" % (request.method.encode(), target.encode(), b"".join(lines))
