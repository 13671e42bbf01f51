"""The storage interface that the registry uses, and the entry types that all readers share.

The behavior follows ``Interface`` in k8s.io/apiserver/pkg/storage. Keys are store keys, as bytes. Each stored
version of an object has one ``StoredObjectVersion``, which all gets, lists and watches in the process
share.
"""

import re
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from typing import Any, Final, Literal, Protocol, Self

import msgspec
from msgspec.structs import force_setattr

from kube.apimachinery.errors import ApiError
from kube.apimachinery.json.text import to_single_line
from kube.apimachinery.meta.accessor import ApiObject, with_metadata
from kube.apimachinery.meta.v1 import Preconditions
from kube.apimachinery.serializer import encode
from kube.apimachinery.watch import AnyWatchEvent, WatchEvent
from kube.apiserver.storage.nil_lists import empty_lists_to_null
from kube.base.cause import Cause
from kube.client.interface import WatchFlow, WatchHandle
from kube.store.kv import KeyValue

EventKind = Literal["ADDED", "MODIFIED", "DELETED", "BOOKMARK"]

INITIAL_EVENTS_END: Final = "k8s.io/initial-events-end"
"""The annotation that is set to ``true`` on the bookmark that ends the initial events (KEP-3157)."""

_JSON_THROUGH_UID_PATTERN: Final = re.compile(
    rb'\{"kind":%b,"apiVersion":%b,"metadata":\{"name":%b,(?:"generateName":%b,)?(?:"namespace":%b,)?"uid":%b,'
    % ((rb'"[^"\\]*"',) * 6)
)
"""Matches an object's JSON up to and including the uid field. Upstream puts resourceVersion right after it.
"""


def with_resource_version(obj: Any, revision: int) -> Any:
    """Returns ``obj`` with ``revision`` as its resourceVersion. Revision 0 becomes an empty string."""
    return with_metadata(obj, "resource_version", str(revision) if revision else "")


class PerInstanceMemoCache(msgspec.Struct, eq=False, kw_only=True):
    """A base class that gives each instance a cache for its derived forms, such as its encodings."""

    _views: dict[Hashable, Any] | None = None

    def get_or_compute[T](self, key: Hashable, make: Callable[[Self], T]) -> T:
        """Returns ``make(self)``, cached under ``key``. A key identifies one derived form, such as an API
        version or encoding.
        """
        views = self._views
        if views is None:
            views = self._views = {}
        if key not in views:
            views[key] = make(self)
        found: T = views[key]
        return found


class StoredObjectVersion(PerInstanceMemoCache, eq=False, gc=False):
    """One stored version of an API object. It is immutable, except through ``set_revision``.

    - ``object``: the decoded object, whose resourceVersion is ``revision``.
    - ``value``: the stored JSON, which has no resourceVersion. None after a dry run, or if the object was
      converted or defaulted on read.
    - ``cause``: what triggered the write, if this process made it.
    """

    # gc=False is set because entries are numerous and never form reference cycles.

    key: bytes
    revision: int
    object: Any
    _value: bytes | KeyValue | None = None
    cause: Cause | None = None
    _encoded: bytes | None = None
    _version_at: int = 0
    """The offset in ``value`` at which to insert the resourceVersion, or 0 if unknown."""

    def set_revision(self, revision: int, stored: KeyValue | None = None) -> None:
        """Sets the revision once the write has committed. Later calls keep the first revision.

        Pass the store's record as ``stored`` to share its key and value, which saves memory.
        """
        if not self.revision:
            self.revision = revision
            # Mutating the object is safe, because it is not shared before the commit.
            force_setattr(self.object.metadata, "resource_version", str(revision))
        if stored is not None and self._value is stored.content:
            self._value, self.key = stored, stored.key

    @property
    def value(self) -> bytes | None:
        value = self._value
        return value.value if isinstance(value, KeyValue) else value

    @property
    def size(self) -> int:
        """The length of ``value``, or 0 if ``value`` is None."""
        value = self._value
        return 0 if value is None else len(value.content if isinstance(value, KeyValue) else value)

    @property
    def encoded(self) -> bytes:
        """The object as one line of JSON, with kind, apiVersion and resourceVersion."""
        parts = self.encoded_chunks(0)
        return self._encoded or b"".join(parts)

    def encoded_chunks(self, start: int) -> tuple[bytes, bytes, memoryview]:
        """Returns the object's JSON from byte ``start`` on, as three chunks to concatenate.

        ``start`` may skip at most the kind and apiVersion fields.
        """
        if self._encoded is None:
            value = self.value or b""
            if (
                not self._version_at
                and (found := _JSON_THROUGH_UID_PATTERN.match(value))
                and b"\n" not in value
            ):
                self._version_at = found.end()
            if at := self._version_at:
                # Insert the resourceVersion without copying the rest of the stored bytes.
                return value[start:at], b'"resourceVersion":"%d",' % self.revision, memoryview(value)[at:]
            self._encoded = to_single_line(empty_lists_to_null(self.object, encode(self.object)))
        return b"", b"", memoryview(self._encoded)[start:]

    def __repr__(self) -> str:
        return f"<Entry {self.key.decode()} at {self.revision}>"


class StoredEvent(PerInstanceMemoCache, eq=False, weakref=True):
    """A watch event, shared by all streams that deliver it. For a deletion, ``entry`` is the object's last
    state.

    ``prev_entry`` is the previous state that the watcher saw. It is None for ADDED and BOOKMARK events.
    """

    type: EventKind
    entry: StoredObjectVersion
    prev_entry: StoredObjectVersion | None = None
    _watch_event: AnyWatchEvent | None = None

    @property
    def watch_event(self) -> AnyWatchEvent:
        """The event in the form that in-process watchers receive. All watchers share one instance."""
        if self._watch_event is None:
            self._watch_event = WatchEvent(self.type, self.entry.object, self.entry.cause)
        return self._watch_event

    def estimate_memory_bytes(self) -> int:
        """Returns the approximate memory that this event retains while it is queued."""
        return self.entry.size or len(self.entry.encoded)

    def __repr__(self) -> str:
        return f"<StoredEvent {self.type} {self.entry!r}>"


class EventSink(Protocol):
    """The receiver of a watch's events. Both methods are called on the event loop and must not block."""

    def deliver(self, events: Sequence[StoredEvent]) -> bool:
        """Receives the next batch of events. Return False if the receiver can't keep up. The watch then ends,
        and ``closed`` is called.

        The initial state arrives as a single batch. Accept it however large it is.
        """

    def closed(self, error: ApiError | None) -> None:
        """Called when the watch ends, with the error that ended it or ``None``. It is not called after ``cancel``."""


IndexFunction = Callable[[Any], Iterable[str]]
"""Returns the distinct values under which an object is indexed."""
CacheIndex = Mapping[str, Mapping[bytes, "StoredObjectVersion"]]
"""The entries with each index value, by storage key."""


class Selection(msgspec.Struct, frozen=True, kw_only=True):
    """The objects that a list or a watch selects."""

    namespace: str = ""
    name: str = ""
    matches: Callable[[Any], bool] | None = None
    """Checks all conditions other than ``namespace`` and ``name``."""
    index: tuple[str, str] | None = None
    """An indexed condition, such as ("spec.nodeName", "node-1")."""
    residual: Callable[[Any], bool] | None = None
    """Like ``matches``, but without the ``index`` condition."""
    labels: tuple[tuple[str, Sequence[str]], ...] = ()
    """Label keys that every selected object has, each with its allowed values. ``matches`` checks them too."""
    work: int = 1
    """The relative cost of filtering one object. It is above 1 for selectors with very many terms."""
    shard: str = ""
    """The normalized shard selector, to echo in the list response. ``matches`` does the filtering."""

    @property
    def selects_whole_namespace(self) -> bool:
        """Whether only the namespace restricts the selection."""
        return not self.name and self.matches is None


EVERYTHING: Final = Selection()


class ListOptions(msgspec.Struct, frozen=True, kw_only=True):
    """The options of a list request. ``resource_version`` is "" for the latest state and "0" for any state.
    ``match`` is "", "Exact" or "NotOlderThan".
    """

    selection: Selection = EVERYTHING
    resource_version: str = ""
    match: str = ""
    limit: int = 0
    continue_: str = ""


CACHE_SYNC_LIST_OPTIONS: Final = ListOptions(selection=Selection(namespace="-", name="-"))
"""List options that match no objects. Listing with them is a cheap way to wait until the watch cache, and
therefore every watch, has reached the store's latest revision.
"""


class WatchOptions(msgspec.Struct, frozen=True, kw_only=True):
    """The options of a watch request. If ``resource_version`` is "" or "0", the watch first sends the current
    state, unless ``send_initial_events`` is False.
    """

    selection: Selection = EVERYTHING
    resource_version: str = ""
    send_initial_events: bool | None = None
    bookmarks: bool = False
    flow: WatchFlow | None = None

    @property
    def requires_latest_state(self) -> bool:
        """Whether the watch must start from the latest state rather than a possibly stale one."""
        return not self.resource_version or self.send_initial_events is True


class ListResult(msgspec.Struct, frozen=True, kw_only=True):
    """A list of entries, sorted by key. ``remaining`` is upstream's remainingItemCount, or None if unknown."""

    entries: Sequence[StoredObjectVersion]
    resource_version: str
    continue_: str = ""
    remaining: int | None = None
    shard: str = ""


class OptimisticKeyUpdate(Protocol):
    """An optimistic update of one key. Call ``read``, then ``write`` or ``delete``, and repeat while
    ``should_retry`` is true.
    """

    async def read(self) -> StoredObjectVersion | None:
        """Returns the state to base the update on. Raises KeyNotFoundError or PreconditionError."""
        ...

    async def write(self, obj: ApiObject) -> StoredObjectVersion:
        """Stores ``obj`` in place of the object that ``read`` returned, unless they are equal. Raises
        WriteConflictError.
        """
        ...

    async def delete(self) -> StoredObjectVersion | None:
        """Deletes the object that was read. Returns None if another request already deleted it. Raises
        WriteConflictError.
        """
        ...

    async def should_retry(self, error: Exception) -> bool:
        """Returns whether ``error`` may have been caused by reading stale state, so that the attempt should
        be repeated.
        """
        ...


async def update_with_retry(update: OptimisticKeyUpdate, change: Callable[[Any], Any]) -> StoredObjectVersion:
    """Stores ``change(obj)`` for an existing object, retrying on conflict. Errors from ``update`` and
    ``change`` propagate.
    """
    while True:
        try:
            stored = await update.read()
            assert stored is not None
            return await update.write(change(stored.object))
        except Exception as error:
            if not await update.should_retry(error):
                raise


class ResourceEmptinessTracker:
    """Tracks whether a resource has any objects, so that callers can skip work when it is empty."""

    __slots__ = ("is_empty", "readers")

    def __init__(self) -> None:
        self.is_empty = False
        """True only if the resource is known to have no objects."""
        self.readers: list[Callable[[], None]] = []
        """Callbacks that run whenever ``is_empty`` changes."""

    def set(self, *, is_empty: bool) -> None:
        if is_empty != self.is_empty:
            self.is_empty = is_empty
            for changed in self.readers:
                changed()


class StorageWatch(WatchHandle, Protocol):
    delivered: int
    """The number of events that the sink has received, including bookmarks."""

    @property
    def revisions_behind(self) -> int:
        """How far a watch that is paused or catching up is behind its cache, in revisions of the store."""
        ...

    def finish(self) -> None:
        """Ends a watch that has timed out. Sends a final bookmark if bookmarks were requested, then calls the
        event sink's ``closed`` method with None.
        """
        ...


class Storage(Protocol):
    """The storage interface of one resource. The registry and admission depend only on this interface, so
    they do no I/O of their own.

    Methods raise the errors in ``kube.apiserver.storage.errors``, or ApiError for errors that go to clients
    unchanged (410 Gone, invalid continue tokens).
    """

    @property
    def memoized_results(self) -> dict[Any, Any]:
        """Memoized results that readers derived from the watch cache. It is cleared whenever the cache changes."""
        ...

    @property
    def presence(self) -> ResourceEmptinessTracker: ...

    @property
    def is_cache_populated(self) -> bool:
        """Whether the watch cache has been filled. A filled cache can still be stale, because it stops
        updating at a stored value that it can't decode.
        """
        ...

    async def start(self) -> None:
        """Waits until the watch cache has synced. Raises ApiError (429, 503)."""
        ...

    def get_cached_entry(self, key: bytes) -> StoredObjectVersion | None:
        """Returns the watch cache's entry for a key, or None."""
        ...

    def get_cache_index(self, function: IndexFunction) -> CacheIndex:
        """Returns an index of the cached entries. It is built on first use, and must be read without yielding."""
        ...

    def peek_all(self, namespace: str = "") -> Sequence[StoredObjectVersion]:
        """Returns the cached entries of one namespace, or of all namespaces, sorted by key."""
        ...

    async def create(
        self, key: bytes, obj: ApiObject, *, ttl: int = 0, dry_run: bool = False
    ) -> StoredObjectVersion:
        """Store a new object for ``ttl`` seconds, or forever if that is 0. Raises KeyExistsError.

        In all write methods, ``dry_run`` skips only the write itself. The returned entry then has the
        object's current revision.
        """
        ...

    async def get(self, key: bytes, resource_version: str = "") -> StoredObjectVersion:
        """Returns the entry for a key. Raises KeyNotFoundError."""
        ...

    async def get_list(self, options: ListOptions) -> ListResult: ...

    def begin_update(
        self,
        key: bytes,
        *,
        may_create: bool = False,
        preconditions: Preconditions | None = None,
        ttl: int = 0,
        dry_run: bool = False,
    ) -> OptimisticKeyUpdate: ...

    async def delete(
        self, key: bytes, *, preconditions: Preconditions | None = None, dry_run: bool = False
    ) -> StoredObjectVersion:
        """Delete, and return the last state with the resourceVersion of the deletion.

        Raises KeyNotFoundError and PreconditionError.
        """
        ...

    async def delete_corrupt(self, key: bytes, revision: int) -> bool:
        """Delete a value without reading it. Returns False if the key has changed since ``revision``."""
        ...

    async def watch(self, options: WatchOptions, sink: EventSink) -> StorageWatch: ...
