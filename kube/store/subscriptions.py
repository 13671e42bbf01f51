"""Watches that survive the loss of the member they read from by resuming on another member."""

from collections import deque
from collections.abc import Callable
from typing import Self

from kube.base.byte_limit import MAX_BYTES
from kube.base.callbacks import call_host_function, require_plain_callback, to_exception
from kube.base.clock import Clock
from kube.base.logging import get_logger
from kube.base.unpatched import asyncio
from kube.store.errors import SlowWatcherError, StoppedError, StoreError, WatchCanceledError
from kube.store.kv import Event, WatchBatch, WatchFilter, WatchSink
from kube.store.mvcc.watchable import RangeWatcher, WatchableStore

CATCH_UP_BATCH_SIZE = 2_000
"""The number of historical changes read per loop iteration."""
MAX_BUFFERED = 100_000
"""A watch fails with SlowWatcherError if it has more unread events than this. It also fails if its unread
events exceed ``MAX_BYTES``, not counting replayed history.
"""
PROGRESS_SECONDS = 10.0
"""A watch with ``progress_notify`` gets a bookmark after at most this many seconds without other batches."""
_log = get_logger(__name__)


def _discard_watch_batch(_: WatchBatch) -> None:
    """A no-op sink, used until a stream is attached to the subscription."""


class Subscription:
    """The client's side of a watch, which can move between members.

    All events before ``next_revision`` have been delivered. ``next_revision`` is 0 until the watch has
    started.
    """

    def __init__(
        self,
        key: bytes,
        range_end: bytes,
        start_revision: int,
        *,
        filters: tuple[WatchFilter, ...],
        progress_notify: bool,
        sink: WatchSink | None,
        patient: bool = False,
    ) -> None:
        """If ``patient`` is true and many watches share the key range, events may arrive a few event loop
        iterations late.
        """
        self.key = key
        self.range_end = range_end
        self.next_revision = start_revision
        self.filters = filters
        self.progress_notify = progress_notify
        self.quiet_sweeps = 0
        """The number of ``send_bookmarks_to_idle_watches`` calls since this watch last received anything."""
        self.over = False
        self.sink: WatchSink = sink or _discard_watch_batch
        self._patient = patient
        self._store: WatchableStore | None = None
        self._watch: RangeWatcher | None = None
        self._progress_wanted = False

    @property
    def is_catching_up(self) -> bool:
        return self._watch is None or self._watch.group is None

    def attach(self, store: WatchableStore) -> RangeWatcher:
        """Resumes the watch on ``store``. The caller must then call the ``catch_up`` method to deliver past events."""
        self.detach()
        if self.next_revision <= 0:
            self.next_revision = store.kv.revision + 1
        self._store = store
        self._watch = store.watch(
            self.key,
            self.range_end,
            self.next_revision,
            self.filters,
            self.deliver,
            patient=self._patient,
        )
        return self._watch

    def detach(self) -> None:
        if self._store is not None and self._watch is not None:
            # Resume from the latest safe revision. The revision of the watch's last event may already be
            # compacted.
            self.next_revision = max(self.next_revision, self._store.resume_revision(self._watch))
            self._store.cancel(self._watch)
        self._store = self._watch = None

    def catch_up(self, limit: int = CATCH_UP_BATCH_SIZE) -> bool:
        """Delivers one batch of history. Returns whether more history remains."""
        if self._store is None or self._watch is None:
            return False
        if self._store.deliver_missed_events(self._watch, limit):
            return True
        if self._progress_wanted:
            self.request_progress()
        return False

    def request_progress(self) -> None:
        if self._store is None or self._watch is None or self._watch.group is None:
            self._progress_wanted = True
            return
        self._progress_wanted = False
        self._store.send_progress(self._watch)

    def deliver(self, batch: WatchBatch) -> None:
        if self.over:
            return
        self.next_revision = batch.revision + 1
        self.quiet_sweeps = 0
        if batch.error is not None:
            self.over = True
        try:
            self.sink(batch)
        except Exception:
            self.over = True
            raise
        except BaseException as error:
            self.over = True
            raise to_exception(error) from error

    def close(self, error: StoreError | None) -> None:
        """Stops the watch, sending ``error`` as the final batch if it is given. This method is idempotent."""
        self.detach()
        if self.over:
            return
        self.over = True
        if error is not None:
            call_host_function(self.sink, WatchBatch((), self.next_revision - 1, error))


def create_stream(
    subscription: Subscription, sink: WatchSink | None, cancelled: Callable[[Subscription], None]
) -> SinkWatchHandle:
    """Returns the stream object for a new watch. Without a ``sink`` to receive the events, the stream buffers
    them until they are read.
    """
    if sink is None:
        return BufferedWatchStream(subscription, cancelled)
    require_plain_callback("the sink of a watch", sink)
    return SinkWatchHandle(subscription, cancelled)


class SinkWatchHandle:
    """The handle of a watch that delivers its events to a callback (the sink)."""

    def __init__(self, subscription: Subscription, cancelled: Callable[[Subscription], None]) -> None:
        self._subscription = subscription
        self._cancelled = cancelled

    async def next(self) -> WatchBatch:
        raise RuntimeError("this watch was created with a sink, which receives its batches")

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> WatchBatch:
        try:
            return await self.next()
        except WatchCanceledError:
            raise StopAsyncIteration from None

    def request_progress(self) -> None:
        self._subscription.request_progress()

    def cancel(self) -> None:
        self._cancelled(self._subscription)


class BufferedWatchStream(SinkWatchHandle):
    """A watch stream that buffers events. ``next`` returns everything since the last call as one batch."""

    def __init__(self, subscription: Subscription, cancelled: Callable[[Subscription], None]) -> None:
        super().__init__(subscription, cancelled)
        subscription.sink = self._buffer_batch
        self._batches: deque[WatchBatch] = deque()
        self._buffered = 0
        self._bytes = 0
        self._sleeper: asyncio.Future[None] | None = None
        self._error: StoreError | None = None

    def _buffer_batch(self, batch: WatchBatch) -> None:
        if batch.error is not None:
            self._error = batch.error
        elif self._batches and (self._buffered + len(batch.events) > MAX_BUFFERED or self._bytes > MAX_BYTES):
            self._handle_overflow()
        else:
            self._batches.append(batch)
            self._buffered += len(batch.events)
            # Don't count replayed history toward the byte limit. It arrives before the reader can consume it,
            # so it does not mean that the reader is slow.
            if not self._subscription.is_catching_up:
                self._bytes += sum([len(event.kv.content) for event in batch.events])
        if self._sleeper is not None and not self._sleeper.done():
            self._sleeper.set_result(None)

    def _handle_overflow(self) -> None:
        """Stops the watch. The buffered events are still delivered, and the reader can resume after them."""
        self._error = SlowWatcherError(self._batches[-1].revision + 1)
        self._cancelled(self._subscription)

    async def next(self) -> WatchBatch:
        while not self._batches:
            if self._error is not None:
                raise self._error
            self._sleeper = asyncio.get_running_loop().create_future()
            try:
                await self._sleeper
            finally:
                self._sleeper = None
        self._buffered = self._bytes = 0
        first = self._batches.popleft()
        if not self._batches:
            return first
        events: list[Event] = list(first.events)
        revision = first.revision
        while self._batches:
            batch = self._batches.popleft()
            events.extend(batch.events)
            revision = batch.revision
        return WatchBatch(tuple(events), revision)

    def cancel(self) -> None:
        self._batches.clear()
        if self._error is None:
            self._error = WatchCanceledError()
        super().cancel()
        if self._sleeper is not None and not self._sleeper.done():
            self._sleeper.set_result(None)


class Subscriptions:
    """All watches in this process. They read from a single member, and pause while no member is serving."""

    def __init__(self) -> None:
        self._all: dict[Subscription, None] = {}
        self.home: WatchableStore | None = None
        self._bookmarks_wanted = asyncio.Event()
        self._purge_at = 0
        """The number of watches above which the ``add`` method next removes the ones that have ended."""

    def __len__(self) -> int:
        return sum([not subscription.over for subscription in self._all])

    def add(self, subscription: Subscription) -> None:
        """Registers a watch. If a store member is currently serving watches, the caller must then call
        ``subscription.catch_up``.
        """
        if len(self._all) > self._purge_at:
            self._all = {each: None for each in self._all if not each.over}
            self._purge_at = 2 * len(self._all)
        self._all[subscription] = None
        if subscription.progress_notify:
            self._bookmarks_wanted.set()
        if self.home is not None:
            subscription.attach(self.home)

    def remove(self, subscription: Subscription) -> None:
        self._all.pop(subscription, None)
        subscription.close(None)

    def move_to_member(self, home: WatchableStore | None) -> None:
        """Moves all watches to another member's store (``home``) without losing or repeating events. If
        ``home`` is None, the watches pause until a member is available.
        """
        if home is self.home:
            return
        self.home = home
        subscriptions = tuple(self._all)
        if home is None:
            for subscription in subscriptions:
                subscription.detach()
            return
        home.catch_up_unsynced_watches([each.attach(home) for each in subscriptions if not each.over])
        for subscription in subscriptions:
            # The missed events were already delivered above, so `catch_up` only sends pending progress
            # notifications.
            subscription.catch_up()

    async def send_bookmarks(self, clock: Clock) -> None:
        """Sends periodic bookmarks until cancelled. No timer is set unless a watch has requested bookmarks."""
        while await self._bookmarks_wanted.wait():
            await clock.sleep(PROGRESS_SECONDS / 2)
            self.send_bookmarks_to_idle_watches(2)
            if not any(each.progress_notify for each in self._all):
                self._bookmarks_wanted.clear()

    def send_bookmarks_to_idle_watches(self, quiet_limit: int) -> None:
        """Sends a bookmark to each idle watch with ``progress_notify``, and removes closed watches."""
        for subscription in tuple(self._all):
            if subscription.over:
                self._all.pop(subscription, None)
                continue
            subscription.quiet_sweeps += 1
            # A watch is idle after ``quiet_limit`` calls of this method without a delivery.
            if subscription.progress_notify and subscription.quiet_sweeps >= quiet_limit:
                subscription.request_progress()

    def close(self) -> None:
        self.home = None
        for subscription in tuple(self._all):
            try:
                subscription.close(StoppedError())
            except Exception:  # noqa: BLE001  # one failing sink must not keep the rest from getting their final batch
                _log.exception("a watch sink failed while the watch was closing")
        self._all.clear()
