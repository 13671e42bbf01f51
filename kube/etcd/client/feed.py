"""Distributes the events of one etcd watch stream (the "feed") to all of this client's watches.

The feed carries every change in its scope, so its revision is valid for watches on any key range within that.
This module does no I/O; the ``watches`` module reads the stream.
"""

from collections import deque
from collections.abc import Callable, Iterable, Sequence
from typing import Final

from kube.base.logging import get_logger
from kube.base.unpatched import asyncio
from kube.store.errors import CompactedError, StoreError
from kube.store.kv import ALL_KEYS_END, Event, WatchBatch, WatchFilter, WatchSink
from kube.store.mvcc.watch_index import WatchIndex
from kube.store.subscriptions import Subscription

MAX_RECENT_EVENTS: Final = 4096
"""The number of recent events kept for watches that start slightly in the past."""
MAX_RECENT_EVENT_BYTES: Final = 16 * 1024 * 1024
"""The maximum total value size of the recent events, in bytes."""

log = get_logger(__name__)


class SharedFeedWatch(Subscription):
    """A watch that gets its events from the client's shared etcd watch stream. ``joined`` is true once the
    watch has caught up with that stream.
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
        ask_progress: Callable[[SharedFeedWatch], None],
    ) -> None:
        super().__init__(
            key, range_end, start_revision, filters=filters, progress_notify=progress_notify, sink=sink
        )
        self.unwanted = tuple(each.excluded_event_type for each in filters)
        self.joined = False
        self.wanted = 0
        """The revision at which a requested progress notification is due, or 0 if none was requested."""
        self.feed: WatchEventFeed | None = None
        self.catching_up: asyncio.Task[None] | None = None
        self._ask_progress = ask_progress

    def request_progress(self) -> None:
        if not self.over:
            self._ask_progress(self)

    def deliver_events(self, events: Sequence[Event], revision: int) -> None:
        """Delivers the events that pass the watch's filters and that it has not received yet. If the receiver
        raises, the error is logged and the watch ends.
        """
        first, unwanted = self.next_revision, self.unwanted
        new = tuple(each for each in events if each.kv.mod_revision >= first and each.type not in unwanted)
        if new:
            self.deliver_batch_or_end_on_error(WatchBatch(new, revision))
        elif revision >= first:
            self.next_revision = revision + 1

    def deliver_batch_or_end_on_error(self, batch: WatchBatch) -> None:
        try:
            self.deliver(batch)
        except Exception:
            log.exception("the receiver of a watch failed, so the watch was ended", key=self.key)

    def end_with_error(self, error: StoreError) -> None:
        """Ends the watch with ``error``. A watch with a sink gets the error as its last batch. Otherwise, the
        stream's ``next`` method raises it.
        """
        try:
            self.close(error)
        except Exception:
            log.exception("the receiver of a watch failed when the watch ended", key=self.key)


class WatchEventFeed:
    """Distributes the events of one etcd watch stream to many watches. ``began`` is the revision at which the
    stream started. ``position`` is the revision up to which it has delivered all changes.
    """

    def __init__(self, position: int) -> None:
        self.position = self.began = position
        self._recent: deque[Event] = deque()
        self._recent_bytes = 0
        self._recent_after = position
        """``_recent`` holds every event after this revision."""
        self._index: WatchIndex[SharedFeedWatch] = WatchIndex()
        self._all: dict[SharedFeedWatch, None] = {}
        self._waiting: dict[SharedFeedWatch, None] = {}

    def __len__(self) -> int:
        return len(self._all)

    def subscriptions(self) -> tuple[SharedFeedWatch, ...]:
        return tuple(self._all)

    # ---- adding and removing watches

    def add(self, subscription: SharedFeedWatch) -> bool:
        """Adds a watch. Returns False if the watch needs events that the feed has not buffered. The caller
        must then read those events from etcd and pass them to ``deliver_history``.
        """
        self._all[subscription] = None
        subscription.feed = self
        if subscription.next_revision <= min(self._recent_after, self.position):
            return False
        if subscription.next_revision <= self.position:
            subscription.deliver_events(_filter_by_key_range(subscription, self._recent), self.position)
        self._mark_caught_up(subscription)
        return True

    def deliver_history(self, subscription: SharedFeedWatch, events: Sequence[Event], revision: int) -> bool:
        """Delivers historical events up to ``revision`` to a watch. Returns True once the watch has caught up
        or ended.
        """
        if subscription.over:
            return True
        subscription.deliver_events(_filter_by_key_range(subscription, events), revision)
        if revision >= self.position:
            # Answer the watch's pending progress request if the watch has now reached the required revision.
            if 0 < subscription.wanted <= revision:
                self._clear_progress_request(subscription)
                subscription.deliver_batch_or_end_on_error(WatchBatch((), revision))
            self._mark_caught_up(subscription)
        return subscription.joined or subscription.over

    def _mark_caught_up(self, subscription: SharedFeedWatch) -> None:
        if subscription.over or subscription not in self._all:
            return
        subscription.joined = True
        self._index.add(subscription.key, subscription.range_end, subscription)
        if subscription.wanted:
            self.request_progress(subscription, subscription.wanted)

    def remove(self, subscription: SharedFeedWatch) -> None:
        """Does nothing if the watch was already removed."""
        if subscription in self._all:
            del self._all[subscription]
            self._clear_progress_request(subscription)
            if subscription.joined:
                self._index.remove(subscription.key, subscription.range_end, subscription)

    # ---- events and progress

    def receive(self, events: Sequence[Event], revision: int) -> None:
        """Delivers the next changes, in order, up to and including ``revision``."""
        self._buffer_recent_events(events)
        self.position = revision
        touched: dict[SharedFeedWatch, list[Event]] = {}
        matching = self._index.find_matching
        for event in events:
            for subscription in matching(event.kv.key):
                touched.setdefault(subscription, []).append(event)
        for subscription, mine in touched.items():
            subscription.deliver_events(mine, revision)
            if subscription.over:
                self.remove(subscription)
        for subscription in self.watches_awaiting_progress():
            if subscription.joined:
                self.request_progress(subscription, subscription.wanted)

    def _buffer_recent_events(self, events: Sequence[Event]) -> None:
        recent = self._recent
        for event in events:
            recent.append(event)
            self._recent_bytes += len(event.kv.value)
        while len(recent) > MAX_RECENT_EVENTS or (self._recent_bytes > MAX_RECENT_EVENT_BYTES and recent):
            oldest = recent.popleft()
            self._recent_bytes -= len(oldest.kv.value)
            self._recent_after = oldest.kv.mod_revision

    def request_progress(self, subscription: SharedFeedWatch, target: int) -> None:
        """Sends the subscription a progress notification as soon as it has reached the revision ``target``."""
        if subscription.joined and self.position >= target:
            self._clear_progress_request(subscription)
            # As in etcd, a watch that starts at a future revision gets no progress notification.
            if subscription.next_revision <= self.position + 1:
                subscription.deliver_batch_or_end_on_error(WatchBatch((), self.position))
        elif subscription in self._all:
            subscription.wanted = max(target, 1)
            self._waiting[subscription] = None

    def report_known_progress(self) -> None:
        """Answers the pending progress requests with the revisions reached so far."""
        for subscription in self.watches_awaiting_progress():
            if subscription.joined:
                self.request_progress(subscription, self.position)
            else:
                self._clear_progress_request(subscription)
                subscription.deliver_batch_or_end_on_error(WatchBatch((), subscription.next_revision - 1))

    def _clear_progress_request(self, subscription: SharedFeedWatch) -> None:
        subscription.wanted = 0
        self._waiting.pop(subscription, None)

    def watches_awaiting_progress(self) -> list[SharedFeedWatch]:
        """Returns the watches that are waiting for a progress notification."""
        return list(self._waiting)

    def remove_ended_watches(self) -> None:
        for subscription in [each for each in self._all if each.over]:
            self.remove(subscription)

    def close(self, error: StoreError) -> None:
        """Ends every watch with ``error``."""
        for subscription in self.subscriptions():
            self.remove(subscription)
            if isinstance(error, CompactedError):
                behind = max(subscription.next_revision, self.position + 1 if subscription.joined else 0)
                subscription.end_with_error(CompactedError(behind, error.compact_revision))
            else:
                subscription.end_with_error(error)


def _filter_by_key_range(subscription: SharedFeedWatch, events: Iterable[Event]) -> list[Event]:
    key, end = subscription.key, subscription.range_end
    if not end:
        return [event for event in events if event.kv.key == key]
    if end == ALL_KEYS_END:
        return [event for event in events if key <= event.kv.key]
    return [event for event in events if key <= event.kv.key < end]
