"""Watch streams over HTTP. Streams share the encoded frames of events, and write once in each round.

Source of the semantics: k8s.io/apiserver/pkg/endpoints/handlers/watch.go. A frame is encoded when the first
stream writes it, once for each event and representation. A stream whose client does not read keeps only
references to shared events, and is closed when they are too many or too large. `kube.apiserver.backend.watch` ends
watches after their time.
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
"""The most events that wait for a slow client, not counting the initial state."""
_LOG: Final = get_logger(__name__)
_WRITE: Final = 256 * 1024
"""Bytes of one write. The rest follows in the next turn of the event loop."""
_TURN_SECONDS: Final = 0.001
_TURN_SECONDS_PER_EVENT: Final = 0.00002
"""Additional time for each waiting event, so that streams with many events can catch up."""
_CHEAP_SECONDS: Final = 0.001
"""A shorter round needs no pause."""
_MAX_REST_SECONDS: Final = 0.02


class _Event(Struct, frozen=True):
    type: str
    object: Raw


class _Write(Struct, frozen=True):
    """Some events, and the messages that a stream sends for them in one turn."""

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
    """Makes the frames of one watch, in its representation and transport.

    Other streams of the same representation share the frames. Only the first Table of a stream is its own,
    because it has the column definitions.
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
        """`resource` is the row of the objects. `now` is read for the ages in tables.

        `chunked` frames are parts of one body and may be written together. Otherwise each frame is a message.
        `gzipped` frames become a chunk only when they are packed for a write. With a `tracer`, each event in
        plain JSON names its trace, for a component of another process.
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
        """The key of streams that write the same frames for the same events; None if there are none."""

    def write_of(self, events: list[StoredEvent]) -> _Write:
        """The write with as many of the first events as fit into it, and at least one."""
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
        """The joined frames of one write, as they are sent."""
        return chunk(gzip_member(frames)) if self._gzipped else frames

    def _table(self, event: StoredEvent) -> bytes:
        return self._wrap(self._table_line(event, columns=False))

    def _table_line(self, event: StoredEvent, *, columns: bool) -> bytes:
        table = self._tables.of_object(event.entry.object, None, self._now(), columns=columns)
        return _line(event.type, encode(table))

    def _metadata(self, event: StoredEvent) -> bytes:
        return self._wrap(self._line(event.type, encode(partial_metadata(event.entry.object, self._version))))


class Flusher:
    """Schedules the writes of all streams, so that other work gets its turns too.

    As long as writing is cheap, streams write in the next turn of the event loop. If many streams have
    events, each turn writes as many as its time allows. If further events arrive during such a round, a pause
    follows that is as long as the round took. The next round has the events of both in one write per stream, so
    the cost per event falls with the load.
    """

    def __init__(self, *, watches_first: bool = False) -> None:
        self._watches_first = watches_first
        self._due: deque[WatchStream] = deque()
        """The streams of this round."""
        self._next: list[WatchStream] = []
        """The streams of the next round, after the pause."""
        self._scheduled = False
        self._spent = 0.0
        self._last: dict[str, _Write] = {}
        """The last write of this round, by the common key of the streams that could use it."""

    def schedule(self, stream: "WatchStream") -> None:
        """Write the stream's events soon."""
        self._next.append(stream)
        if not self._scheduled:
            self._scheduled = True
            asyncio.get_running_loop().call_soon(self._begin)

    def goes_before_response(self, call: Request) -> bool:
        """Whether waiting events must be flushed before this request gets its response.

        Operators such as Kueue ignore an object whose namespace their cache lacks. So the event of a new
        namespace must not wait for a round that also has the events of its first objects.
        """
        return self._watches_first or (call.verb == "create" and call.resource.kind == "Namespace")

    async def flush(self) -> None:
        """Put the events that wait for a round on their sockets now, as far as the clients accept them."""
        if streams := dict.fromkeys((*self._due, *self._next)):
            for stream in streams:
                stream.flush()
            await asyncio.sleep(0)  # uvloop sends at the end of a turn, in no fixed order of sockets

    def _begin(self) -> None:
        self._due.extend(self._next)
        self._next.clear()
        self._spent = 0.0
        self._turn()

    def _turn(self) -> None:
        due = self._due
        begin = now = perf_counter()  # the loop's own time does not advance within a turn
        until = begin + _TURN_SECONDS + due[0].waiting * _TURN_SECONDS_PER_EVENT
        while due:
            try:
                due.popleft().flush()
            except Exception as error:  # noqa: BLE001  # other streams must go on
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
        """The write that begins with these events. Equal streams that follow each other share it."""
        key = frames.shared
        if key is None:
            return frames.write_of(events)
        last = self._last.get(key)
        if last is None or last.events != (events[: len(last.events)] if last.is_full else events):
            last = self._last[key] = frames.write_of(events)
        return last


class WatchStream:
    """One watch and its client: the sink of the watch, and the source of the HTTP stream.

    Events that arrive before the stream is open wait. If the client disconnects or the server stops, the
    watch is cancelled. If the watch ends, the stream ends too, after the error if there is one.
    """

    def __init__(self, frames: Frames, flusher: Flusher, sent: Counter) -> None:
        """``sent`` counts the events."""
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
        """Events that are not written yet."""
        return len(self._pending)

    def started(self, handle: WatchHandle) -> None:
        """Called when the initial state is delivered. Events after it count for the limit."""
        self._live = True
        self._initial = len(self._pending)
        if not self._ended:
            self._handle = handle

    # -- the sink

    def deliver(self, events: Sequence[StoredEvent]) -> bool:
        waiting = len(self._pending)  # for their turn, or for a client that does not read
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

    # -- the source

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
        """Close the connection of a client that does not read. It will resume from its last version."""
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
        """Write the new events, as far as the client accepts them."""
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
        except Exception as error:  # noqa: BLE001  # without this the stream would stay open and silent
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
