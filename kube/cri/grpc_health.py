"""A minimal gRPC health check client that writes the HTTP/2 frames itself.

Follows ``grpc.health.v1.Health/Check`` and pkg/probe/grpc. A gRPC library is not used, because it opens its
own connections and so cannot connect from inside a pod's network namespace.
"""

import struct
from typing import Final

import hpack

from kube.base.unpatched import asyncio
from kube.base.wire import protowire

_PREFACE: Final = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
_DATA, _HEADERS, _RESET, _SETTINGS, _PING, _GOAWAY = 0, 1, 3, 4, 6, 7
_ACKNOWLEDGE: Final = 1
_END_STREAM, _END_HEADERS, _PADDED = 1, 4, 8
_STATUSES: Final = ("UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN")
_MAX_FRAME: Final = 1 << 20


async def check_health(
    streams: tuple[asyncio.StreamReader, asyncio.StreamWriter], authority: str, service: str
) -> tuple[bool, str]:
    """Returns whether the service is healthy, and a message. Raises OSError or EOFError."""
    reader, writer = streams
    body = protowire.encode_string_field(1, service) if service else b""
    message = b"\0" + struct.pack(">I", len(body)) + body
    writer.write(
        _PREFACE
        + _encode_frame(_SETTINGS, 0, 0, b"")
        + _encode_frame(_HEADERS, _END_HEADERS, 1, _encode_request_headers(authority))
        + _encode_frame(_DATA, _END_STREAM, 1, message)
    )
    response = b""
    while True:
        head = await reader.readexactly(9)
        size, type_, flags = int.from_bytes(head[:3], "big"), head[3], head[4]
        if size > _MAX_FRAME:
            raise EOFError("frame too large")
        payload = await reader.readexactly(size)
        if type_ in (_SETTINGS, _PING) and not flags & _ACKNOWLEDGE:
            writer.write(_encode_frame(type_, _ACKNOWLEDGE, 0, payload if type_ == _PING else b""))
        elif type_ == _DATA:
            response += payload[1 : size - payload[0]] if flags & _PADDED else payload
        if type_ in (_RESET, _GOAWAY) or (type_ in (_DATA, _HEADERS) and flags & _END_STREAM):
            return _parse_health_response(response)


def _parse_health_response(response: bytes) -> tuple[bool, str]:
    """Parses the health response. The body is empty if the server does not know the service or does not
    support health checks.
    """
    if len(response) < 5:
        return False, "error: health rpc probe failed: the server has no status for this service"
    status = next((int(value) for field, value in protowire.iter_fields(response[5:]) if field == 1), 0)
    if status == 1:
        return True, "service healthy"
    name = _STATUSES[status] if status < len(_STATUSES) else str(status)
    return False, f'service unhealthy (responded with "{name}")'


def _encode_frame(type_: int, flags: int, stream: int, payload: bytes) -> bytes:
    return len(payload).to_bytes(3, "big") + bytes((type_, flags)) + struct.pack(">I", stream) + payload


def _encode_request_headers(authority: str) -> bytes:
    headers = (
        (":method", "POST"),
        (":scheme", "http"),
        (":path", "/grpc.health.v1.Health/Check"),
        (":authority", authority),
        ("content-type", "application/grpc"),
        ("te", "trailers"),
    )
    return hpack.Encoder().encode(headers, huffman=False)
