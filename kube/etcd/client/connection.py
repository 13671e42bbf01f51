"""One HTTP/2 connection (RFC 9113) that carries gRPC calls, each with a single request.

grpcio is not used, because it hands over at most one message of a stream in each loop iteration. On a busy loop,
the watch then falls ever further behind the writes. Its calls also cost two to four times as much.
"""

import struct
from collections import OrderedDict
from collections.abc import Callable
from typing import Final, cast
from urllib.parse import unquote

from kube.base.process.forks import close_in_forks
from kube.base.unpatched import asyncio
from kube.base.wire.http2 import frames, hpack
from kube.base.wire.http2.frames import ConnectionFault, ErrorCode, Setting
from kube.etcd.client.errors import NOT_PROCESSED, GrpcError

STREAM_WINDOW: Final = 2 << 20
"""A member sends at most this many bytes beyond a call's first unread message."""
TICK_SECONDS = 1.0
"""Silence is counted in ticks, so that a pause of this process does not count."""
_PING_AFTER_TICKS: Final = 10  # etcd rejects pings that are less than 5 s apart
_CLOSE_AFTER_TICKS: Final = 15
_GRACE_SECONDS: Final = 0.05
"""A call times out this long after its timer, because a loop that was blocked has yet to read the response."""
_MAX_STREAM_ID: Final = 2**31 - 1
_MAX_HEADER_BYTES: Final = 1 << 20
_PRIORITY_BYTES: Final = 5
_FRAME_HEADER: Final = struct.Struct(">IBI")
"""The length and the type, the flags, and the stream."""
_MESSAGE_HEADER: Final = struct.Struct(">BI")
"""Whether the message is compressed, and its length."""
_STATUS_NAMES: Final = (
    "OK", "CANCELLED", "UNKNOWN", "INVALID_ARGUMENT", "DEADLINE_EXCEEDED", "NOT_FOUND", "ALREADY_EXISTS",
    "PERMISSION_DENIED", "RESOURCE_EXHAUSTED", "FAILED_PRECONDITION", "ABORTED", "OUT_OF_RANGE", "UNIMPLEMENTED",
    "INTERNAL", "UNAVAILABLE", "DATA_LOSS", "UNAUTHENTICATED",
)  # fmt: skip
_STATUS_BY_HEADER: Final = frozendict({b"%d" % number: name for number, name in enumerate(_STATUS_NAMES)})
_STATUS_BY_HTTP_STATUS: Final = frozendict({b"401": "UNAUTHENTICATED", b"403": "PERMISSION_DENIED"})


class GrpcCall:
    """The state of one stream."""

    stream = 0
    """This is 0 while the call waits for a free stream."""
    send_window = 0
    is_over = False
    error: GrpcError | None = None
    waiter: asyncio.Future[None] | None = None
    timer: asyncio.TimerHandle | None = None
    received_bytes = 0
    """The bytes that have not been added to the member's window again."""

    def __init__(self, headers: bytes, request: bytes, *, is_streaming: bool) -> None:
        self.headers = headers
        self.unsent = memoryview(_MESSAGE_HEADER.pack(0, len(request)) + request)
        self.is_streaming = is_streaming
        """Whether the request's side stays open, as a watch requires."""
        self.messages: list[bytes] = []
        self._partial = bytearray()

    def add_data(self, data: bytes) -> None:
        partial = self._partial
        partial += data
        while len(partial) >= _MESSAGE_HEADER.size:
            end = _MESSAGE_HEADER.size + _MESSAGE_HEADER.unpack_from(partial)[1]
            if len(partial) < end:
                break
            self.messages.append(bytes(partial[_MESSAGE_HEADER.size : end]))
            del partial[:end]

    def end(self, error: GrpcError | None) -> None:
        self.is_over = True
        self.error = error
        if self.timer is not None:
            self.timer.cancel()
        self.wake()

    def wake(self) -> None:
        if self.waiter is not None and not self.waiter.done():
            self.waiter.set_result(None)


class GrpcConnection(asyncio.Protocol):
    _transport: asyncio.Transport

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self.handshake_ended = asyncio.Event()
        self.closed = asyncio.Event()
        self.close_reason = ""
        self.accepts_calls = False
        """Once this is false again, the connection closes with its last call."""
        self._calls: dict[int, GrpcCall] = {}
        self._blocked: dict[int, GrpcCall] = {}
        """The calls whose requests wait for flow control."""
        self._queued: OrderedDict[GrpcCall, None] = OrderedDict()
        """The calls beyond the member's limit of streams."""
        self._next_stream = 1
        self._max_calls = _MAX_STREAM_ID
        self._send_window = self._initial_send_window = frames.DEFAULT_WINDOW
        self._received_bytes = 0
        self._input = b""
        self._output: list[bytes] = []
        self._decoder = hpack.Decoder(_MAX_HEADER_BYTES)
        self._header_block = b""
        self._headers_end_stream = False
        self._first_unanswered_stream = 1
        """Nothing at all has arrived since this stream began."""
        self._silent_ticks = 0
        self._ticker: asyncio.TimerHandle | None = None

    # ---- calls

    async def call(
        self, headers: bytes, request: bytes, seconds: float, *, is_streaming: bool = False
    ) -> bytes:
        """Makes a call that has one response. Raises GrpcError.

        With ``is_streaming``, the request's side stays open until then, or ``etcd grpc-proxy`` would not respond.
        The call still waits for the stream's end, because the proxy delays a lease's next renewal if the two
        overlap. It ignores the status, with which the proxy reports a cancellation.
        """
        call = GrpcCall(headers, request, is_streaming=is_streaming)
        call.timer = self._loop.call_later(seconds, self._begin_grace_period, call)
        self._queued[call] = None
        self._start_queued_calls()
        try:
            while not call.is_over:
                if call.is_streaming and call.messages:
                    call.is_streaming = False
                    self._write(frames.encode_frame(frames.DATA, frames.END_STREAM, call.stream))
                call.waiter = self._loop.create_future()
                await call.waiter
        finally:
            self.cancel(call)
        if not call.messages or (call.error is not None and not is_streaming):
            raise call.error or GrpcError("UNAVAILABLE", "the member closed the stream")
        return call.messages[0]

    def start_call(self, headers: bytes, request: bytes, *, is_streaming: bool = False) -> GrpcCall:
        """``headers`` is an encoded header block. The caller must ``cancel`` the call in the end."""
        call = GrpcCall(headers, request, is_streaming=is_streaming)
        self._queued[call] = None
        self._start_queued_calls()
        return call

    def _start_queued_calls(self) -> None:
        while self._queued and self.accepts_calls and len(self._calls) < self._max_calls:
            self._open_stream(self._queued.popitem(last=False)[0])
        if len(self._calls) >= self._max_calls and not any(each.timer for each in self._calls.values()):
            # Watches hold all streams and may never end, so further calls need another connection.
            self.accepts_calls = False
        if not self.accepts_calls:
            while self._queued:
                self._queued.popitem(last=False)[0].end(GrpcError(NOT_PROCESSED, "the connection was closed"))
            if not self._calls:
                self.close("the connection is no longer used")

    def _open_stream(self, call: GrpcCall) -> None:
        call.stream = self._next_stream
        call.send_window = self._initial_send_window
        self._next_stream += 2
        self._calls[call.stream] = call
        self._write(frames.encode_frame(frames.HEADERS, frames.END_HEADERS, call.stream, call.headers))
        self._send_request(call)
        if call.stream >= _MAX_STREAM_ID:
            self.accepts_calls = False
        if self._ticker is None:
            self._ticker = self._loop.call_later(TICK_SECONDS, self._tick)

    async def read(self, call: GrpcCall) -> list[bytes]:
        """Waits for messages, and returns all that have arrived, or none after the last. Raises GrpcError."""
        while not (call.messages or call.is_over):
            call.waiter = self._loop.create_future()
            await call.waiter
        messages, call.messages = call.messages, []
        if not call.is_over:
            self._refill_window(call)
        elif call.error is not None and not messages:
            raise call.error
        return messages

    def cancel(self, call: GrpcCall, error: GrpcError | None = None) -> None:
        if call in self._queued:
            del self._queued[call]
            call.end(error)
        elif not call.is_over:
            self._write(frames.encode_rst_stream(call.stream, ErrorCode.CANCEL))
            self._finish(call, error)

    def _finish(self, call: GrpcCall, error: GrpcError | None) -> None:
        call.end(error)
        del self._calls[call.stream]
        self._blocked.pop(call.stream, None)
        self._start_queued_calls()

    def close(self, reason: str) -> None:
        if self.close_reason:
            return
        self.close_reason = reason
        self.accepts_calls = False
        self.handshake_ended.set()
        if self._ticker is not None:
            self._ticker.cancel()
        for call in tuple(self._calls.values()):
            self._finish(call, GrpcError("UNAVAILABLE", reason))
        self._transport.abort()

    # ---- members that stop responding

    def _begin_grace_period(self, call: GrpcCall) -> None:
        call.timer = self._loop.call_later(_GRACE_SECONDS, self._time_out, call)

    def _time_out(self, call: GrpcCall) -> None:
        if call in self._queued:
            reason = f"all {self._max_calls} streams that it allows stayed busy: send less at once, or raise its limit"
            self.cancel(call, GrpcError(NOT_PROCESSED, reason))
            return
        if call.stream >= self._first_unanswered_stream:
            # The member may be frozen. It gets no more calls until it has answered a new handshake.
            self.accepts_calls = False
            self._silent_ticks = max(self._silent_ticks, _PING_AFTER_TICKS - 1)
        self.cancel(call, GrpcError("DEADLINE_EXCEEDED", ""))

    def _tick(self) -> None:
        self._ticker = None
        if not self._calls:  # etcd rejects pings on an idle connection
            return
        self._ticker = self._loop.call_later(TICK_SECONDS, self._tick)
        self._silent_ticks += 1
        if self._silent_ticks == _PING_AFTER_TICKS:
            self._write(frames.encode_frame(frames.PING, 0, 0, bytes(8)))
        elif self._silent_ticks >= _CLOSE_AFTER_TICKS:
            self.close("the member did not answer a ping")

    # ---- sending

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", close_in_forks(transport))
        self._write(frames.PREFACE)
        self._write(
            frames.encode_settings({Setting.ENABLE_PUSH: 0, Setting.INITIAL_WINDOW_SIZE: STREAM_WINDOW})
        )
        self._write(frames.encode_window_update(0, frames.MAX_WINDOW - frames.DEFAULT_WINDOW))

    def _send_request(self, call: GrpcCall) -> None:
        while unsent := call.unsent:
            size = min(len(unsent), call.send_window, self._send_window, frames.DEFAULT_MAX_FRAME)
            if size <= 0:
                self._blocked[call.stream] = call
                return
            call.unsent = unsent[size:]
            call.send_window -= size
            self._send_window -= size
            flags = 0 if call.unsent or call.is_streaming else frames.END_STREAM
            self._write(frames.encode_frame(frames.DATA, flags, call.stream, unsent[:size]))

    def _send_blocked_requests(self) -> None:
        for stream, call in tuple(self._blocked.items()):
            if self._send_window <= 0:
                break
            self._send_request(call)
            if not call.unsent:
                del self._blocked[stream]

    def _refill_window(self, call: GrpcCall) -> None:
        if call.received_bytes >= STREAM_WINDOW // 4:
            self._write(frames.encode_window_update(call.stream, call.received_bytes))
            call.received_bytes = 0

    def _write(self, data: bytes) -> None:
        """The frames of one loop iteration share a system call."""
        if not self._output:
            self._loop.call_soon(self._flush)
        self._output.append(data)

    def _flush(self) -> None:
        output, self._output = self._output, []
        if not (self.close_reason or self._transport.is_closing()):
            self._transport.write(b"".join(output))

    # ---- receiving

    def connection_lost(self, exc: Exception | None) -> None:
        self.close(str(exc or "") or "the member closed the connection")
        self.closed.set()

    def data_received(self, data: bytes) -> None:
        self._silent_ticks = 0
        self._first_unanswered_stream = self._next_stream
        try:
            self._input = self._handle_frames(self._input + data)
        except (ConnectionFault, hpack.HpackError, struct.error) as error:
            self.close(
                f"the response is not valid HTTP/2 ({error}): check the port, and whether it needs TLS"
            )
        self._send_blocked_requests()

    def _handle_frames(self, data: bytes) -> bytes:
        """Returns the incomplete frame at the end."""
        position, size = 0, len(data)
        while (start := position + frames.HEADER_SIZE) <= size:
            length_and_type, flags, stream = _FRAME_HEADER.unpack_from(data, position)
            length = length_and_type >> 8
            if length > frames.DEFAULT_MAX_FRAME:
                raise ConnectionFault(ErrorCode.FRAME_SIZE_ERROR, "a frame is too long")
            if start + length > size:
                break
            position = start + length
            if (handle := self._HANDLERS.get(length_and_type & 0xFF)) is not None:
                handle(self, flags, stream & _MAX_STREAM_ID, data[start:position])
        return data[position:]

    def _on_data(self, flags: int, stream: int, payload: bytes) -> None:
        self._received_bytes += len(payload)
        if self._received_bytes >= STREAM_WINDOW:
            self._write(frames.encode_window_update(0, self._received_bytes))
            self._received_bytes = 0
        if (call := self._calls.get(stream)) is None:
            return
        call.received_bytes += len(payload)
        call.add_data(frames.strip_padding(payload, flags))
        if flags & frames.END_STREAM:
            self.cancel(call, GrpcError("UNAVAILABLE", "the response has no gRPC status"))
        elif call.messages:
            call.wake()
        else:
            self._refill_window(call)

    def _on_headers(self, flags: int, stream: int, payload: bytes) -> None:
        self._headers_end_stream = bool(flags & frames.END_STREAM)
        block = frames.strip_padding(payload, flags)
        self._on_continuation(flags, stream, block[_PRIORITY_BYTES:] if flags & frames.PRIORITIZED else block)

    def _on_continuation(self, flags: int, stream: int, payload: bytes) -> None:
        self._header_block += payload
        if not flags & frames.END_HEADERS:
            if len(self._header_block) > _MAX_HEADER_BYTES:
                raise ConnectionFault(ErrorCode.ENHANCE_YOUR_CALM, "the headers are too long")
            return
        # The headers of a cancelled call must be decoded too, because they change the decoder's table.
        headers = self._decoder.decode(self._header_block)
        self._header_block = b""
        if (call := self._calls.get(stream)) is None:
            return
        if (status := dict(headers).get(b":status", b"200")) != b"200":
            reason = f"a proxy or another server responded with HTTP status {status.decode('latin-1')}"
            self.cancel(
                call, _parse_status(headers, _STATUS_BY_HTTP_STATUS.get(status, "UNAVAILABLE"), reason)
            )
        elif self._headers_end_stream:
            end = self.cancel if call.unsent or call.is_streaming else self._finish
            end(call, _parse_status(headers, "UNAVAILABLE", "the response has no gRPC status"))

    def _on_reset(self, _flags: int, stream: int, payload: bytes) -> None:
        [code] = struct.unpack(">I", payload)
        if (call := self._calls.get(stream)) is not None:
            status = NOT_PROCESSED if code == ErrorCode.REFUSED_STREAM else "UNAVAILABLE"
            self._finish(call, GrpcError(status, f"the member reset the stream with code {code}"))

    def _on_settings(self, flags: int, _stream: int, payload: bytes) -> None:
        if flags & frames.ACK:
            return
        for setting, value in struct.iter_unpack(">HI", payload):
            if setting == Setting.MAX_CONCURRENT_STREAMS:
                self._max_calls = value
            elif setting == Setting.INITIAL_WINDOW_SIZE:
                for call in self._calls.values():
                    call.send_window += value - self._initial_send_window
                self._initial_send_window = value
        self._write(frames.encode_frame(frames.SETTINGS, frames.ACK, 0))
        if not self.handshake_ended.is_set():
            self.accepts_calls = True
            self.handshake_ended.set()
        self._start_queued_calls()

    def _on_ping(self, flags: int, _stream: int, payload: bytes) -> None:
        if not flags & frames.ACK:
            self._write(frames.encode_frame(frames.PING, frames.ACK, 0, payload))

    def _on_goaway(self, _flags: int, _stream: int, payload: bytes) -> None:
        [last_stream] = struct.unpack_from(">I", payload)
        reason = "the member is closing the connection"
        self.accepts_calls = False
        for call in tuple(self._calls.values()):
            if call.stream > last_stream:
                self._finish(call, GrpcError(NOT_PROCESSED, reason))
        if not self._calls:
            self.close(reason)
        self._start_queued_calls()

    def _on_window_update(self, _flags: int, stream: int, payload: bytes) -> None:
        [increment] = struct.unpack(">I", payload)
        if not stream:
            self._send_window += increment
        elif (call := self._calls.get(stream)) is not None:
            call.send_window += increment

    _HANDLERS: Final[dict[int, Callable[[GrpcConnection, int, int, bytes], None]]] = {
        frames.DATA: _on_data,
        frames.HEADERS: _on_headers,
        frames.CONTINUATION: _on_continuation,
        frames.RST_STREAM: _on_reset,
        frames.SETTINGS: _on_settings,
        frames.PING: _on_ping,
        frames.GOAWAY: _on_goaway,
        frames.WINDOW_UPDATE: _on_window_update,
    }


def _parse_status(trailers: hpack.Headers, default_status: str, default_detail: str) -> GrpcError | None:
    if (b"grpc-status", b"0") in trailers:
        return None
    found = dict(trailers)
    if b"grpc-status" not in found:
        return GrpcError(default_status, default_detail)
    status = _STATUS_BY_HEADER.get(found[b"grpc-status"], "UNKNOWN")
    return GrpcError(status, unquote(found.get(b"grpc-message", b"")))
