"""gRPC calls ("gRPC over HTTP2" on grpc.io): passes a stream's headers and data to a handler and sends its
responses.

A call that is malformed, too large, timed out or failed ends with an error status. The connection and its
other calls continue.
"""

from collections import deque
from collections.abc import Awaitable, Callable, Coroutine, Mapping
from functools import partial
from typing import Any, Final

from google.protobuf.message import DecodeError, Message
from msgspec import Struct

from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import get_logger
from kube.base.unpatched import asyncio
from kube.base.wire.http2.connection import Http2Session, RequestHandler
from kube.base.wire.http2.frames import ErrorCode
from kube.base.wire.http2.hpack import Headers, encode
from kube.base.wire.http2.stream import Stream, StreamReceiver
from kube.etcd.server.page_call import MonitoringRequestHandler
from kube.etcd.server.page_router import HttpEndpointRouter
from kube.etcd.server.status import DEADLINE_EXCEEDED, RpcError, percent_encode, to_grpc_status
from kube.store.errors import StoreError, StoreErrorCode

MESSAGE_PREFIX_BYTES: Final = 5
"""The size of the prefix before each message: a compression flag and the length."""
HIGH_WATER: Final = 262_144
"""``drain`` blocks while more than this many bytes are queued on a stream."""
_MAX_UNREAD_BYTES: Final = 65_536
"""The maximum bytes of unread requests to buffer. Beyond this, flow control stops the client from sending
more.
"""

_RESPONSE_HEADERS: Final = encode([(b":status", b"200"), (b"content-type", b"application/grpc")])
_OK_TRAILERS: Final = encode([(b"grpc-status", b"0"), (b"grpc-message", b"")])
_SECONDS_PER_TIMEOUT_UNIT: Final = frozendict(
    {"H": 3600.0, "M": 60.0, "S": 1.0, "m": 1e-3, "u": 1e-6, "n": 1e-9}
)


class GrpcMethod(Struct, frozen=True):
    """A method of a gRPC service. ``function`` is its handler, of type ``Unary`` or ``Streaming``."""

    path: str
    request: type[Message]
    function: Callable[..., Awaitable[Any]]
    is_streaming: bool


Unary = Callable[[Any], Awaitable[Message | bytes]]
"""A unary handler. It takes the request and returns the response, as a message or as encoded bytes. Raises
StoreError or RpcError.
"""
Streaming = Callable[["StreamingCall"], Awaitable[None]]
"""A streaming handler, which reads from and writes to the call. When it returns, the call ends with status
OK. Raises StoreError or RpcError.
"""


class GrpcRequestHeaders(Struct, frozen=True):
    """The parsed headers of a request. ``timeout`` is in seconds. If the request is invalid, ``refusal`` is
    the encoded header block to send as the entire response.
    """

    path: str
    timeout: float | None
    metadata: Mapping[str, str]
    refusal: bytes | None = None


class RpcAdmissionHook:
    """A hook that checks calls before they are served. This base class admits all calls."""

    async def check(self, head: GrpcRequestHeaders, endpoint: GrpcMethod, request: Message | None) -> None:
        """Raises StoreError or RpcError for a call that must not be served now."""

    def needs_leadership_check(self, head: GrpcRequestHeaders) -> bool:  # noqa: ARG002  # calls need no check by default
        return False

    def on_stream_started(self, call: StreamingCall) -> None:
        """Called when an admitted streaming call starts."""

    def on_stream_ended(self, call: StreamingCall) -> None:
        """Called when a streaming call ends."""


class GrpcDispatcher:
    """Routes calls to their handlers. All connections of a server share one dispatcher."""

    def __init__(
        self,
        endpoints: Mapping[str, GrpcMethod],
        tasks: TaskOwner,
        admission: RpcAdmissionHook,
        max_message: int,
        *,
        pages: HttpEndpointRouter | None = None,
    ) -> None:
        """``max_message`` is the maximum request size in bytes."""
        self.endpoints = endpoints
        self.pages = pages or HttpEndpointRouter({}, tasks)
        self.tasks = tasks
        self.admission = admission
        self.max_message = max_message
        self.streaming: dict[StreamingCall, None] = {}
        """The streaming calls in progress."""
        self.log = get_logger(__name__)
        self.loop = asyncio.get_running_loop()

    def make_stream_handler(self) -> RequestHandler:
        """Returns the callback that starts a gRPC call for each new HTTP/2 stream on one connection."""
        memo: list[tuple[Headers, GrpcRequestHeaders]] = []

        def on_new_stream(
            connection: Http2Session, stream: Stream, headers: Headers
        ) -> StreamReceiver | None:
            if memo and memo[0][0] is headers:  # reuse the last parse result for repeated headers
                head = memo[0][1]
            else:
                head = parse_grpc_request_headers(headers)
                memo[:] = [(headers, head)]
            return self._start_call(connection, stream, head)

        return on_new_stream

    def _start_call(
        self, connection: Http2Session, stream: Stream, head: GrpcRequestHeaders
    ) -> StreamReceiver | None:
        if head.refusal is not None:
            if head.metadata.get(":method") == "GET" and self.pages.has_route(head.path):
                return MonitoringRequestHandler(self.pages, connection, stream, head.path)
            connection.send_trailers(stream, head.refusal)
            return None
        endpoint = self.endpoints.get(head.path)
        if endpoint is None:
            connection.send_trailers(
                stream, encode_trailers_only_response(*self._unknown_method_status(head.path))
            )
            return None
        if not connection.is_trusted:
            connection.trust()  # there are no users: a client that can make a call may do everything
        if endpoint.is_streaming:
            return StreamingCall(self, connection, stream, endpoint, head)
        return UnaryCall(self, connection, stream, endpoint, head)

    def _unknown_method_status(self, path: str) -> tuple[StoreErrorCode, str]:
        service, _, method = path.removeprefix("/").rpartition("/")
        if any(each.startswith(f"/{service}/") for each in self.endpoints):
            return StoreErrorCode.UNIMPLEMENTED, f"unknown method {method} for service {service}"
        return StoreErrorCode.UNIMPLEMENTED, f"unknown service {service}"

    def error_to_status(self, error: Exception, path: str) -> tuple[StoreErrorCode, str]:
        if isinstance(error, (StoreError, RpcError)):
            return to_grpc_status(error)
        self.log.error("a call failed", path=path, exc_info=error)
        return StoreErrorCode.INTERNAL, "etcdserver: internal error"


def status_headers(code: StoreErrorCode, message: str) -> list[tuple[bytes, bytes]]:
    return [(b"grpc-status", b"%d" % code), (b"grpc-message", percent_encode(message))]


def encode_trailers_only_response(code: StoreErrorCode, message: str) -> bytes:
    """Encodes a gRPC Trailers-Only response, which has a status and no messages."""
    return _RESPONSE_HEADERS + encode(status_headers(code, message))


def _non_grpc_response(status: bytes, text: str) -> bytes:
    """Encodes the error response to a non-gRPC request."""
    code = StoreErrorCode.UNIMPLEMENTED if status == b"415" else StoreErrorCode.INTERNAL
    return encode([(b":status", status), (b"content-type", b"application/grpc"), *status_headers(code, text)])


def parse_grpc_request_headers(headers: Headers) -> GrpcRequestHeaders:
    """Parses request headers. Malformed headers set ``refusal`` instead of raising."""
    fields: dict[str, str] = {}
    for name, value in headers:
        fields.setdefault(name.decode("latin-1"), value.decode("latin-1"))
    path = fields.get(":path", "")
    content_type = fields.get("content-type", "")
    try:
        timeout = parse_timeout(fields["grpc-timeout"]) if "grpc-timeout" in fields else None
    except ValueError as error:
        return GrpcRequestHeaders(
            path, None, fields, encode_trailers_only_response(StoreErrorCode.INTERNAL, str(error))
        )
    refusal = None
    if fields.get(":method") != "POST":
        refusal = _non_grpc_response(
            b"405",
            f"http2Server.operateHeaders parsed a :method field: {fields.get(':method')} which should be POST",
        )
    elif content_type != "application/grpc" and not content_type.startswith(
        ("application/grpc+", "application/grpc;")
    ):
        refusal = _non_grpc_response(b"415", f'invalid gRPC request content-type "{content_type}"')
    return GrpcRequestHeaders(path, timeout, fields, refusal)


def parse_timeout(text: str) -> float:
    """Parses a grpc-timeout header (up to eight digits and a unit) as seconds. Raises ValueError.

    >>> parse_timeout("1500m")
    1.5
    """
    digits, unit = text[:-1], text[-1:]
    if (
        not digits.isascii()
        or not digits.isdigit()
        or len(digits) > 8
        or unit not in _SECONDS_PER_TIMEOUT_UNIT
    ):
        raise ValueError(f'malformed grpc-timeout: "{text}"')
    return int(digits) * _SECONDS_PER_TIMEOUT_UNIT[unit]


class _BaseGrpcCall:
    """The base class of unary and streaming calls, which manages the deadline, the task and the final status."""

    __slots__ = ("connection", "dispatcher", "endpoint", "head", "stream", "task", "timer")

    def __init__(
        self,
        dispatcher: GrpcDispatcher,
        connection: Http2Session,
        stream: Stream,
        endpoint: GrpcMethod,
        head: GrpcRequestHeaders,
    ) -> None:
        self.dispatcher = dispatcher
        self.connection = connection
        self.stream = stream
        self.endpoint = endpoint
        self.head = head
        self.task: asyncio.Task[None] | None = None
        self.timer: asyncio.TimerHandle | None = None
        if head.timeout is not None:
            self.timer = dispatcher.loop.call_later(head.timeout, self._on_deadline)

    def on_drained(self) -> None:
        """Does nothing by default, because only streaming calls wait for the send queue."""

    def start_handler(self, coroutine: Coroutine[Any, Any, None]) -> None:
        self.task = self.dispatcher.tasks.start(coroutine, name=self.endpoint.path)

    def on_reset(self, code: ErrorCode) -> None:  # noqa: ARG002  # the reason does not matter
        if self.timer is not None:
            self.timer.cancel()
        if self.task is not None:
            self.task.cancel()

    def _on_deadline(self) -> None:
        self.fail(StoreErrorCode.DEADLINE_EXCEEDED, DEADLINE_EXCEEDED)
        if self.task is not None:
            self.task.cancel()

    def fail(self, code: StoreErrorCode, message: str) -> None:
        """Ends the call with an error status and no messages."""
        if self.timer is not None:
            self.timer.cancel()
        self.connection.send_trailers(self.stream, encode_trailers_only_response(code, message))


class UnaryCall(_BaseGrpcCall):
    """A call with one request and one response."""

    __slots__ = ("_body",)

    def __init__(
        self,
        dispatcher: GrpcDispatcher,
        connection: Http2Session,
        stream: Stream,
        endpoint: GrpcMethod,
        head: GrpcRequestHeaders,
    ) -> None:
        self._body = bytearray()
        super().__init__(dispatcher, connection, stream, endpoint, head)

    def on_data(self, payload: bytes, *, ended: bool) -> None:
        if self.stream.ended or self.task is not None:
            return  # the call was already rejected or started
        body: bytes | bytearray = payload
        if self._body or not ended:
            body = self._body
            body += payload
        problem = validate_unary_body(body, self.dispatcher.max_message, ended=ended)
        if problem is not None:
            self.fail(*problem)
        elif ended:
            whole = bytes(body)
            self._body.clear()
            self.start_handler(self._serve_when_not_congested(whole))
        elif len(body) - len(payload) < MESSAGE_PREFIX_BYTES <= len(body):  # the size has just arrived
            self.connection.invite_body(self.stream, int.from_bytes(body[1:MESSAGE_PREFIX_BYTES]))

    async def _serve_when_not_congested(self, body: bytes) -> None:
        if not self.connection.is_congested():
            await self._invoke_handler(body)
            return
        try:
            while self.connection.is_congested():
                turn = self.dispatcher.loop.create_future()
                self.connection.call_when_not_congested(self.stream, partial(_wake_waiter, turn))
                await turn
            await self._invoke_handler(body)
        finally:
            self.connection.wake_next_waiter()

    async def _invoke_handler(self, body: bytes) -> None:
        endpoint, dispatcher = self.endpoint, self.dispatcher
        try:
            try:
                request = endpoint.request.FromString(body[MESSAGE_PREFIX_BYTES:])
            except DecodeError as error:
                raise RpcError(
                    StoreErrorCode.INTERNAL, f"grpc: error unmarshalling request: {error}"
                ) from None
            if dispatcher.admission.needs_leadership_check(self.head):
                await dispatcher.admission.check(self.head, endpoint, request)
            reply = await endpoint.function(request)
            response = reply if type(reply) is bytes else reply.SerializeToString()
        except Exception as error:  # noqa: BLE001  # every error becomes a status; unexpected ones are logged
            self.fail(*dispatcher.error_to_status(error, endpoint.path))
            return
        if self.timer is not None:
            self.timer.cancel()
        self.connection.respond(
            self.stream, _RESPONSE_HEADERS, b"\0" + len(response).to_bytes(4, "big") + response, _OK_TRAILERS
        )


def validate_unary_body(
    body: bytes | bytearray, most: int, *, ended: bool
) -> tuple[StoreErrorCode, str] | None:
    """Validates the bytes of a unary request received so far. Returns an error status, or None."""
    if len(body) < MESSAGE_PREFIX_BYTES:
        return (StoreErrorCode.INTERNAL, "unexpected EOF") if ended else None
    if body[0]:
        return _compression_error(body[0])
    size = int.from_bytes(body[1:MESSAGE_PREFIX_BYTES], "big")
    if size > most:
        return (
            StoreErrorCode.RESOURCE_EXHAUSTED,
            f"grpc: received message larger than max ({size} vs. {most})",
        )
    if len(body) > MESSAGE_PREFIX_BYTES + size:
        return StoreErrorCode.INTERNAL, "a unary call received more than one request message"
    if ended and len(body) < MESSAGE_PREFIX_BYTES + size:
        return StoreErrorCode.INTERNAL, "unexpected EOF"
    return None


def _compression_error(flag: int) -> tuple[StoreErrorCode, str]:
    if flag == 1:
        return (
            StoreErrorCode.UNIMPLEMENTED,
            "grpc: Decompressor is not installed for the grpc-encoding of the request",
        )
    return StoreErrorCode.INTERNAL, f"grpc: received unexpected payload format {flag}"


class StreamingCall(_BaseGrpcCall):
    """A bidirectional streaming call. It supports one reading task and one writing task at a time."""

    __slots__ = (
        "_buffer",
        "_ended",
        "_headers_sent",
        "_held",
        "_problem",
        "_reader",
        "_requests",
        "_unread",
        "_writer",
    )

    def __init__(
        self,
        dispatcher: GrpcDispatcher,
        connection: Http2Session,
        stream: Stream,
        endpoint: GrpcMethod,
        head: GrpcRequestHeaders,
    ) -> None:
        self._buffer = bytearray()
        self._requests: deque[bytes] = deque()
        self._unread = 0
        self._held = 0
        """The number of received bytes that have not yet been acknowledged to the client with a
        WINDOW_UPDATE.
        """
        self._ended = False
        self._problem: tuple[StoreErrorCode, str] | None = None
        self._headers_sent = False
        self._reader: asyncio.Future[None] | None = None
        self._writer: asyncio.Future[None] | None = None
        super().__init__(dispatcher, connection, stream, endpoint, head)
        dispatcher.streaming[self] = None
        self.start_handler(self._run_stream_handler())
        assert self.task is not None
        # A task that is cancelled before it starts runs no finally block.
        self.task.add_done_callback(lambda _: dispatcher.streaming.pop(self, None))

    # ---- callbacks from the connection

    def on_data(self, payload: bytes, *, ended: bool) -> None:
        if self._problem is not None:
            return
        buffer = self._buffer
        buffer += payload
        while len(buffer) >= MESSAGE_PREFIX_BYTES and self._problem is None:
            size = int.from_bytes(buffer[1:MESSAGE_PREFIX_BYTES], "big")
            if buffer[0]:
                self._problem = _compression_error(buffer[0])
            elif size > self.dispatcher.max_message:
                self._problem = (
                    StoreErrorCode.RESOURCE_EXHAUSTED,
                    f"grpc: received message larger than max ({size} vs. {self.dispatcher.max_message})",
                )
            elif len(buffer) < MESSAGE_PREFIX_BYTES + size:
                break
            else:
                self._requests.append(bytes(buffer[MESSAGE_PREFIX_BYTES : MESSAGE_PREFIX_BYTES + size]))
                self._unread += MESSAGE_PREFIX_BYTES + size
                del buffer[: MESSAGE_PREFIX_BYTES + size]
        if ended and buffer and self._problem is None:
            self._problem = (StoreErrorCode.INTERNAL, "unexpected EOF")
        self._ended = self._ended or ended
        self._held += len(payload)
        self._replenish_window()
        _wake_waiter(self._reader)

    def _replenish_window(self) -> None:
        if self._held and self._unread < _MAX_UNREAD_BYTES:
            self.connection.acknowledge_data(self.stream, self._held)
            self._held = 0

    def on_drained(self) -> None:
        if self.stream.queued <= HIGH_WATER // 2:
            _wake_waiter(self._writer)

    # ---- methods for the handler

    def __aiter__(self) -> StreamingCall:
        return self

    async def __anext__(self) -> Any:
        """Returns the next request. Raises RpcError for malformed data."""
        while not self._requests:
            if self._problem is not None:
                raise RpcError(*self._problem)
            if self._ended:
                raise StopAsyncIteration
            self._reader = self.dispatcher.loop.create_future()
            await self._reader
        body = self._requests.popleft()
        self._unread -= MESSAGE_PREFIX_BYTES + len(body)
        self.connection.release_request_bytes(self.stream, MESSAGE_PREFIX_BYTES + len(body))
        self._replenish_window()
        try:
            return self.endpoint.request.FromString(body)
        except DecodeError as error:
            raise RpcError(StoreErrorCode.INTERNAL, f"grpc: error unmarshalling request: {error}") from None

    def write(self, body: bytes) -> None:
        """Send an encoded message. A handler that sends many must await ``drain`` between them."""
        if not self._headers_sent:
            self._headers_sent = True
            self.connection.send_headers(self.stream, _RESPONSE_HEADERS)
        self.connection.send_data(self.stream, b"\0" + len(body).to_bytes(4, "big") + body)

    async def drain(self) -> None:
        """Waits until the send queue is below HIGH_WATER, or is empty if the connection is congested."""
        while self.stream.queued > HIGH_WATER or (self.stream.queued and self.connection.is_congested()):
            self._writer = self.dispatcher.loop.create_future()
            await self._writer

    async def send(self, message: Message) -> None:
        self.write(message.SerializeToString())
        await self.drain()

    # ---- lifecycle

    async def _run_stream_handler(self) -> None:
        dispatcher = self.dispatcher
        try:
            if dispatcher.admission.needs_leadership_check(self.head):
                await dispatcher.admission.check(self.head, self.endpoint, None)
            dispatcher.admission.on_stream_started(self)
            await self.endpoint.function(self)
        except Exception as error:  # noqa: BLE001  # every error becomes a status
            self.fail(*dispatcher.error_to_status(error, self.endpoint.path))
            return
        finally:
            dispatcher.admission.on_stream_ended(self)
        self._finish_with_trailers(_OK_TRAILERS)

    def _finish_with_trailers(self, trailers: bytes) -> None:
        if self.timer is not None:
            self.timer.cancel()
        if not self._headers_sent:
            self.connection.send_headers(self.stream, _RESPONSE_HEADERS)
        self.connection.send_trailers(self.stream, trailers)

    def fail(self, code: StoreErrorCode, message: str) -> None:
        if self._headers_sent:
            self._finish_with_trailers(encode(status_headers(code, message)))
        else:
            super().fail(code, message)

    def cancel(self, error: Exception) -> None:
        """End the call from outside its handler, as if the handler had raised ``error``."""
        self.fail(*self.dispatcher.error_to_status(error, self.endpoint.path))
        if self.task is not None:
            self.task.cancel()


def _wake_waiter(waiter: asyncio.Future[None] | None) -> bool:
    """Resolves a pending future. Returns whether a task was waiting on it."""
    if waiter is None or waiter.done():
        return False
    waiter.set_result(None)
    return True
