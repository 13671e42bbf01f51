"""A low-overhead gRPC client: it builds each frame once, and decodes only the part of a response that it checks.

It implements just enough HTTP/2 (RFC 9113) and gRPC to keep streams busy: no padding, continuation frames or
priorities. The run fails on any other frame, and on any status but OK.
"""

import asyncio
import operator
import struct
import time
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, Protocol, cast

lazy import hpack

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
END_STREAM, END_HEADERS, PADDED, ACK = 1, 4, 8, 1
NO_ERROR = bytes(4)
_HEAD = struct.Struct(">HBBBI")
"""Length in 16 and 8 bits, type, flags, stream."""
_GRPC_HEAD = struct.Struct(">BI")
MAX_WINDOW = 2**31 - 1
REPLENISH = 64 << 20
"""The connection's flow control window is replenished after this many received bytes."""


class Workload(Protocol):
    """Builds the next request of a closed-loop client, and checks the response."""

    def request(self, client: int) -> bytes | None:
        """Returns the next message, or None when the client is done."""
        ...

    def answer(self, client: int, message: bytes) -> None:
        """Raises ValueError for a wrong response."""
        ...


class RpcError(Exception):
    """The server rejected a call, or sent a frame that this client does not support."""


def frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    length = len(payload)
    return _HEAD.pack(length >> 8, length & 0xFF, kind, flags, stream) + payload


def message_frame(message: bytes) -> bytes:
    """Returns an uncompressed gRPC message as the payload of a DATA frame."""
    return _GRPC_HEAD.pack(0, len(message)) + message


class Connection(asyncio.Protocol):
    """One HTTP/2 connection, whose requests all call the same method."""

    def __init__(self, authority: str, method: str) -> None:
        """``method`` is a path: ``/package.Service/Method``."""
        self.ready: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        """Done when the server has sent its settings."""
        self.failed: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        """Fails with the error that closed the connection."""
        self._headers = [
            (":method", "POST"),
            (":scheme", "http"),
            (":path", method),
            (":authority", authority),
            ("te", "trailers"),
            ("content-type", "application/grpc"),
        ]
        self._encoder = hpack.Encoder()
        self._decoder = hpack.Decoder()
        self._good: set[bytes] = set()
        """Header blocks known to mean OK. Valid until the decoder's dynamic table changes."""
        self._first = self._encoder.encode(self._headers)
        self._block = self._encoder.encode(self._headers)
        """Contains only references to the table entries that the first request added."""
        self._buffer = b""
        self._next_stream = 1
        self._window = 65_535
        self._stream_window = 65_535
        self._held: deque[bytes] = deque()
        """Messages that are waiting for the server's flow control window."""
        self._received = 0
        self._out: list[bytes] = []

    # ---- callbacks, for subclasses

    def on_message(self, stream: int, message: bytes) -> None:
        """Called for each message of a stream."""

    def on_end(self, stream: int) -> None:
        """Called when a stream ends with OK."""

    def ended(self, stream: int) -> bool:  # noqa: ARG002  # subclasses need it
        """Whether the stream's response is complete."""
        return False

    # ---- sending

    def open(self, message: bytes, *, end: bool = True) -> int:
        """Open a stream with a message. The data is buffered until ``flush``."""
        stream = self._next_stream
        self._next_stream += 2
        block = self._block if stream > 1 else self._first
        self._out.append(frame(HEADERS, END_HEADERS, stream, block))
        self.send(stream, message, end=end)
        return stream

    def send(self, stream: int, message: bytes, *, end: bool = False) -> None:
        payload = message_frame(message)
        if len(payload) > min(self._stream_window, 16_384):
            raise RpcError(f"a message of {len(payload)} bytes is not for this client")
        data = frame(DATA, END_STREAM if end else 0, stream, payload)
        if self._held or len(payload) > self._window:
            self._held.append(data)
        else:
            self._window -= len(payload)
            self._out.append(data)

    def flush(self) -> None:
        if self._out:
            self._transport.write(b"".join(self._out))
            self._out = []

    def close(self) -> None:
        if not self.failed.done():
            self.failed.set_result(None)
        self._transport.close()

    # ---- receiving

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        settings = struct.pack(">HIHI", 4, MAX_WINDOW, 5, 1 << 20)  # INITIAL_WINDOW_SIZE, MAX_FRAME_SIZE
        self._out += [
            PREFACE,
            frame(SETTINGS, 0, 0, settings),
            frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", MAX_WINDOW - 65_535)),
        ]
        self.flush()

    def connection_lost(self, exc: Exception | None) -> None:
        self._fail(exc or ConnectionError("the server hung up"))

    def data_received(self, data: bytes) -> None:
        try:
            self._parse(self._buffer + data if self._buffer else data)
        except Exception as error:  # noqa: BLE001  # raised again where the run waits
            self._fail(error)
            self._transport.abort()
        else:
            self.flush()

    def _fail(self, error: Exception) -> None:
        for future in (self.ready, self.failed):
            if not future.done():
                future.set_exception(error)
                future.exception()  # nothing awaits it if the attempt to connect was cancelled

    def _parse(self, buffer: bytes) -> None:
        at, size = 0, len(buffer)
        unpack = _HEAD.unpack_from
        while at + 9 <= size:
            high, low, kind, flags, stream = unpack(buffer, at)
            end = at + 9 + (high << 8 | low)
            if end > size:
                break
            if kind == DATA:
                if flags & PADDED:
                    raise RpcError("padded data")
                self._on_data(stream, buffer[at + 9 : end])
            elif kind == HEADERS:
                if flags != END_HEADERS and flags != END_HEADERS | END_STREAM:
                    raise RpcError("headers in pieces, padded or with priorities")
                self._on_headers(stream, buffer[at + 9 : end], flags)
            else:
                self._on_control(kind, flags, stream, buffer[at + 9 : end])
            at = end
        self._buffer = buffer[at:]

    def _on_data(self, stream: int, payload: bytes) -> None:
        self._received += len(payload)
        if self._received > REPLENISH:
            self._out.append(frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", self._received)))
            self._received = 0
        self.on_data(stream, payload)

    def on_data(self, stream: int, payload: bytes) -> None:
        """Called with a chunk of a stream, which consists of messages with a five-byte prefix each."""

    def _on_headers(self, stream: int, block: bytes, flags: int) -> None:
        if block not in self._good:
            table = self._decoder.header_table.dynamic_entries
            before = list(table)
            fields = {str(name): str(value) for name, value in self._decoder.decode(block)}
            status = fields.get("grpc-status", "0" if fields.get(":status") == "200" else "")
            if status != "0":
                raise RpcError(f"status {status}: {fields.get('grpc-message', fields)}")
            if len(table) == len(before) and all(map(operator.is_, table, before)):
                self._good.add(block)
            else:
                self._good.clear()  # the dynamic table has changed, so the known bytes mean something else
        if flags & END_STREAM:
            self.on_end(stream)

    def _on_control(self, kind: int, flags: int, stream: int, payload: bytes) -> None:
        if kind == SETTINGS and not flags & ACK:
            self._on_settings(payload)
            self._out.append(frame(SETTINGS, ACK, 0, b""))
            if not self.ready.done():
                self.ready.set_result(None)
        elif kind == PING and not flags & ACK:
            self._out.append(frame(PING, ACK, 0, payload))
        elif kind == WINDOW_UPDATE and stream == 0:
            self._window += int.from_bytes(payload)
            while self._held and len(self._held[0]) - 9 <= self._window:
                data = self._held.popleft()
                self._window -= len(data) - 9
                self._out.append(data)
        elif kind == RST_STREAM and payload == NO_ERROR and self.ended(stream):
            pass  # grpc-go may respond before it has read the end of the request (RFC 9113 §8.1)
        elif kind in {RST_STREAM, GOAWAY}:
            raise RpcError(f"frame {kind} on stream {stream}: {payload!r}")

    def _on_settings(self, payload: bytes) -> None:
        for name, value in struct.iter_unpack(">HI", payload):
            if name == 1 and value < 4096:
                raise RpcError(f"a table of {value} bytes for headers is not for this client")
            if name == 4:
                self._stream_window = value


class Caller(Connection):
    """Unary calls in a closed loop: each client sends its next request after the previous response."""

    def __init__(
        self, authority: str, method: str, workload: Workload, clients: range, latencies: list[float]
    ) -> None:
        super().__init__(authority, method)
        self.done: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._workload = workload
        self._clients = clients
        self._latencies = latencies
        self._calls: dict[int, tuple[int, float]] = {}
        """Maps each stream to its client and the time of the request."""
        self._answers: dict[int, bytes] = {}

    def start(self) -> None:
        for client in self._clients:
            self.ask(client)
        self.flush()

    def ask(self, client: int) -> None:
        """Send the client's next request. Sets ``done`` when no client has a request left or in flight."""
        message = self._workload.request(client)
        if message is not None:
            self._calls[self.open(message)] = (client, time.perf_counter())
        elif not self._calls and not self.done.done():
            self.done.set_result(None)

    def on_data(self, stream: int, payload: bytes) -> None:
        so_far = self._answers.get(stream)
        self._answers[stream] = payload if so_far is None else so_far + payload

    def ended(self, stream: int) -> bool:
        return stream < self._next_stream and stream not in self._calls

    def on_end(self, stream: int) -> None:
        answer = self._answers.pop(stream)
        if len(answer) != 5 + int.from_bytes(answer[1:5]):
            raise RpcError("an answer is not one message")
        client, asked = self._calls.pop(stream)
        self._latencies.append(time.perf_counter() - asked)
        self._workload.answer(client, answer[5:])
        self.ask(client)


class Duplex(Connection):
    """Streams that stay open; each message goes to the stream's own receiver."""

    def __init__(self, authority: str, method: str) -> None:
        super().__init__(authority, method)
        self._receivers: dict[int, Callable[[bytes], None]] = {}
        self._rest: dict[int, bytes] = {}

    def begin(self, message: bytes, receiver: Callable[[bytes], None]) -> int:
        stream = self.open(message, end=False)
        self._receivers[stream] = receiver
        return stream

    def on_data(self, stream: int, payload: bytes) -> None:
        rest = self._rest.pop(stream, b"")
        if rest:
            payload = rest + payload
        at, size = 0, len(payload)
        receiver = self._receivers[stream]
        while at + 5 <= size:
            end = at + 5 + int.from_bytes(payload[at + 1 : at + 5])
            if end > size:
                break
            receiver(payload[at + 5 : end])
            at = end
        if at < size:
            self._rest[stream] = payload[at:]

    def on_end(self, stream: int) -> None:
        raise RpcError(f"stream {stream} ended")


async def connect[C: Connection](port: int, make: Callable[[], C]) -> C:
    """Raises the connection's error if it fails."""
    _, connection = await asyncio.get_running_loop().create_connection(make, "127.0.0.1", port)
    try:
        await connection.ready
    except asyncio.CancelledError:
        connection.close()
        raise
    return connection


async def during[R](work: Awaitable[R], connections: Sequence[Connection]) -> R:
    """Return the result of ``work``, or raise the error of a connection that fails first."""
    done: asyncio.Future[R] = asyncio.ensure_future(work)
    failures = [connection.failed for connection in connections]
    either: list[asyncio.Future[Any]] = [done, *failures]
    await asyncio.wait(either, return_when=asyncio.FIRST_COMPLETED)
    for failure in failures:
        if failure.done():
            done.cancel()
            failure.result()
    return done.result()


class _Once:
    def __init__(self, message: bytes) -> None:
        self._left = [message]
        self.answers: list[bytes] = []

    def request(self, client: int) -> bytes | None:  # noqa: ARG002  # there is only one client
        return self._left.pop() if self._left else None

    def answer(self, client: int, message: bytes) -> None:  # noqa: ARG002  # there is only one client
        self.answers.append(message)


async def call(port: int, method: str, message: bytes) -> bytes:
    """Makes one unary call on a new connection."""
    once = _Once(message)
    caller = await connect(port, lambda: Caller(f"127.0.0.1:{port}", method, once, range(1), []))
    caller.start()
    try:
        await during(caller.done, [caller])
    finally:
        caller.close()
    return once.answers[0]
