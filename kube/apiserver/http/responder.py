"""What HTTP/1 and HTTP/2 share: the call of the handler, and the sending of each kind of response."""

import contextlib
from abc import ABC, abstractmethod
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterator
from http import HTTPStatus
from typing import Any, Final, NamedTuple, Protocol, cast

from kube.apiserver.http.compression import (
    GZIP_BYTES_PER_MICROSECOND,
    GZIP_THRESHOLD_BYTES,
    accepts_gzip,
    new_gzip_compressor,
    split_into_chunks,
)
from kube.apiserver.http.messages import (
    MAX_REQUEST_TARGET_BYTES,
    MAX_TARGET_BYTES_ON_LOOP,
    Handler,
    HandlerResponse,
    HttpRequest,
    HttpResponse,
    HttpStream,
    HttpUpgrade,
    Piece,
    ResponseStreamSource,
    StreamWriter,
    UpgradableConnection,
    compute_piece,
    peek_body,
    split_target,
    text_response,
)
from kube.apiserver.http.write_buffers import shrink_write_buffers
from kube.base.clock import Clock
from kube.base.concurrency.checkpoints import checkpoint
from kube.base.concurrency.offload import offload
from kube.base.concurrency.tasks import TaskOwner
from kube.base.unpatched import asyncio
lazy from kube.apiserver.http.websocket import stream_over_websocket

IDLE_SECONDS: Final = 90.0
"""A connection is closed after this long without data, unless a request is being handled (upstream's IdleTimeout)."""
HEAD_SECONDS: Final = 32.0
"""The timeout for receiving the rest of a request's headers (upstream's ReadHeaderTimeout)."""
MAX_WRITE_BYTES: Final = 96 * 1024
"""The maximum bytes per transport write. The limit saves memory, because a connection's TLS buffer never
shrinks after a large write. Much lower limits slow down watches.
"""
_NO_PROXY_BUFFERING: Final = ("X-Accel-Buffering", "no")
"""By default, nginx holds back a response until its buffer is full."""
LINGER_SECONDS: Final = 0.5
"""How long to keep reading before closing. If a socket is closed with unread data, the client can lose the
last response.
"""
_SLOW_LINK_BYTES_PER_SECOND: Final = 8 * 1024
_MAX_BYTES_UNDER_WAY: Final = 8 << 20
"""About what the buffers of the transport and of the two kernels can hold."""


def estimate_delivery_seconds(written: int) -> float:
    """Returns how long a slow client may still need to read the bytes that were written to its connection."""
    return min(written, _MAX_BYTES_UNDER_WAY) / _SLOW_LINK_BYTES_PER_SECOND


class ServerConnection(Protocol):
    ended: asyncio.Event
    """Set when the connection is closed."""

    @property
    def socket(self) -> Any: ...
    def close_gracefully(self) -> None: ...
    async def wait_until_finished(self) -> None: ...
    def abort(self) -> None: ...


class SharedHttpServerState:
    """The state that the connections of one server share."""

    def __init__(self, handler: Handler, clock: Clock, tasks: TaskOwner) -> None:
        self.handler = handler
        self.clock = clock
        self.tasks = tasks
        self.connections: dict[ServerConnection, None] = {}
        self.stopping = False


class ClientIdentity(NamedTuple):
    certificate: bytes | None
    remote: str
    addresses: tuple[tuple[str, int], ...]


def identify_client(transport: asyncio.BaseTransport) -> ClientIdentity:
    tls, own, peer = map(transport.get_extra_info, ("ssl_object", "sockname", "peername"))
    return ClientIdentity(
        certificate=None if tls is None else tls.getpeercert(binary_form=True),
        remote=peer[0] if peer else "",
        addresses=(own[:2], peer[:2]) if own and peer else (),
    )


class Responder(ABC):
    """Responds to one request at a time, and is the StreamWriter of a streaming response."""

    congested = False
    _transport: asyncio.Transport | None = None
    """None once the client has gone."""
    _stream: ResponseStreamSource | None = None
    _stream_ended: Callable[[], None] | None = None

    def __init__(self, shared: SharedHttpServerState) -> None:
        self.shared = shared
        self.tasks = shared.tasks

    @abstractmethod
    def write(self, frame: bytes) -> None: ...

    @abstractmethod
    def abort(self) -> None:
        """Drops the whole connection."""

    @abstractmethod
    def _abort_response(self) -> None:
        """Shows the client that the response is incomplete."""

    @abstractmethod
    def _send_head(self, response: HttpResponse | HttpStream, length: int | None) -> None: ...

    @abstractmethod
    def _send_whole(self, response: HttpResponse, length: int, body: bytes) -> None: ...

    @staticmethod
    @abstractmethod
    def _frame_chunk(piece: bytes) -> bytes:
        """Returns what to write for a piece of a body whose length is unknown."""

    @abstractmethod
    def _send_last_chunk(self) -> None: ...

    @abstractmethod
    async def _wait_until_drained(self) -> None: ...

    def _call_handler(self, request: HttpRequest) -> Awaitable[HandlerResponse]:
        if len(request.target) > MAX_TARGET_BYTES_ON_LOOP:
            return self._handle_long_target(request)
        return self.shared.handler(request)

    async def _handle_long_target(self, request: HttpRequest) -> HandlerResponse:
        if len(request.target) > MAX_REQUEST_TARGET_BYTES:
            status = HTTPStatus.REQUEST_URI_TOO_LONG
            return text_response(status, status_text(status))
        request.path, request.query = await offload(split_target, request.target)
        return await self.shared.handler(request)

    async def _send_response(self, request: HttpRequest, response: HandlerResponse) -> None:
        if isinstance(response, HttpUpgrade):
            await response.run(cast("UpgradableConnection", self), request, response)
            return
        if isinstance(response, HttpStream):
            if not self.shared.stopping and self._transport is not None:
                await self._send_streaming_response(request, response)
                return
            response.stream.on_connection_lost()
            response = text_response(503, "the server is shutting down\n")
        body = response.body
        if not isinstance(body, bytes) and isinstance(body, AsyncGenerator):
            await self._send_async_body(request, response, body)
            return
        pieces: Iterator[Piece] | None = None
        if not isinstance(body, bytes):
            body, pieces = await peek_body(body)
        if request.method == "HEAD" or request.is_http_1_0:
            if pieces is not None:
                body = b"".join([await compute_piece(piece) for piece in pieces])
        elif pieces is not None or len(body) > GZIP_THRESHOLD_BYTES:
            gzipped = accepts_gzip(request.header("Accept-Encoding"))
            if pieces is None and gzipped:
                pieces = split_into_chunks(body)
            if pieces is not None:
                await self._send_chunked_body(response, pieces, gzipped=gzipped)
                return
        if request.method == "HEAD" or len(body) <= GZIP_THRESHOLD_BYTES:
            self._send_whole(response, len(body), b"" if request.method == "HEAD" else body)
            if self.congested:
                await self._wait_until_drained()
            return
        self._send_head(response, len(body))
        for part in split_into_chunks(body):  # encrypting a large body in one call would block the event loop
            self.write(part)
            await asyncio.sleep(0)
            await self._wait_until_drained()

    async def _send_chunked_body(
        self, response: HttpResponse, pieces: Iterator[Piece], *, gzipped: bool
    ) -> None:
        """Sends a long body with chunked encoding, letting other tasks run between chunks."""
        packer = new_gzip_compressor() if gzipped else None
        if gzipped:
            response.headers += (("Content-Encoding", "gzip"), ("Vary", "Accept-Encoding"))
        self._send_head(response, None)
        for piece in pieces:
            data = await compute_piece(piece)
            if packer is not None:
                await checkpoint(len(data) // GZIP_BYTES_PER_MICROSECOND)
                data = packer.compress(data)
            if data:
                self.write(self._frame_chunk(data))
            if self._transport is None:
                return
            await asyncio.sleep(0)
            await self._wait_until_drained()
        if packer is not None:
            self.write(self._frame_chunk(packer.flush()))
        self._send_last_chunk()

    async def _send_async_body(
        self, request: HttpRequest, response: HttpResponse, pieces: AsyncGenerator[bytes]
    ) -> None:
        """Streams chunks as they are produced. Aborts the response if ``pieces`` raises ConnectionError.
        Closes ``pieces`` if the client disconnects.
        """
        async with contextlib.aclosing(pieces):
            if self._transport is None:
                return
            self._write_stream_head(response)
            if request.method != "HEAD":
                with self.cancel_on_disconnect():
                    await self._send_chunks(request, pieces)

    async def _send_chunks(self, request: HttpRequest, pieces: AsyncGenerator[bytes]) -> None:
        try:
            async for piece in pieces:
                if piece:  # an empty chunk would mark the body as complete
                    self.write(piece if request.is_http_1_0 else self._frame_chunk(piece))
                await asyncio.sleep(0)
                await self._wait_until_drained()
        except ConnectionError:
            self._abort_response()
        else:
            self._send_last_chunk()

    def _write_stream_head(self, response: HttpResponse | HttpStream) -> None:
        if not any(name.lower() == "x-accel-buffering" for name, _ in response.headers):
            response.headers.append(_NO_PROXY_BUFFERING)
        shrink_write_buffers(self._transport)
        self._send_head(response, None)

    @contextlib.contextmanager
    def cancel_on_disconnect(self) -> Iterator[None]:
        """Within this block, the current task is cancelled if the client disconnects or the server stops."""
        task = asyncio.current_task()
        assert task is not None
        self.open_stream(_CancelOnDisconnectStream(task), self, lambda: None)
        try:
            yield
        finally:
            self._finish_stream()

    async def _send_streaming_response(self, request: HttpRequest, response: HttpStream) -> None:
        """Keeps the response open until its source or the server closes the stream."""
        if response.websocket:
            shrink_write_buffers(self._transport)
            await stream_over_websocket(cast("UpgradableConnection", self), request, response)
            return
        self._write_stream_head(response)
        over = asyncio.Event()
        self.open_stream(response.stream, self, over.set)
        try:
            await over.wait()
        finally:
            self.end_stream()
        self._send_last_chunk()

    def open_stream(
        self, stream: ResponseStreamSource, writer: StreamWriter, ended: Callable[[], None]
    ) -> None:
        """Starts a stream. `ended` is called when the source finishes it or the server closes it."""
        self._stream, self._stream_ended = stream, ended
        stream.on_opened(writer, self._finish_stream)

    def _finish_stream(self) -> None:
        self._stream = None
        ended, self._stream_ended = self._stream_ended, None
        if ended is not None:
            ended()

    def end_stream(self) -> None:
        """Closes the current stream, if any, and notifies its source."""
        stream, self._stream = self._stream, None
        if stream is not None:
            stream.on_connection_lost()
        self._finish_stream()


class _CancelOnDisconnectStream:
    """A ResponseStreamSource that writes nothing. It cancels a task when the client disconnects or the server stops."""

    def __init__(self, task: asyncio.Task[Any]) -> None:
        self._task = task

    def on_opened(self, writer: StreamWriter, finish: Callable[[], None]) -> None: ...

    def on_resumed(self) -> None: ...

    def on_connection_lost(self) -> None:
        self._task.cancel()


def status_text(status: HTTPStatus) -> str:
    return f"{status.value} {status.phrase}"
