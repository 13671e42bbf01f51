"""Watch streams over HTTP. Streams share encoded event frames, and each stream writes once per flush round.

Source of the semantics: k8s.io/apiserver/pkg/endpoints/handlers/watch.go. Each event is encoded once per
representation, when the first stream writes it. A stream with a slow client only queues references to shared
events, and is closed when they exceed a count or size limit. Watch timeouts are handled in
`kube.apiserver.backend.watch`.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Sequence
from sys import intern
from time import perf_counter
from typing import Final

from msgspec import Raw, Struct

from kube.api import protobuf
from kube.api.resources import Resource
from kube.apimachinery.errors import ApiError
from kube.apimachinery.serializer import encode
from kube.apiserver.endpoints.encoding import protobuf_item
from kube.apiserver.endpoints.negotiation import Representation
from kube.apiserver.endpoints.tables import META_GROUP, TableMaker, partial_metadata
from kube.apiserver.http.compression import gzip_member
from kube.apiserver.http.framing import chunk
from kube.apiserver.http.messages import ConnectionDroppedError, StreamWriter
from kube.apiserver.storage.interface import StoredEvent
from kube.base.byte_limit import ByteLimit
from kube.base.cause import Tracer
from kube.base.logging import get_logger
from kube.base.metrics import Counter
from kube.client.interface import Request, WatchHandle

MAX_PENDING: Final = 10_000
"""The maximum number of events queued for a slow client, not counting the initial state."""
_LOG: Final = get_logger(__name__)
_WRITE: Final = 256 * 1024
"""The maximum bytes per write. Remaining events are written in a later event loop iteration."""
_TURN_SECONDS: Final = 0.001
_TURN_SECONDS_PER_EVENT: Final = 0.00002
"""Extra time budget per queued event, so that streams with a large backlog can catch up."""
_CHEAP_SECONDS: Final = 0.001
"""A flush round shorter than this is not followed by a pause."""
_MAX_REST_SECONDS: Final = 0.02


class _Event(Struct, frozen=True):
    type: str
    object: Raw


class _Write(Struct, frozen=True):
    """A batch of events and the encoded messages that a stream sends for them in one write."""

    events: list[StoredEvent]
    messages: Sequence[bytes]
    is_full: bool


def _plain_line(event: StoredEvent) -> bytes:
    return b'{"type":"%b","object":%b}\n' % (event.type.encode(), event.entry.encoded)


def _traced_line(event: StoredEvent, tracer: Tracer) -> bytes:
    headers = tracer.headers(event.entry.cause)
    return encode({"type": event.type, **headers, "object": Raw(event.entry.encoded)}) + b"\n"


def _plain_chunk(event: StoredEvent) -> bytes:
    return chunk(_plain_line(event))


def _line(type_: str, body: bytes) -> bytes:
    return encode(_Event(type_, Raw(body))) + b"\n"


def _protobuf_frame(event: StoredEvent) -> bytes:
    obj = event.entry.object
    return protobuf.watch_event(
        event.type, protobuf.envelope(obj.api_version, obj.kind, protobuf_item(event.entry))
    )


def _protobuf_line(type_: str, body: bytes) -> bytes:
    return protobuf.watch_event(type_, protobuf.json_to_protobuf(body))


class Frames:
    """Encodes the frames of one watch for its representation and transport.

    Frames are shared between streams with the same representation. The exception is a stream's first Table,
    which carries the column definitions.
    """

    def __init__(
        self,
        form: Representation,
        resource: Resource,
        include: str,
        now: Callable[[], float],
        *,
        chunked: bool,
        gzipped: bool = False,
        tracer: Tracer | None = None,
    ) -> None:
        """`resource` is the watched resource. `now` is used to compute the ages shown in Tables.

        `chunked` frames are parts of one HTTP body and may be written together; otherwise each frame is a
        WebSocket message. `gzipped` frames are compressed and chunked per write. With a `tracer`, each plain
        JSON event carries its trace context, for components in other processes.
        """
        self._chunked = chunked
        self._gzipped = gzipped
        wrapped = chunked and not gzipped
        self._wrap: Callable[[bytes], bytes] = chunk if wrapped else bytes
        self._first = False
        self._now = now
        self._line = _protobuf_line if form.media == "protobuf" else _line
        self._make: Callable[[StoredEvent], bytes]
        if form.transform == "Table":
            self._tables = TableMaker(resource.printer, include, form.version)
            self._first = True
            kind, self._make = f"table {form.version} {include}", self._table
        elif form.transform:
            self._version = f"{META_GROUP}/{form.version}"
            kind, self._make = f"{form.media} metadata {form.version}", self._metadata
        elif form.media == "protobuf":
            kind, self._make = "protobuf", lambda event: self._wrap(_protobuf_frame(event))
        elif tracer is not None:
            kind, self._make = "traced", lambda event: self._wrap(_traced_line(event, tracer))
        else:
            kind, self._make = "plain", _plain_chunk if wrapped else _plain_line
        self._key = intern(f"{kind} {wrapped}")
        self.shared = self._key if chunked and not self._first else None
        """A key common to all streams that write identical frames for the same events, or None if writes
        cannot be shared.
        """

    def write_of(self, events: list[StoredEvent]) -> _Write:
        """Encodes as many leading events as fit in one write, but at least one."""
        frames: list[bytes] = []
        size = 0
        for event in events:
            frames.append(self._frame(event))
            size += len(frames[-1])
            if size >= _WRITE:
                break
        messages = [self._pack(b"".join(frames))] if self._chunked else frames
        return _Write(events[: len(frames)], messages, size >= _WRITE)

    def _frame(self, event: StoredEvent) -> bytes:
        if self._first:
            self._first, self.shared = False, self._key if self._chunked else None
            return self._wrap(self._table_line(event, columns=True))
        return event.view(self._key, self._make)

    def error(self, error: ApiError) -> bytes:
        return self._pack(self._wrap(self._line("ERROR", encode(error.to_status()))))

    def _pack(self, frames: bytes) -> bytes:
        """Compresses and chunks the frames of one write if the stream is gzipped."""
        return chunk(gzip_member(frames)) if self._gzipped else frames

    def _table(self, event: StoredEvent) -> bytes:
        return self._wrap(self._table_line(event, columns=False))

    def _table_line(self, event: StoredEvent, *, columns: bool) -> bytes:
        table = self._tables.of_object(event.entry.object, None, self._now(), columns=columns)
        return _line(event.type, encode(table))

    def _metadata(self, event: StoredEvent) -> bytes:
        return self._wrap(self._line(event.type, encode(partial_metadata(event.entry.object, self._version))))


class Flusher:
    """Schedules the writes of all watch streams so that they do not starve other tasks.

    Under light load, streams write in the next event loop iteration. If many streams have events, a round
    spans several iterations, each with a time budget. If more events arrive during a round, it is followed by
    a pause as long as the round took. The next round sends everything that accumulated in one write per
    stream, so the cost per event falls as load rises.
    """

    def __init__(self, *, watches_first: bool = False) -> None:
        self._watches_first = watches_first
        self._due: deque[WatchStream] = deque()
        """The streams still to be flushed in the current round."""
        self._next: list[WatchStream] = []
        """The streams to flush in the next round."""
        self._scheduled = False
        self._spent = 0.0
        self._last: dict[str, _Write] = {}
        """Caches the latest write of this round for each `Frames.shared` key, so that identical streams can
        reuse it.
        """

    def schedule(self, stream: "WatchStream") -> None:
        """Queues the stream for the next flush round."""
        self._next.append(stream)
        if not self._scheduled:
            self._scheduled = True
            asyncio.get_running_loop().call_soon(self._begin)

    def goes_before_response(self, call: Request) -> bool:
        """Returns whether pending watch events must be flushed before responding to this request.

        Operators such as Kueue ignore objects whose namespace is not in their cache yet. A new Namespace's
        event must therefore be sent before the events of its first objects, not in the same round.
        """
        return self._watches_first or (call.verb == "create" and call.resource.kind == "Namespace")

    async def flush(self) -> None:
        """Writes all pending events to their sockets immediately, as far as the clients can accept them."""
        if streams := dict.fromkeys((*self._due, *self._next)):
            for stream in streams:
                stream.flush()
            await asyncio.sleep(0)  # uvloop sends at the end of an iteration, in arbitrary socket order

    def _begin(self) -> None:
        self._due.extend(self._next)
        self._next.clear()
        self._spent = 0.0
        self._turn()

    def _turn(self) -> None:
        due = self._due
        begin = now = perf_counter()  # loop.time() does not advance within an iteration
        until = begin + _TURN_SECONDS + due[0].waiting * _TURN_SECONDS_PER_EVENT
        while due:
            try:
                due.popleft().flush()
            except Exception as error:  # noqa: BLE001  # other streams must continue
                _LOG.error("watch stream could not be written", exc_info=error)
            now = perf_counter()
            if now >= until:
                break
        self._spent += now - begin
        loop = asyncio.get_running_loop()
        if due:
            loop.call_soon(self._turn)
            return
        self._last.clear()
        if self._next:
            rest = self._spent if self._spent >= _CHEAP_SECONDS else 0.0
            loop.call_later(min(rest, _MAX_REST_SECONDS), self._begin)
        else:
            self._scheduled = False

    def next_write(self, frames: Frames, events: list[StoredEvent]) -> _Write:
        """Returns the next write for these events. Consecutive streams with the same format and events share it."""
        key = frames.shared
        if key is None:
            return frames.write_of(events)
        last = self._last.get(key)
        if last is None or last.events != (events[: len(last.events)] if last.is_full else events):
            last = self._last[key] = frames.write_of(events)
        return last


class WatchStream:
    """Connects one watch to its client. It is both the watch's event sink and the HTTP stream's source.

    Events that arrive before the stream opens are queued. The watch is cancelled if the client disconnects or
    the server stops. When the watch closes, the stream sends its error, if any, and closes too.
    """

    def __init__(self, frames: Frames, flusher: Flusher, sent: Counter) -> None:
        """``sent`` is the metric that counts sent events."""
        self._sent = sent
        self._frames = frames
        self._flusher = flusher
        self._pending: list[StoredEvent] = []
        self._limit = ByteLimit(StoredEvent.kept_bytes)
        self._initial = 0
        self._live = False
        self._scheduled = False
        self._ended = False
        self._error: ApiError | None = None
        self._writer: StreamWriter | None = None
        self._finish: Callable[[], None] | None = None
        self._handle: WatchHandle | None = None

    @property
    def waiting(self) -> int:
        """The number of events not yet written."""
        return len(self._pending)

    def started(self, handle: WatchHandle) -> None:
        """Called once the initial state has been delivered. Only later events count toward the queue limit."""
        self._live = True
        self._initial = len(self._pending)
        if not self._ended:
            self._handle = handle

    # -- watch sink

    def deliver(self, events: Sequence[StoredEvent]) -> bool:
        waiting = len(self._pending)  # queued for a flush round or for a slow client
        self._pending.extend(events)
        if self._live and (
            len(self._pending) - self._initial > MAX_PENDING or self._limit.is_exceeded(waiting, events)
        ):
            self._overrun()
            return False
        if not waiting:
            self._schedule()
        return True

    def closed(self, error: ApiError | None) -> None:
        self._ended = True
        self._handle = None
        self._error = error
        self._schedule()

    # -- HTTP stream source

    def opened(self, writer: StreamWriter, finish: Callable[[], None]) -> None:
        self._writer = writer
        self._finish = finish
        self._schedule()

    def resumed(self) -> None:
        self._schedule()

    def lost(self) -> None:
        self._writer = None
        self._finish = None
        self._pending.clear()
        if self._handle is not None:
            self._handle.cancel()
            self._handle = None

    def _overrun(self) -> None:
        """Disconnects a client that has fallen too far behind. It will resume from its last resourceVersion."""
        self._pending.clear()
        self._ended = True
        self._handle = None
        if (writer := self._writer) is not None:
            self._writer = self._finish = None
            writer.abort()

    def _schedule(self) -> None:
        if not self._scheduled and self._writer is not None:
            self._scheduled = True
            self._flusher.schedule(self)

    def flush(self) -> None:
        """Writes pending events, as far as the client can accept them."""
        self._scheduled = False
        writer, pending = self._writer, self._pending
        if writer is None or writer.congested:
            return
        try:
            if pending:
                write = self._flusher.next_write(self._frames, pending)
                count = len(write.events)
                del pending[:count]
                if self._initial:
                    self._initial = max(self._initial - count, 0)
                self._sent.value += count
                for message in write.messages:
                    writer.write(message)
        except Exception as error:  # noqa: BLE001  # otherwise the stream would stay open but silent
            _LOG.error("watch event could not be encoded", exc_info=error)
            self.lost()
            writer.abort()
            return
        if pending:
            if not writer.congested:
                self._schedule()
        elif self._ended:
            self._end(writer)

    def _end(self, writer: StreamWriter) -> None:
        if isinstance(self._error, ConnectionDroppedError):
            self._writer = self._finish = None
            writer.abort()
            return
        if self._error is not None:
            writer.write(self._frames.error(self._error))
        finish, self._finish, self._writer = self._finish, None, None
        if finish is not None:
            finish()
