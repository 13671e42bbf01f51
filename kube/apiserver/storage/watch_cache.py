"""The state of a watch cache: the objects of one resource, by namespace and by indexed fields, and their
recent history.

Everything here returns at once. ``cacher`` waits and delivers.
"""

from collections import deque
from collections.abc import Callable, Mapping
from typing import Any, Final

from msgspec import Struct

from kube.apiserver.storage.interface import Entry, Selection, StoredEvent, with_resource_version

MIN_HISTORY: Final = 100
MAX_HISTORY: Final = 10_000
"""The most events of the history. A watch that starts before them reads the store's history."""
MAX_HISTORY_BYTES: Final = 16 * 1024 * 1024
"""The most stored bytes of these events' objects. The decoded objects take at least as much again."""
FRESH_SECONDS: Final = 75.0
"""Older events are dropped (upstream's eventFreshDuration), except for a few small ones."""
MIN_HISTORY_BYTES: Final = 256 * 1024

FieldGetter = Callable[[Any], str]
Filter = Callable[[Any], bool]


class Shelf:
    """Entries by key, sorted only when they are listed."""

    __slots__ = ("_last", "_ordered", "by_key")

    def __init__(self) -> None:
        self.by_key: dict[bytes, Entry] = {}
        self._last = b""
        self._ordered = True

    def put(self, entry: Entry) -> Entry | None:
        """Keep ``entry``. Returns the entry that it replaces."""
        key = entry.key
        replaced = self.by_key.get(key)
        self.by_key[key] = entry
        if replaced is None:
            if key > self._last:
                self._last = key
            else:
                self._ordered = False
        return replaced

    def entries(self) -> list[Entry]:
        """All entries, sorted by key."""
        if not self._ordered:
            entries = self.by_key
            self.by_key = {key: entries[key] for key in sorted(entries)}
            self._ordered = True
        return list(self.by_key.values())


class CacheEvent(Struct, eq=False):
    """A change of an object.

    ``entry`` is its new state, or None if the object was deleted. ``prev`` is the state before, or None if the object was
    created.

    ``size`` counts the object's stored bytes.
    """

    key: bytes
    namespace: bytes
    revision: int
    entry: Entry | None
    prev: Entry | None
    size: int = 0
    time: float = 0.0


class Views(Struct, eq=False):
    """The watch events that different watchers get of a change. Each is made and encoded only once.

    If the change makes a watcher's selector match, the watcher gets ADDED; if it no longer matches, DELETED.
    """

    change: CacheEvent
    _added: StoredEvent | None = None
    _modified: StoredEvent | None = None
    _deleted: StoredEvent | None = None

    def seen(self, was: bool, now: bool) -> StoredEvent | None:
        """The event for watchers that saw the object before (``was``) and see it now (``now``)."""
        entry, prev = self.change.entry, self.change.prev
        if now and entry is not None:
            if was:
                if self._modified is None:
                    self._modified = StoredEvent("MODIFIED", entry, prev)
                return self._modified
            if self._added is None:
                self._added = StoredEvent("ADDED", entry)
            return self._added
        if not was or prev is None:
            return None
        if self._deleted is None:
            key, revision = self.change.key, self.change.revision
            obj = with_resource_version(prev.object, revision)
            cause = None if entry is None else entry.cause
            self._deleted = StoredEvent("DELETED", Entry(key, revision, obj, prev.value, cause), prev)
        return self._deleted

    def filtered(self, filter_: Filter, was: bool, now: bool) -> StoredEvent | None:
        """As ``seen``, for a watcher with a filter."""
        entry, prev = self.change.entry, self.change.prev
        was = was and prev is not None and filter_(prev.object)
        return self.seen(was, now and entry is not None and filter_(entry.object))


class WatchCache:
    """All objects at ``revision``, and every change after ``floor``.

    ``fields`` maps the indexed fields to functions that read them from an object. ``prefix`` is the
    resource's, with a slash at its end; a key below it is ``namespace/name``, or ``name`` for cluster-scoped
    resources.
    """

    def __init__(
        self,
        prefix: bytes,
        fields: Mapping[str, FieldGetter],
        turned: Callable[[], None] = lambda: None,
    ) -> None:
        """``turned`` is called when the cache may have got its first object or lost its last one."""
        self.prefix = prefix
        self._start = len(prefix)
        self.revision = 0
        self.floor = 0
        self.memo: dict[Any, Any] = {}
        """Answers that readers have derived from the present state. Every change empties it."""
        self._turned = turned
        self.history: deque[CacheEvent] = deque()
        self.history_bytes = 0
        """Stored bytes of the objects in ``history``."""
        self._fresh_until = 0.0
        """When the oldest event of ``history`` is due to be dropped."""
        self.starts = self.loaded = self.changes = 0
        """How often the cache was filled, with how many objects in all, and the number of changes since."""
        self.fields = tuple(fields.items())
        """The indexed fields, each with the function that reads it."""
        self._spaces: dict[bytes, Shelf] = {}
        self._shelves: dict[str, dict[str, Shelf]] = {field: {} for field, _ in self.fields}

    @property
    def indexed(self) -> Mapping[str, object]:
        """The indexed fields are the keys."""
        return self._shelves

    @property
    def is_empty(self) -> bool:
        return not self._spaces

    def __len__(self) -> int:
        return sum([len(shelf.by_key) for shelf in self._spaces.values()])

    def namespace_of(self, key: bytes) -> bytes:
        start = self._start
        at = key.find(b"/", start)
        return key[start:at] if at >= 0 else b""

    def get(self, key: bytes) -> Entry | None:
        start = self._start
        at = key.find(b"/", start)  # as in `namespace_of`, which each read and write would call
        shelf = self._spaces.get(key[start:at] if at >= 0 else b"")
        return None if shelf is None else shelf.by_key.get(key)

    def load(self, entry: Entry) -> None:
        """Add an object of the initial list. That is no event."""
        self.memo.clear()
        self._put(entry, self.namespace_of(entry.key))

    def clear(self) -> None:
        """Remove everything before a new initial list."""
        self.memo.clear()
        self.revision = self.floor = self.history_bytes = 0
        self._fresh_until = 0.0
        self.history.clear()
        self._spaces.clear()
        self._turned()
        for shelves in self._shelves.values():
            shelves.clear()

    def put(self, entry: Entry, time: float) -> CacheEvent:
        key = entry.key
        namespace = self.namespace_of(key)
        prev = self._put(entry, namespace)
        return self._record(CacheEvent(key, namespace, entry.revision, entry, prev, entry.size, time))

    def delete(self, key: bytes, revision: int, time: float) -> CacheEvent | None:
        """Returns None if the object did not exist."""
        namespace = self.namespace_of(key)
        shelf = self._spaces.get(namespace)
        prev = None if shelf is None else shelf.by_key.pop(key, None)
        if shelf is None or prev is None:
            return None
        if not shelf.by_key:
            del self._spaces[namespace]
            self._turned()
        for field, getter in self.fields:
            self._unshelve(field, getter(prev.object), key)
        return self._record(CacheEvent(key, namespace, revision, None, prev, prev.size, time))

    def _put(self, entry: Entry, namespace: bytes) -> Entry | None:
        shelf = self._spaces.get(namespace)
        if shelf is None:
            shelf = self._spaces[namespace] = Shelf()
            self._turned()
        prev = shelf.put(entry)
        for field, getter in self.fields:
            value = getter(entry.object)
            if prev is not None and (before := getter(prev.object)) != value:
                self._unshelve(field, before, entry.key)
            shelves = self._shelves[field]
            indexed = shelves.get(value)
            if indexed is None:
                indexed = shelves[value] = Shelf()
            indexed.put(entry)
        return prev

    def _unshelve(self, field: str, value: str, key: bytes) -> None:
        shelves = self._shelves[field]
        shelf = shelves[value]
        shelf.by_key.pop(key, None)
        if not shelf.by_key:
            del shelves[value]

    def _record(self, event: CacheEvent) -> CacheEvent:
        self.memo.clear()
        self.changes += 1
        self.history.append(event)
        self.history_bytes += event.size
        if (
            event.time > self._fresh_until
            or self.history_bytes > MAX_HISTORY_BYTES
            or len(self.history) > MAX_HISTORY
        ):
            self.forget(event.time)
        return event

    def forget(self, now: float) -> None:
        """Drop the oldest events as far as the limits ask for it."""
        history = self.history
        while len(history) > MIN_HISTORY or self.history_bytes > MIN_HISTORY_BYTES:
            is_full = len(history) > MAX_HISTORY or self.history_bytes > MAX_HISTORY_BYTES
            if not is_full and now - history[0].time <= FRESH_SECONDS:
                break
            oldest = history.popleft()
            self.history_bytes -= oldest.size
            self.floor = oldest.revision
        self._fresh_until = history[0].time + FRESH_SECONDS if history else 0.0

    def since(self, revision: int) -> list[CacheEvent]:
        """The changes after ``revision``, which must not be below ``floor``."""
        found: list[CacheEvent] = []
        for event in reversed(self.history):
            if event.revision <= revision:
                break
            found.append(event)
        found.reverse()
        return found

    def candidates(self, selection: Selection) -> tuple[list[Entry], Filter | None]:
        """The entries that an index finds for a selection, sorted by key, and the filter that remains."""
        namespace = selection.namespace.encode()
        if selection.name:
            key = self.prefix + (namespace + b"/" if namespace else b"") + selection.name.encode()
            entry = self.get(key)
            return [] if entry is None else [entry], selection.matches
        if selection.index is not None and selection.index[0] in self._shelves:
            field, value = selection.index
            indexed = self._shelves[field].get(value)
            found = [] if indexed is None else indexed.entries()
            if namespace:
                scope = self.prefix + namespace + b"/"
                found = [entry for entry in found if entry.key.startswith(scope)]
            return found, selection.residual
        return self.entries(namespace), selection.matches

    def entries(self, namespace: bytes) -> list[Entry]:
        """The entries of a namespace, or all of them for b""; sorted by key."""
        shelf = self._spaces.get(namespace)
        if shelf is not None:
            return shelf.entries()
        if namespace:
            return []
        spaces = sorted(self._spaces, key=lambda space: space + b"/")
        return [entry for space in spaces for entry in self._spaces[space].entries()]
