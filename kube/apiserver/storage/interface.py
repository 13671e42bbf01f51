"""What the registry needs of storage, and the entries that all readers share.

Source of the semantics: k8s.io/apiserver/pkg/storage (``Interface``). Keys are the store's keys in bytes.
There is one :class:`Entry` for each stored version of an object, which GETs, LISTs and watches of the process
share.
"""

import re
from collections.abc import Callable, Hashable, Sequence
from typing import Any, Final, Literal, Protocol, Self, TypeVar

import msgspec
from msgspec.structs import force_setattr

from kube.apimachinery.errors import ApiError
from kube.apimachinery.json.text import in_one_line
from kube.apimachinery.meta.accessor import with_metadata
from kube.apimachinery.meta.v1 import Preconditions
from kube.apimachinery.serializer import encode
from kube.apimachinery.watch import AnyWatchEvent, WatchEvent
from kube.apiserver.storage.nil_lists import with_nulls
from kube.base.cause import Cause
from kube.client.interface import WatchHandle
from kube.store.kv import KeyValue

T = TypeVar("T")

EventKind = Literal["ADDED", "MODIFIED", "DELETED", "BOOKMARK"]

INITIAL_EVENTS_END: Final = "k8s.io/initial-events-end"
"""The annotation, with the value ``true``, of the bookmark that ends the initial events (KEP-3157)."""

_UP_TO_UID: Final = re.compile(
    rb'\{"kind":%b,"apiVersion":%b,"metadata":\{"name":%b,(?:"generateName":%b,)?(?:"namespace":%b,)?"uid":%b,'
    % ((rb'"[^"\\]*"',) * 6)
)
"""The beginning of an object as this server encodes it. The resourceVersion follows, as in upstream's JSON."""


def with_resource_version(obj: Any, revision: int) -> Any:
    """``obj`` with ``revision`` as its resourceVersion, which is empty for the revision 0."""
    return with_metadata(obj, "resource_version", str(revision) if revision else "")


class Viewed(msgspec.Struct, eq=False, kw_only=True):
    """The base of objects that cache the values which their readers compute from them."""

    _views: dict[Hashable, Any] | None = None

    def view(self, key: Hashable, make: Callable[[Self], T]) -> T:
        """The result of ``make(self)``, made once for each ``key`` (an API version, a representation, a frame)."""
        if self._views is None:
            self._views = {}
        try:
            found: T = self._views[key]
        except KeyError:
            found = self._views[key] = make(self)
        return found


class Entry(Viewed, eq=False, gc=False):
    """One version of one object.

    ``object`` has ``revision`` as its metadata.resourceVersion. ``value`` are the stored bytes, which have
    none. ``value`` is None if the object is not stored in this form: the result of a dry run, an object in
    another API version, or one that lacked defaults in the store. ``cause`` is what led to the write, if it
    was a write of this process. Entries don't change, except by :meth:`seal`.
    """

    # gc=False: there are many, and they are part of no cycle.

    key: bytes
    revision: int
    object: Any
    _value: bytes | KeyValue | None = None
    cause: Cause | None = None
    _encoded: bytes | None = None
    _version_at: int = 0
    """The place in ``value`` where the resourceVersion belongs; 0 if that is not known."""

    def seal(self, revision: int, stored: KeyValue | None = None) -> None:
        """Sets the revision that wrote this entry. Only the first call does that.

        An entry that is on its way to the store has the revision 0 and travels as the note of its put. Its
        object has no other users until then, so it needs no copy to get its resourceVersion.

        ``stored`` is the store's version. If its key and value equal this entry's, the entry keeps none of its own.
        """
        if not self.revision:
            self.revision = revision
            force_setattr(self.object.metadata, "resource_version", str(revision))
        if stored is not None and self._value is stored.content:
            self._value, self.key = stored, stored.key

    @property
    def value(self) -> bytes | None:
        value = self._value
        return value.value if isinstance(value, KeyValue) else value

    @property
    def size(self) -> int:
        """The length of ``value``, 0 without one."""
        value = self._value
        return 0 if value is None else len(value.content if isinstance(value, KeyValue) else value)

    @property
    def encoded(self) -> bytes:
        """The object as one line of JSON, with kind, apiVersion and resourceVersion."""
        parts = self.parts(0)
        return self._encoded or b"".join(parts)

    def parts(self, start: int) -> tuple[bytes, bytes, memoryview]:
        """The same from an offset on, which is not behind its type, in parts that are yet to be joined.

        For a stored object the resourceVersion is inserted into the stored bytes. A second copy of every
        object would take more memory than this takes time.
        """
        if self._encoded is None:
            value = self.value or b""
            if not self._version_at and (found := _UP_TO_UID.match(value)) and b"\n" not in value:
                self._version_at = found.end()
            if at := self._version_at:
                return value[start:at], b'"resourceVersion":"%d",' % self.revision, memoryview(value)[at:]
            self._encoded = in_one_line(with_nulls(self.object, encode(self.object)))
        return b"", b"", memoryview(self._encoded)[start:]

    def __repr__(self) -> str:
        return f"<Entry {self.key.decode()} at {self.revision}>"


class StoredEvent(Viewed, eq=False):
    """A watch event, shared by all streams that deliver it. The entry of a deletion is the last state.

    ``prev_entry`` is the state that a watcher has seen before; None for ADDED and BOOKMARK.
    """

    type: EventKind
    entry: Entry
    prev_entry: Entry | None = None
    _watch_event: AnyWatchEvent | None = None

    @property
    def watch_event(self) -> AnyWatchEvent:
        """The event for watchers in this process; one instance for all."""
        if self._watch_event is None:
            self._watch_event = WatchEvent(self.type, self.entry.object, self.entry.cause)
        return self._watch_event

    def kept_bytes(self) -> int:
        """About the memory that a queue holds with this event."""
        return self.entry.size or len(self.entry.encoded)

    def __repr__(self) -> str:
        return f"<StoredEvent {self.type} {self.entry!r}>"


class EventSink(Protocol):
    """Where a watch delivers. Both methods are called on the event loop and must not block."""

    def deliver(self, events: Sequence[StoredEvent]) -> bool:
        """Take a batch, in order. ``False`` ends the watch because the receiver is too slow; ``closed``
        follows.

        The initial state comes as one batch of any length, which should not be refused.
        """

    def closed(self, error: ApiError | None) -> None:
        """The last call, with the error that ended the watch, or ``None``. Not called after ``cancel``."""


class Selection(msgspec.Struct, frozen=True, kw_only=True):
    """The objects that a list or a watch selects.

    ``namespace`` and ``name`` select by key, and ``matches`` by everything else. ``index`` is a field with
    its wanted value. A cache that has an index of this field uses it, and filters the result with
    ``residual`` instead of ``matches``.
    """

    namespace: str = ""
    name: str = ""
    matches: Callable[[Any], bool] | None = None
    index: tuple[str, str] | None = None
    residual: Callable[[Any], bool] | None = None
    work: int = 1
    """How much longer than usual the filter takes for an object, because it has very many terms."""

    @property
    def is_everything(self) -> bool:
        """Whether only the namespace restricts the selection."""
        return not self.name and self.matches is None


EVERYTHING: Final = Selection()


class ListOptions(msgspec.Struct, frozen=True, kw_only=True):
    """``resource_version``: "" for the latest state, "0" for any; ``match``: "", Exact or NotOlderThan."""

    selection: Selection = EVERYTHING
    resource_version: str = ""
    match: str = ""
    limit: int = 0
    continue_: str = ""


class WatchOptions(msgspec.Struct, frozen=True, kw_only=True):
    """``resource_version``: "" and "0" start with the present state, unless ``send_initial_events`` is False."""

    selection: Selection = EVERYTHING
    resource_version: str = ""
    send_initial_events: bool | None = None
    bookmarks: bool = False

    @property
    def is_fresh(self) -> bool:
        """Whether the watch must start at the latest state, not at any."""
        return not self.resource_version or self.send_initial_events is True


class ListResult(msgspec.Struct, frozen=True, kw_only=True):
    """Entries sorted by key; ``remaining`` is None where it is not known (upstream's remainingItemCount)."""

    entries: Sequence[Entry]
    resource_version: str
    continue_: str = ""
    remaining: int | None = None


class Update(Protocol):
    """An optimistic update of one key: ``read``, then ``write`` or ``delete``, and again while ``should_retry``."""

    async def read(self) -> Entry | None:
        """The state to start from. Raises KeyNotFoundError, PreconditionError."""
        ...

    async def write(self, obj: Any) -> Entry:
        """Replace the state that was read. An equal object is not written. Raises LostRaceError."""
        ...

    async def delete(self) -> Entry | None:
        """Delete the state that was read. Returns None if another request has done so. Raises LostRaceError."""
        ...

    async def should_retry(self, error: Exception) -> bool:
        """Whether the attempt that failed with this error had read an outdated state."""
        ...


async def rewritten(update: Update, change: Callable[[Any], Any]) -> Entry:
    """Store what ``change`` makes of an existing object. Raises the errors of ``update`` and of ``change``."""
    while True:
        try:
            stored = await update.read()
            assert stored is not None
            return await update.write(change(stored.object))
        except Exception as error:
            if not await update.should_retry(error):
                raise


class Presence:
    """Whether a resource has objects, for code that has nothing to do without them."""

    __slots__ = ("is_empty", "readers")

    def __init__(self) -> None:
        self.is_empty = False
        """False also means that it is not known."""
        self.readers: list[Callable[[], None]] = []
        """Called after each change of ``is_empty``."""

    def set(self, *, is_empty: bool) -> None:
        if is_empty != self.is_empty:
            self.is_empty = is_empty
            for changed in self.readers:
                changed()


class StorageWatch(WatchHandle, Protocol):
    def finish(self) -> None:
        """End the watch after its time: send a last bookmark if it wants bookmarks, then ``closed(None)``."""
        ...


class Storage(Protocol):
    """All objects of one resource, as the registry and admission see them. They import no more of storage than this
    module, so that they do no I/O themselves.

    Raises the errors of ``kube.apiserver.storage.errors``, and ApiError for errors that clients get unchanged
    (410 Gone, bad continue tokens).
    """

    @property
    def memo(self) -> dict[Any, Any]:
        """Answers that readers have derived from the watch cache. Every change of the cache empties it."""
        ...

    @property
    def presence(self) -> Presence: ...

    @property
    def holds_state(self) -> bool:
        """Whether ``peek`` has the present state, or the last one before a value became unreadable."""
        ...

    async def start(self) -> None:
        """Wait until ``peek`` has the present state. Raises ApiError (429, 503)."""
        ...

    def peek(self, key: bytes) -> Entry | None:
        """The entry of a key as the watch cache has it now, or None."""
        ...

    def peek_all(self, namespace: str = "") -> Sequence[Entry]:
        """The entries of a namespace, or all of them, as the watch cache has them now; sorted by key."""
        ...

    async def create(self, key: bytes, obj: Any, *, ttl: int = 0, dry_run: bool = False) -> Entry:
        """Store a new object for ``ttl`` seconds, or forever if that is 0. Raises KeyExistsError.

        With ``dry_run``, here and below, everything happens except the write. The entry then has the revision
        that the write would have replaced.
        """
        ...

    async def get(self, key: bytes, resource_version: str = "") -> Entry:
        """Raises KeyNotFoundError."""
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
    ) -> Update: ...

    async def delete(
        self, key: bytes, *, preconditions: Preconditions | None = None, dry_run: bool = False
    ) -> Entry:
        """Delete, and return the last state with the resourceVersion of the deletion.

        Raises KeyNotFoundError and PreconditionError.
        """
        ...

    async def delete_corrupt(self, key: bytes, revision: int) -> bool:
        """Delete a value without reading it. Returns False if the key has changed since ``revision``."""
        ...

    async def watch(self, options: WatchOptions, sink: EventSink) -> StorageWatch: ...
