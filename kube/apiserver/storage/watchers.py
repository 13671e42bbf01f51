"""The watchers of one watch cache. Only the methods of ``StorageWatcher`` change a watcher's state:

    From         To           When                                    In
    (new)        CATCHING_UP  the watch starts                        __init__
    CATCHING_UP  LIVE         its position has reached the cache's    try_stop_catching_up
    CATCHING_UP  CLOSED       it has every change up to its timeout   try_stop_catching_up
    CATCHING_UP  PAUSED       its receiver has paused                 try_stop_catching_up
    LIVE         PAUSED       its receiver has paused                 deliver
    LIVE         CLOSED       it times out                            finish
    PAUSED       CATCHING_UP  its receiver resumes                    _resume
    any          CLOSED       either side ends the watch, or fails    cancel, close

The registry indexes the watchers, so that an event is checked only against those that it could match. For
example, a pod event skips the watchers that select the pods of other nodes.
"""

from collections import defaultdict
from collections.abc import Callable, Sequence
from enum import Enum, auto
from typing import Any, Final

from kube.apimachinery.errors import ApiError
from kube.apiserver.storage.interface import EventSink, Selection, StoredEvent, WatchOptions
from kube.apiserver.storage.watch_cache import CacheEvent, LazyWatchEventsForChange, WatchCache
from kube.base.logging import get_logger
from kube.client.interface import WatchFlow

log = get_logger(__name__)

Filter = Callable[[Any], bool]

Place = bytes | tuple[str, str]
"""The key under which a watcher is registered: an object key, a namespace, a (field, value) pair, or ``ANY``
for all objects.
"""
ANY: Final = ("", "")
"""The index key for watchers of all objects. It is a tuple, so that no namespace name can collide with it."""

_Change = tuple[LazyWatchEventsForChange, bool, bool]
"""(watch events, matched before, matches now) for one change. For watchers of the pods on one node, a pod
that was just bound to that node gives (events, False, True).
"""


class WatcherState(Enum):
    CATCHING_UP = auto()
    """The watcher gets its initial events, or the history after its ``position``."""
    LIVE = auto()
    """The watcher gets each change when it happens. Only now may it get a bookmark of the cache's revision:
    in another state, its client would resume past unread events.
    """
    PAUSED = auto()
    """The watcher gets no events and holds none. It keeps only its ``position``."""
    CLOSED = auto()


class StorageWatcher:
    """A single watch, which is also the handle to cancel it."""

    __slots__ = (
        "_closed",
        "_last_revision",
        "_watchers",
        "bookmarks",
        "delivered",
        "filter",
        "flow",
        "place",
        "position",
        "state",
        "take",
    )

    def __init__(
        self,
        watchers: CacheWatcherRegistry,
        sink: EventSink,
        place: Place,
        filter_: Filter | None,
        options: WatchOptions,
    ) -> None:
        self._watchers = watchers
        self._closed = sink.closed
        self.take = sink.deliver
        self.place = place
        self.filter = filter_
        self.bookmarks = options.bookmarks
        self.flow = options.flow
        self.delivered = 0
        self.state = WatcherState.CATCHING_UP
        self.position = watchers.revision
        """While the watcher is not live, it has received every change up to this revision."""
        self._last_revision: int | None = None
        """The revision at which the watch timed out, if it was behind then. It still gets the earlier changes."""

    @property
    def revisions_behind(self) -> int:
        return 0 if self.state is WatcherState.LIVE else self._watchers.revision - self.position

    def start_after(self, revision: int) -> None:
        """Moves a new watcher back to the revision that its client has seen."""
        self.position = revision

    def deliver_history(self, events: Sequence[StoredEvent], through: int) -> None:
        """Delivers the selected events of a page of history, which is complete up to the revision ``through``."""
        self.position = through
        if events:
            self.deliver(events)

    def try_stop_catching_up(self) -> bool:
        """Makes the watcher live, paused or closed. Returns False if it needs another page of history first."""
        if self.state is WatcherState.CLOSED:
            return True
        if self.position >= self._watchers.revision:
            self.state = WatcherState.LIVE
            if self._last_revision is not None:
                self.finish()
        elif self._last_revision is not None and self.position >= self._last_revision:
            self.close()
        elif self.flow is not None and self.flow.is_paused:
            self._pause(self.flow)
        else:
            return False
        return True

    def cancel(self) -> None:
        """Stops the watch without notifying its sink. It is safe to call this more than once."""
        if self.state is not WatcherState.CLOSED:
            self.state = WatcherState.CLOSED
            if self.flow is not None:
                self.flow.on_resume = None
            self._watchers.remove(self)

    def close(self, error: ApiError | None = None) -> None:
        """Stops the watch and notifies its sink."""
        if self.state is not WatcherState.CLOSED:
            self.cancel()
            self._closed(error)

    def finish(self) -> None:
        """Ends the watch when it times out: sends a final bookmark if bookmarks were requested, then calls
        ``closed(None)``. A watcher that is behind catches up first.
        """
        if self.state is not WatcherState.LIVE:
            self._last_revision = self._watchers.revision
            return
        if self.bookmarks:
            self.deliver((self._watchers.make_bookmark(),))
        self.close()

    def select_past_events(self, changes: Sequence[CacheEvent]) -> list[StoredEvent]:
        return self._watchers.select_past_events(self, changes)

    def deliver(self, events: Sequence[StoredEvent]) -> None:
        """Delivers a batch. If the sink rejects it or raises, only this watch is closed."""
        if self.state is WatcherState.CLOSED:
            return
        self.delivered += len(events)
        try:
            taken = self.take(events)
        except Exception:
            log.exception("a watch ended because its receiver failed")
            taken = False
        if not taken:
            self.close()
        elif self.flow is not None and self.flow.is_paused and self.state is WatcherState.LIVE:
            self.position = self._watchers.revision
            self._pause(self.flow)

    def _pause(self, flow: WatchFlow) -> None:
        self.state = WatcherState.PAUSED
        flow.on_resume = self._resume

    def _resume(self) -> None:
        if self.state is WatcherState.PAUSED:
            self.state = WatcherState.CATCHING_UP
            self._watchers.catch_up(self)


class CacheWatcherRegistry:
    """All watchers of one cache. ``catch_up`` is called when the receiver of a paused watcher resumes it."""

    def __init__(
        self,
        cache: WatchCache,
        make_bookmark: Callable[[], StoredEvent],
        catch_up: Callable[[StorageWatcher], None],
    ) -> None:
        self._cache = cache
        self.make_bookmark = make_bookmark
        self.catch_up = catch_up
        self._places: dict[Place, dict[StorageWatcher, None]] = {}
        self._all: dict[StorageWatcher, None] = {}

    def __len__(self) -> int:
        return len(self._all)

    @property
    def revision(self) -> int:
        return self._cache.revision

    def add(self, sink: EventSink, options: WatchOptions) -> StorageWatcher:
        """Registers a watcher at the current revision. It is not live yet."""
        place, filter_ = self._choose_index_key(options.selection)
        watcher = StorageWatcher(self, sink, place, filter_, options)
        self._places.setdefault(place, {})[watcher] = None
        self._all[watcher] = None
        return watcher

    def remove(self, watcher: StorageWatcher) -> None:
        del self._all[watcher]
        place = self._places[watcher.place]
        del place[watcher]
        if not place:
            del self._places[watcher.place]

    def _choose_index_key(self, selection: Selection) -> tuple[Place, Filter | None]:
        namespace = selection.namespace.encode()
        if selection.name:
            key = self._cache.prefix + (namespace + b"/" if namespace else b"") + selection.name.encode()
            return key, selection.matches
        if selection.index is not None and selection.index[0] in self._cache.indexed_fields:
            return selection.index, _restrict_filter_to_namespace(selection.namespace, selection.residual)
        if namespace:
            return namespace, selection.matches
        return ANY, selection.matches

    def dispatch(self, events: Sequence[CacheEvent]) -> None:
        """Deliver a batch of changes. Each watcher gets its part of the batch in one call."""
        for place, part in self._group_by_index_key(events).items():
            plain = [
                seen
                for views, was, now in part
                if (seen := views.event_for_selector_transition(was, now)) is not None
            ]
            for watcher in tuple(self._places.get(place, ())):
                if watcher.state is not WatcherState.LIVE:
                    continue
                batch, filter_ = plain, watcher.filter
                if filter_ is not None:
                    filtered = [views.get_filtered_event(filter_, was, now) for views, was, now in part]
                    batch = [seen for seen in filtered if seen is not None]
                if batch:
                    watcher.deliver(batch)

    def _group_by_index_key(self, events: Sequence[CacheEvent]) -> dict[Place, list[_Change]]:
        """Groups the changes by the index keys of the watchers that they affect."""
        places, fields = self._places, self._cache.fields
        parts: defaultdict[Place, list[_Change]] = defaultdict(list)
        everything = parts[ANY] if ANY in places else []
        for event in events:
            entry, prev, views = event.entry, event.prev, LazyWatchEventsForChange(event)
            change = views, prev is not None, entry is not None
            everything.append(change)
            if event.namespace in places:
                parts[event.namespace].append(change)
            if event.key in places:
                parts[event.key].append(change)
            for field, getter in fields:
                before = None if prev is None else (field, getter(prev.object))
                after = None if entry is None else (field, getter(entry.object))
                if before is not None and before in places:
                    parts[before].append((views, True, after == before))
                if after is not None and after in places and after != before:
                    parts[after].append((views, False, True))
        return parts

    def select_past_events(self, watcher: StorageWatcher, changes: Sequence[CacheEvent]) -> list[StoredEvent]:
        """Returns the events that a watcher should receive for past changes."""
        filter_ = watcher.filter
        events = (
            views.event_for_selector_transition(was, now)
            if filter_ is None
            else views.get_filtered_event(filter_, was, now)
            for views, was, now in self._group_by_index_key(changes).get(watcher.place, ())
        )
        return [each for each in events if each is not None]

    def send_bookmarks(self) -> None:
        event = (self.make_bookmark(),)
        for watcher in tuple(self._all):
            if watcher.bookmarks and watcher.state is WatcherState.LIVE:
                watcher.deliver(event)

    def close(self, error: ApiError | None = None) -> None:
        """End all watches."""
        for watcher in tuple(self._all):
            watcher.close(error)


def _restrict_filter_to_namespace(namespace: str, filter_: Filter | None) -> Filter | None:
    """Returns the filter, restricted to ``namespace`` if that is not empty."""
    if not namespace:
        return filter_
    if filter_ is None:
        return lambda obj: bool(obj.metadata.namespace == namespace)
    return lambda obj: obj.metadata.namespace == namespace and filter_(obj)
