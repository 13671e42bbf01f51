"""The watchers of one watch cache, indexed so that an event is checked only against those that it could
match.

For example, a pod event skips the watchers that select the pods of other nodes.
"""

from collections import defaultdict
from collections.abc import Callable, Sequence
from typing import Any, Final

from kube.apimachinery.errors import ApiError
from kube.apiserver.storage.interface import EventSink, Selection, StoredEvent
from kube.apiserver.storage.watch_cache import CacheEvent, LazyWatchEventsForChange, WatchCache
from kube.base.logging import get_logger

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


class Watcher:
    """A single watch, which is also the handle to cancel it.

    New events are buffered until the initial events have been delivered. After that, ``live`` is true and
    events are delivered immediately.
    """

    __slots__ = (
        "_closed",
        "_watchers",
        "active",
        "backlog",
        "bookmarks",
        "filter",
        "live",
        "place",
        "take",
    )

    def __init__(
        self,
        watchers: "CacheWatcherRegistry",
        sink: EventSink,
        place: Place,
        filter_: Filter | None,
        *,
        bookmarks: bool,
    ) -> None:
        self._watchers = watchers
        self._closed = sink.closed
        self.take = sink.deliver
        self.place = place
        self.filter = filter_
        self.bookmarks = bookmarks
        self.active = True
        self.live = False
        self.backlog: list[StoredEvent] = []

    def cancel(self) -> None:
        """Stops the watch without notifying its sink. It is safe to call this more than once."""
        if self.active:
            self.active = self.live = False
            self.backlog.clear()
            self._watchers.remove(self)

    def close(self, error: ApiError | None = None) -> None:
        """Stops the watch and notifies its sink."""
        if self.active:
            self.cancel()
            self._closed(error)

    def finish(self) -> None:
        """Ends the watch when it times out: sends a final bookmark if bookmarks were requested, then calls
        ``closed(None)``.
        """
        if self.bookmarks and self.live:
            self.deliver((self._watchers.make_bookmark(),))
        self.close()

    def start_delivery(self, initial: Sequence[StoredEvent]) -> None:
        """Delivers the initial events, then the buffered events. Later events are delivered immediately."""
        if not self.active:
            return
        self.live = True
        backlog, self.backlog = self.backlog, []
        if initial:
            self.deliver(initial)
        if backlog:
            self.deliver(backlog)

    def deliver(self, events: Sequence[StoredEvent]) -> None:
        """Delivers a batch. If the sink rejects it or raises, only this watch is closed."""
        if not self.live:
            if self.active:
                self.backlog.extend(events)
            return
        try:
            taken = self.take(events)
        except Exception:
            log.exception("a watch ended because its receiver failed")
            taken = False
        if not taken:
            self.close()


class CacheWatcherRegistry:
    """All watchers of one cache."""

    def __init__(self, cache: WatchCache, make_bookmark: Callable[[], StoredEvent]) -> None:
        self._cache = cache
        self.make_bookmark = make_bookmark
        self._places: dict[Place, dict[Watcher, None]] = {}
        self._all: dict[Watcher, None] = {}

    def __len__(self) -> int:
        return len(self._all)

    def add(self, sink: EventSink, selection: Selection, *, bookmarks: bool) -> Watcher:
        """Registers a watcher, which buffers events until ``start_delivery`` is called."""
        place, filter_ = self._choose_index_key(selection)
        watcher = Watcher(self, sink, place, filter_, bookmarks=bookmarks)
        self._places.setdefault(place, {})[watcher] = None
        self._all[watcher] = None
        return watcher

    def remove(self, watcher: Watcher) -> None:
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

    def past_event_for_watcher(self, watcher: Watcher, event: CacheEvent) -> StoredEvent | None:
        """Returns the event that a watcher should receive for a past change, or None."""
        for views, was, now in self._group_by_index_key((event,)).get(watcher.place, ()):
            return (
                views.get_filtered_event(watcher.filter, was, now)
                if watcher.filter
                else views.event_for_selector_transition(was, now)
            )
        return None

    def send_bookmarks(self) -> None:
        event = (self.make_bookmark(),)
        for watcher in tuple(self._all):
            if watcher.bookmarks and watcher.live:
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
