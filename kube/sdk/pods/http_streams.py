"""Streams pod logs over HTTP, and exec and port-forward over WebSockets. Each WebSocket message starts with a
channel number.

Modelled on k8s.io/cri-streaming/pkg/streaming, and on k8s.io/client-go/tools/remotecommand for protocol
version 5.
"""

from collections.abc import AsyncGenerator, Iterator
from contextlib import asynccontextmanager, suppress
from typing import Any, Final

lazy from aiohttp import ClientWebSocketResponse

from kube.apimachinery import errors, serializer
from kube.apimachinery.meta.v1 import Status
from kube.base.concurrency.tasks import TaskOwner, wait_for_task
from kube.base.streams import write_and_drain
from kube.base.unpatched import asyncio
from kube.client.errors import ConnectionFailedError
from kube.client.http.codec import HTTPRequest
from kube.client.http.transport import HTTPTransport
from kube.client.interface import ApiRequest

_V4: Final = "v4.channel.k8s.io"
_V5: Final = "v5.channel.k8s.io"
"""Version 5 of the streaming protocol (Kubernetes 1.30 and later), which adds a message that closes stdin."""
_END_OF_INPUT: Final = b"\xff\x00"
_STDOUT, _STDERR, _STATUS = 1, 2, 3
_DATA, _ERROR = 0, 1
_CHUNK_SIZE: Final = 32 * 1024
_LINGER_SECONDS: Final = 5.0
"""After the local client stops sending, a forwarded connection is closed once the pod has been silent for
this long. The protocol has no way to tell the pod that the client has finished.
"""


class HTTPPodStreams:
    """Implements pod logs, exec and port forwarding over HTTP."""

    def __init__(self, transport: HTTPTransport) -> None:
        self._transport = transport

    def logs(self, request: ApiRequest) -> AsyncGenerator[bytes]:
        return self._transport.stream(_encode_stream_request(request), request)

    @asynccontextmanager
    async def _connect(
        self, request: ApiRequest, protocols: tuple[str, ...]
    ) -> AsyncGenerator[ClientWebSocketResponse]:
        outgoing = _encode_stream_request(request)
        async with (
            self._transport,
            await self._transport.open_websocket(outgoing, request, protocols) as socket,
        ):
            yield socket

    async def exec(self, request: ApiRequest, stdin: bytes) -> tuple[int, bytes, bytes]:
        received = {channel: bytearray() for channel in (_STDOUT, _STDERR, _STATUS)}
        async with (
            self._connect(request, (_V5,) if stdin else (_V5, _V4)) as socket,
            TaskOwner("exec") as tasks,
        ):
            if stdin:
                tasks.start(_send_stdin(socket, stdin), name="stdin")
            async for message in socket:
                if isinstance(message.data, bytes) and message.data[:1] and message.data[0] in received:
                    received[message.data[0]] += message.data[1:]
        return _parse_exit_code(bytes(received[_STATUS])), bytes(received[_STDOUT]), bytes(received[_STDERR])

    async def forward_port(
        self, request: ApiRequest, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        skipped = {_DATA: 2, _ERROR: 2}  # each channel starts with the two-byte port number
        refusal, count = b"", 0

        async def pump_to_websocket() -> None:
            with suppress(OSError):
                while piece := await reader.read(_CHUNK_SIZE):
                    await socket.send_bytes(bytes((_DATA,)) + piece)
            before = None
            while before != count or writer.transport.get_write_buffer_size():
                before = count
                await asyncio.sleep(_LINGER_SECONDS)
            receiving.cancel()

        async def receive() -> None:
            nonlocal refusal, count
            with suppress(OSError):
                async for message in socket:
                    if not (isinstance(message.data, bytes) and message.data):
                        continue
                    count += 1
                    channel = message.data[0]
                    data = message.data[1 + skipped.pop(channel, 0) :]
                    if channel == _ERROR:
                        refusal += data
                    else:
                        await write_and_drain(writer, data)

        async with self._connect(request, (_V4,)) as socket, TaskOwner("port-forward") as tasks:
            receiving = tasks.start(receive(), name="receive")
            tasks.start(pump_to_websocket(), name="send")
            await wait_for_task(receiving)
        if refusal:
            raise errors.service_unavailable(refusal.decode(errors="replace"))


def _encode_stream_request(request: ApiRequest) -> HTTPRequest:
    path = request.resource.path(request.namespace, request.name, request.subresource)
    return HTTPRequest("GET", path, tuple(_encode_query(request.body)), b"", "")


def _encode_query(options: Any) -> Iterator[tuple[str, str]]:
    for field, name in zip(options.__struct_fields__, options.__struct_encode_fields__, strict=True):
        value = getattr(options, field)
        if name not in ("kind", "apiVersion") and value is not False and value not in (None, ""):
            values = value if isinstance(value, tuple) else (value,)
            for each in values:
                yield name, "true" if each is True else str(each)


async def _send_stdin(socket: ClientWebSocketResponse, data: bytes) -> None:
    with suppress(OSError):  # the command may exit without reading all input
        for start in range(0, len(data), _CHUNK_SIZE):
            await socket.send_bytes(b"\x00" + data[start : start + _CHUNK_SIZE])
        await socket.send_bytes(_END_OF_INPUT)


def _parse_exit_code(data: bytes) -> int:
    """Returns the exit code from a command's final Status. Raises ApiError if the command did not complete."""
    try:
        status = serializer.decode(Status, data)
    except serializer.DecodeError:
        raise ConnectionFailedError("the connection was lost before the command exited") from None
    error = errors.ApiError(status.code or 500, status.reason, status.message, status.details)
    if status.status == "Success":
        return 0
    for cause in error.causes:
        if cause.reason == "ExitCode":
            return int(cause.message)
    raise error
