"""Encodes HTTP/1.1 (RFC 9112) response headers, body chunks and forwarded request headers."""

from collections.abc import Collection, Iterable
from email.utils import formatdate
from http import HTTPStatus
from typing import Final

from kube.apiserver.http.messages import HttpRequest
from kube.base.cache import memoize

LAST_CHUNK: Final = b"0\r\n\r\n"
CONTINUE: Final = b"HTTP/1.1 100 Continue\r\n\r\n"
_PHRASES: Final = {status.value: status.phrase for status in HTTPStatus}
_STATUSES_WITHOUT_BODY: Final = (HTTPStatus.NO_CONTENT, HTTPStatus.NOT_MODIFIED)


def encode_chunk(piece: bytes) -> bytes:
    return b"%x\r\n%b\r\n" % (len(piece), piece)


def encode_response_head(
    status: int,
    content_type: str,
    headers: Collection[tuple[str, str]],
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
    fields = "".join([f"{name}: {value}\r\n" for name, value in headers])
    if not fields.count("\n") == fields.count("\r") == len(headers):
        broken = next(name for name, value in headers if "\n" in value or "\r" in value)
        raise ValueError(f"the value of the header field {broken} has a line break")
    parts = [
        _encode_status_line(status, content_type),
        _encode_date_header(int(now)),
        fields.encode("utf-8", "surrogateescape"),
    ]
    if "\nCache-Control: " not in f"\n{fields}":
        parts.append(b"Cache-Control: no-cache, private\r\n")
    if length is None:
        if chunked:
            parts.append(b"Transfer-Encoding: chunked\r\n")
    elif status not in _STATUSES_WITHOUT_BODY:
        parts.append(b"Content-Length: %d\r\n" % length)
    parts.append(b"Connection: close\r\n\r\n" if close else b"\r\n")
    return b"".join(parts)


@memoize(256)
def _encode_status_line(status: int, content_type: str) -> bytes:
    kind = f"Content-Type: {content_type}\r\n" if content_type else ""
    head = f"HTTP/1.1 {status} {_PHRASES.get(status, '')}\r\nServer: kube-actors\r\n{kind}"
    return head.encode("utf-8", "surrogateescape")


@memoize(1)
def _encode_date_header(second: int) -> bytes:
    return f"Date: {formatdate(second, usegmt=True)}\r\n".encode()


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
