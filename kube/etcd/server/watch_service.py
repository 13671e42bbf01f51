"""etcd's Watch service: many watches on one stream.

The store delivers each watch's events to a queue. One task per stream sends the queued events as fast as the
client reads them.

A stream's queues share a size limit. A watch that hits the limit is paused until its queue has drained. It
then reads the missed events from history, or is cancelled if they have been compacted. A slow client
therefore uses bounded memory and never delays other clients.
"""

from collections import deque
from collections.abc import Sequence
from typing import Final

from kube.base.cache import LruCache
from kube.base.concurrency.tasks import TaskOwner
from kube.base.unpatched import asyncio
from kube.etcd.protobuf import messages
from kube.etcd.server.calls import StreamingCall
from kube.etcd.server.convert import to_key_value_message
from kube.etcd.server.service import GrpcService
from kube.store.errors import CompactedError, SlowWatcherError, StoppedError, StoreError
from kube.store.kv import ALL_KEYS_END, Event, EventType, WatchBatch, WatchFilter, WatchStream
from kube.store.local import LocalStore

MAX_PENDING: Final = 10_000
"""The maximum number of events queued on one stream."""
MAX_PENDING_BYTES: Final = 16_777_216
"""The maximum bytes of keys and values queued on one stream."""
FRAGMENT_BYTES: Final = 2_097_152
"""A response larger than this many bytes is split if the watch allows fragments. The value is etcd's request
size limit plus its gRPC overhead.
"""
_MAX_EVENTS_PER_RESPONSE: Final = 1_000
"""The maximum number of events per response, unless a single revision has more."""
_MAX_BYTES_PER_RESPONSE: Final = 1_048_576
"""The maximum bytes of keys and values per response, chosen to stay below the 4 MiB that gRPC clients accept
by default. The events of one revision may exceed this limit.
"""
_MAX_QUEUED_CONTROL_RESPONSES: Final = 128
"""The maximum number of queued control responses before the stream stops reading requests (etcd's ctrlStreamBufLen)."""
_ENCODED_BATCH_CACHE_SIZE: Final = 64
"""The number of encoded batches to cache for other watches that get the same events."""
_ENCODED_FRAGMENT_FLAG: Final = messages.WatchResponse(fragment=True).SerializeToString()
NO_WATCH_ID: Final = -1
"""The watch ID of a response that is not about a specific watch."""

DUPLICATE_ID: Final = "mvcc: duplicate watch ID provided on the WatchStream"
EMPTY_RANGE: Final = "mvcc: watcher range is empty"


def build_event_message(event: Event, *, prev_kv: bool) -> messages.Event:
    """Converts an event to its protobuf message. For a deletion, ``kv`` has only the key and the revision."""
    prev = event.prev_kv if prev_kv else None
    return messages.Event(
        type=event.type,
        kv=messages.KeyValue(key=event.kv.key, mod_revision=event.kv.mod_revision)
        if event.type is EventType.DELETE
        else to_key_value_message(event.kv),
        prev_kv=None if prev is None else to_key_value_message(prev),
    )


class EventEncoder:
    """Encodes the ``events`` field of a WatchResponse. Watches on the same range share a batch, which is
    encoded only once.
    """

    def __init__(self) -> None:
        self._known: LruCache[tuple[int, bool], tuple[tuple[Event, ...], bytes]] = LruCache(
            _ENCODED_BATCH_CACHE_SIZE, 4 * _MAX_BYTES_PER_RESPONSE, lambda _, known: len(known[1])
        )
        """Caches encoded batches by the id() of their events tuple. Each entry keeps a reference to the
        tuple, so that Python can't reuse its ID.
        """

    def encode(self, events: tuple[Event, ...], *, prev_kv: bool) -> bytes:
        known = self._known.get((id(events), prev_kv))
        if known is not None:
            return known[1]
        encoded = encode_events(events, prev_kv=prev_kv)
        self._known[id(events), prev_kv] = (events, encoded)
        return encoded


def encode_events(events: Sequence[Event], *, prev_kv: bool) -> bytes:
    return messages.WatchResponse(
        events=[build_event_message(event, prev_kv=prev_kv) for event in events]
    ).SerializeToString()


def estimate_event_size(event: Event, *, prev_kv: bool) -> int:
    """Returns the approximate size in bytes of an event in a response."""
    prev = event.prev_kv if prev_kv else None
    return 64 + len(event.kv.key) + len(event.kv.value) + (0 if prev is None else len(prev.value))


def split_into_batches(
    events: tuple[Event, ...],
    most: int = _MAX_EVENTS_PER_RESPONSE,
    most_bytes: int = _MAX_BYTES_PER_RESPONSE,
    *,
    prev_kv: bool = False,
) -> list[tuple[Event, ...]]:
    """Splits events into batches of roughly ``most`` events or ``most_bytes`` bytes. Events with the same
    revision always go in the same batch.
    """
    if len(events) == 1:
        return [events]
    found: list[tuple[Event, ...]] = []
    start = size = revision = 0
    for index, event in enumerate(events):
        size += estimate_event_size(event, prev_kv=prev_kv)
        is_full = index - start >= most or size > most_bytes
        if is_full and index > start and event.kv.mod_revision != revision:
            found.append(events[start:index])
            start, size = index, estimate_event_size(event, prev_kv=prev_kv)
        revision = event.kv.mod_revision
    return [*found, events[start:] if start else events]


def encode_event_fragments(events: tuple[Event, ...], most: int, *, prev_kv: bool) -> list[bytes]:
    """Encodes events into fragments of at most ``most`` bytes. A single event may be larger."""
    pieces: list[bytes] = []
    piece = b""
    for event in events:
        encoded = encode_events((event,), prev_kv=prev_kv)
        if piece and len(piece) + len(encoded) > most:
            pieces.append(piece)
            piece = b""
        piece += encoded
    return [*pieces, piece]


def watched_range(request: messages.WatchCreateRequest) -> tuple[bytes, bytes]:
    """Returns the watch's (key, range_end). As in etcd, an empty key means the smallest key."""
    return request.key or b"\0", request.range_end


def validate_watch_create_request(
    request: messages.WatchCreateRequest, taken: dict[int, StreamedWatch]
) -> str:
    """Returns etcd's message for why the watch is rejected, or an empty string."""
    key, end = watched_range(request)
    if end and end != ALL_KEYS_END and key >= end:
        return EMPTY_RANGE
    return DUPLICATE_ID if request.watch_id and request.watch_id in taken else ""


class StreamedWatch:
    """One watch on a stream. Every event up to ``revision`` has either been sent or is queued in
    ``pending``.
    """

    def __init__(self, id_: int, request: messages.WatchCreateRequest) -> None:
        self.id = id_
        self.key, self.range_end = watched_range(request)
        self.prev_kv = request.prev_kv
        self.progress_notify = request.progress_notify
        self.fragment = request.fragment
        self.filters = tuple(WatchFilter(each) for each in request.filters if each in {0, 1})
        self.revision = 0
        self.announced = False
        self.head = messages.WatchResponse(watch_id=id_).SerializeToString()
        """The encoded watch ID field, which all of this watch's responses share."""
        self.pending: deque[tuple[WatchBatch, int]] = deque()
        """The queued batches, each with its size in bytes."""
        self.handle: WatchStream | None = None
        self.subscribing: asyncio.Task[None] | None = None
        self.resume_revision = 0
        """If the watch is paused because its queue (``pending``) is full, the revision from which it will
        resume. Otherwise 0.
        """
        self.registered: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    def unsubscribe(self) -> None:
        """Unsubscribes from the store, so that no more events arrive."""
        if self.subscribing is not None:
            self.subscribing.cancel()
        if self.handle is not None:
            self.handle.cancel()
            self.handle = None

    def mark_registered(self) -> None:
        if not self.registered.done():
            self.registered.set_result(None)


class WatchSession:
    """The watches of one stream."""

    def __init__(
        self, store: LocalStore, service: GrpcService, call: StreamingCall, encoder: EventEncoder
    ) -> None:
        self._store = store
        self._service = service
        self._call = call
        self._encoder = encoder
        self._watches: dict[int, StreamedWatch] = {}
        self._next_id = 0
        self._pending = 0
        """The total number of events in all queues."""
        self._pending_bytes = 0
        self._weighed: tuple[WatchBatch | None, bool, int] = (None, False, 0)
        self._header = (0, 0, b"")
        """The revision, term and encoded form of the last response header."""
        self._control: deque[messages.WatchResponse] = deque()
        self._ready: dict[StreamedWatch, None] = {}
        """Watches with batches in their queues."""
        self._progress_of: dict[StreamedWatch, None] = {}
        """The watches that still have to report their revision before the client's progress request can be answered."""
        self._progress_wanted = False
        self._work: asyncio.Future[None] | None = None
        self._control_room: asyncio.Future[None] | None = None
        self._tasks = TaskOwner("watches", self._on_task_error)

    async def run(self) -> None:
        """Serves the stream until the client closes it. An exception ends all of its watches."""
        self._tasks.start(self._run_writer(), name="write")
        try:
            async for request in self._call:
                await self._handle_request(request)
                while len(self._control) > _MAX_QUEUED_CONTROL_RESPONSES:
                    self._control_room = asyncio.get_running_loop().create_future()
                    await self._control_room
        finally:
            for watch in self._watches.values():
                watch.unsubscribe()
            await self._tasks.aclose()

    def _on_task_error(self, _task: asyncio.Task[None], error: BaseException) -> None:
        if isinstance(error, Exception):
            self._call.cancel(error)

    # ---- requests

    async def _handle_request(self, request: messages.WatchRequest) -> None:
        match request.WhichOneof("request_union"):
            case "create_request":
                await self._create_watch(request.create_request)
            case "cancel_request":
                watch = self._watches.get(request.cancel_request.watch_id)
                if watch is not None:
                    self._remove_watch(watch)
                    self._queue_control_response(await self._build_control_response(watch.id, canceled=True))
            case "progress_request":
                if not self._watches:
                    self._queue_control_response(await self._build_control_response(NO_WATCH_ID))
                self._request_progress()
            case None:
                """Unknown requests are ignored, as in etcd."""

    async def _build_control_response(
        self, watch: int, *, created: bool = False, canceled: bool = False
    ) -> messages.WatchResponse:
        header = await self._service.build_current_response_header()
        return messages.WatchResponse(header=header, watch_id=watch, created=created, canceled=canceled)

    async def _create_watch(self, request: messages.WatchCreateRequest) -> None:
        refusal = validate_watch_create_request(request, self._watches)
        if refusal:
            response = await self._build_control_response(NO_WATCH_ID, created=True, canceled=True)
            response.cancel_reason = refusal
            self._queue_control_response(response)
            return
        watch = StreamedWatch(request.watch_id or self._allocate_watch_id(), request)
        self._watches[watch.id] = watch
        self._subscribe(watch, request.start_revision)
        await watch.registered
        watch.announced = True
        self._queue_control_response(await self._build_control_response(watch.id, created=True))
        self._mark_watch_ready_to_send(watch)

    def _allocate_watch_id(self) -> int:
        while self._next_id in self._watches:
            self._next_id += 1
        self._next_id += 1
        return self._next_id - 1

    def _remove_watch(self, watch: StreamedWatch) -> None:
        watch.unsubscribe()
        self._watches.pop(watch.id, None)
        self._ready.pop(watch, None)
        for batch, size in watch.pending:
            self._decrement_pending_event_counts(batch, size)
        watch.pending.clear()
        if self._progress_of.pop(watch, self) is None:
            self._on_store_progress_reported()

    # ---- store subscriptions

    def _subscribe(self, watch: StreamedWatch, start_revision: int) -> None:
        watch.resume_revision = 0
        watch.subscribing = self._tasks.start(
            self._open_store_watch(watch, start_revision), name=f"subscribe-{watch.id}"
        )

    async def _open_store_watch(self, watch: StreamedWatch, start_revision: int) -> None:
        """Opens the store watch that feeds a client's watch."""
        handle = await self._store.watch(
            watch.key,
            watch.range_end,
            start_revision,
            prev_kv=watch.prev_kv,
            progress_notify=watch.progress_notify,
            filters=watch.filters,
            sink=lambda batch: self._queue_watch_batch(watch, batch),
            patient=True,
        )
        # The client's queue may have filled up during the await, which pauses the watch.
        if watch.resume_revision:
            handle.cancel()
            return
        watch.handle = handle
        watch.subscribing = None
        watch.mark_registered()
        if watch in self._progress_of:
            watch.handle.request_progress()

    def _queue_watch_batch(self, watch: StreamedWatch, batch: WatchBatch) -> None:
        """Queues a batch from the store. This is the watch's sink and must not block."""
        if watch.resume_revision or self._watches.get(watch.id) is not watch:
            return  # the watch was removed, or will reread these events when it resumes
        error = batch.error
        if isinstance(error, SlowWatcherError):
            watch.resume_revision = error.resume_revision
        size = self._batch_size(watch, batch)
        if batch.events and self._pending and self._would_exceed_pending_limit(batch, size):
            watch.resume_revision = batch.events[0].kv.mod_revision
        if watch.resume_revision:
            watch.unsubscribe()
            watch.mark_registered()
            self._mark_watch_ready_to_send(watch)
            return
        watch.revision = batch.revision
        if not batch.events and error is None and self._progress_of.pop(watch, self) is None:
            self._on_store_progress_reported()
            return
        watch.pending.append((batch, size))
        self._pending += len(batch.events)
        self._pending_bytes += size
        watch.mark_registered()
        self._mark_watch_ready_to_send(watch)

    def _would_exceed_pending_limit(self, batch: WatchBatch, size: int) -> bool:
        return (
            self._pending + len(batch.events) > MAX_PENDING or self._pending_bytes + size > MAX_PENDING_BYTES
        )

    def _batch_size(self, watch: StreamedWatch, batch: WatchBatch) -> int:
        """Returns a batch's size in bytes, computed once for all watches that receive it."""
        known, prev_kv, size = self._weighed
        if known is not batch or prev_kv is not watch.prev_kv:
            prev_kv = watch.prev_kv
            size = sum([estimate_event_size(event, prev_kv=prev_kv) for event in batch.events])
            self._weighed = (batch, prev_kv, size)
        return size

    def _decrement_pending_event_counts(self, batch: WatchBatch, size: int) -> None:
        self._pending -= len(batch.events)
        self._pending_bytes -= size

    # ---- stream-wide progress

    def _request_progress(self) -> None:
        """Requests progress from every watch. The client gets a single response with the revision that all of
        them have reached.
        """
        self._progress_of = dict.fromkeys(self._watches.values())
        for watch in tuple(self._progress_of):
            if watch.handle is not None:
                watch.handle.request_progress()

    def _on_store_progress_reported(self) -> None:
        if not self._progress_of and self._watches:
            self._progress_wanted = True
            self._wake_writer()

    def _pop_due_progress_revision(self) -> int:
        """Returns the revision to report in a progress notification, which is the lowest revision of all
        watches. Returns 0 if no notification was requested, or if the revision is not known yet.
        """
        if not self._progress_wanted:
            return 0
        self._progress_wanted = False
        made = min((watch.revision for watch in self._watches.values()), default=0)
        if not made:
            self._request_progress()  # a new watch has no revision yet, so request progress again
        return made

    # ---- sending responses to the client

    def _queue_control_response(self, response: messages.WatchResponse) -> None:
        self._control.append(response)
        self._wake_writer()

    def _mark_watch_ready_to_send(self, watch: StreamedWatch) -> None:
        if watch.announced:
            self._ready[watch] = None
            self._wake_writer()

    def _wake_writer(self) -> None:
        if self._work is not None and not self._work.done():
            self._work.set_result(None)

    async def _run_writer(self) -> None:
        while True:
            # Take the events and the progress revision with no await in between. Otherwise, a progress
            # notification could overtake its events.
            round_, self._ready = self._ready, {}
            progress = self._pop_due_progress_revision()
            while self._control:
                await self._call.send(self._control.popleft())
            if self._control_room is not None and not self._control_room.done():
                self._control_room.set_result(None)
            for watch in round_:
                await self._write_queued_batches(watch)
            if progress and self._watches:
                header = self._service.header(progress)
                await self._call.send(messages.WatchResponse(header=header, watch_id=NO_WATCH_ID))
            if not (self._control or self._ready or self._progress_wanted):
                self._work = asyncio.get_running_loop().create_future()
                await self._work
                self._work = None

    async def _write_queued_batches(self, watch: StreamedWatch) -> None:
        for _ in range(len(watch.pending)):
            if self._watches.get(watch.id) is not watch:
                return
            batch, size = watch.pending.popleft()
            self._decrement_pending_event_counts(batch, size)
            if batch.error is not None:
                await self._send_cancellation(watch, batch.error)
            elif not batch.events:
                self._call.write(self._encode_response(watch, batch.revision, b""))
                await self._call.drain()
            else:
                await self._write_events(watch, batch)
        if watch.resume_revision and not watch.pending and self._watches.get(watch.id) is watch:
            self._subscribe(watch, watch.resume_revision)

    async def _write_events(self, watch: StreamedWatch, batch: WatchBatch) -> None:
        for events in split_into_batches(batch.events, prev_kv=watch.prev_kv):
            if self._watches.get(watch.id) is not watch:
                return
            revision = batch.revision if events[-1] is batch.events[-1] else events[-1].kv.mod_revision
            encoded = self._encoder.encode(events, prev_kv=watch.prev_kv)
            if watch.fragment and len(encoded) > FRAGMENT_BYTES:
                pieces = encode_event_fragments(events, FRAGMENT_BYTES, prev_kv=watch.prev_kv)
                for piece in pieces[:-1]:
                    self._call.write(self._encode_response(watch, revision, piece, fragment=True))
                    await self._call.drain()
                encoded = pieces[-1]
            self._call.write(self._encode_response(watch, revision, encoded))
            await self._call.drain()

    def _encode_response(
        self, watch: StreamedWatch, revision: int, events: bytes, *, fragment: bool = False
    ) -> bytes:
        """Builds a response by concatenating encoded fields, which protobuf allows in any order."""
        term = self._store.raft_term
        known, known_term, header = self._header
        if revision != known or term != known_term:
            header = messages.WatchResponse(header=self._service.header(revision)).SerializeToString()
            self._header = (revision, term, header)
        return b"".join((header, watch.head, _ENCODED_FRAGMENT_FLAG if fragment else b"", events))

    async def _send_cancellation(self, watch: StreamedWatch, error: StoreError) -> None:
        """Reports that the store has ended a watch. Re-raises errors that affect the whole stream."""
        if isinstance(error, StoppedError):
            raise error
        self._remove_watch(watch)
        response = await self._build_control_response(watch.id, canceled=True)
        if isinstance(error, CompactedError):
            response.compact_revision = error.compact_revision
        else:
            response.cancel_reason = error.message
        await self._call.send(response)


class WatchService(GrpcService):
    name = "etcdserverpb.Watch"

    def __init__(self, store: LocalStore) -> None:
        super().__init__(store)
        self._encoder = EventEncoder()

    async def watch(self, call: StreamingCall) -> None:
        await WatchSession(self.store, self, call, self._encoder).run()
