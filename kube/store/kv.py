r"""The store protocols that all other packages use. They express etcd v3 semantics as Python types.

The semantics follow etcd's API reference (the ``KV``, ``Watch``, ``Lease`` and ``Maintenance`` services) and,
for the optimistic requests, the ``Interface`` of etcd's ``client/v3/kubernetes`` package. Keys and values are
bytes. Revisions are ints, and an empty store is at revision 1. A lease of 0 means no lease. An empty
``range_end`` selects a single key, and ``b"\0"`` selects every key from ``key`` on. Errors are defined in
``kube.store.errors``.
"""

from collections.abc import Callable
from enum import IntEnum
from typing import Any, Protocol, TypeAlias, runtime_checkable

import msgspec

from kube.store.errors import StoreError

ALL_KEYS_END = b"\0"
MAX_REQUEST_BYTES = 1536 * 1024
"""etcd's --max-request-bytes."""
MAX_TXN_OPS = 128
"""etcd's --max-txn-ops."""


def prefix_end(prefix: bytes) -> bytes:
    """Returns the ``range_end`` that selects exactly the keys starting with ``prefix``.

    >>> prefix_end(b"/registry/pods/")
    b'/registry/pods0'
    """
    end = prefix.rstrip(b"\xff")
    if not end:
        return ALL_KEYS_END
    return end[:-1] + bytes((end[-1] + 1,))


# ---- data -------------------------------------------------------------------------------------------------


class KeyValue(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """One version of a key. The ``version`` field counts the puts since the key was created, starting at 1.

    In a DELETE event, only ``key`` and ``mod_revision`` (the revision of the deletion) are set.
    """

    # These structs use gc=False because they are numerous and hold only bytes, numbers and tuples, which
    # can't form cycles.

    key: bytes
    content: bytes
    """The value, possibly compressed (see ``mvcc.compression``). ``len`` returns the uncompressed length either way."""
    create_revision: int
    mod_revision: int
    version: int
    lease: int

    @property
    def value(self) -> bytes:
        """The stored bytes, decompressed if necessary."""
        content: Any = self.content
        return content if type(content) is bytes else content.expand()


class EventType(IntEnum):
    """The type of change that a watch event reports."""

    PUT = 0
    DELETE = 1


class Event(msgspec.Struct, frozen=True):
    """A change to one key.

    ``prev_kv`` is the key's previous version, or None if that was compacted or the key did not exist.
    In-process events include it even if the watch did not request it.

    ``note`` is the object that the writer attached to its put. It is set only if the writer and the watcher
    share a process and the event was not replayed from history. It is never written to the log.
    """

    type: EventType
    kv: KeyValue
    prev_kv: KeyValue | None = None
    note: object | None = None

    @property
    def is_create(self) -> bool:
        """Whether the key did not exist before."""
        return self.type is EventType.PUT and self.kv.create_revision == self.kv.mod_revision


class SortOrder(IntEnum):
    NONE = 0
    ASCEND = 1
    DESCEND = 2


class SortTarget(IntEnum):
    KEY = 0
    VERSION = 1
    CREATE = 2
    MOD = 3
    VALUE = 4


class CompareResult(IntEnum):
    """The comparison operator of a ``Compare``."""

    EQUAL = 0
    GREATER = 1
    LESS = 2
    NOT_EQUAL = 3


class CompareTarget(IntEnum):
    """The property of a key that a ``Compare`` tests. ``CREATE`` and ``MOD`` are revisions."""

    VERSION = 0
    CREATE = 1
    MOD = 2
    VALUE = 3
    LEASE = 4


# ---- requests ---------------------------------------------------------------------------------------------


class Range(msgspec.Struct, frozen=True, gc=False, tag=True, array_like=True):
    """A request for the keys in [key, range_end) at ``revision`` (0 means the latest). By default, results
    are sorted by key.
    """

    key: bytes
    range_end: bytes = b""
    revision: int = 0
    limit: int = 0
    keys_only: bool = False
    count_only: bool = False
    sort_order: SortOrder = SortOrder.NONE
    sort_target: SortTarget = SortTarget.KEY
    min_mod_revision: int = 0
    max_mod_revision: int = 0
    min_create_revision: int = 0
    max_create_revision: int = 0


class Put(msgspec.Struct, frozen=True, tag=True, array_like=True):
    """``ignore_value`` and ``ignore_lease`` keep the key's current value or lease, so the key must exist.

    ``note`` is an arbitrary object that in-process watches receive with the put's event. The store drops it
    once the event is dispatched or the request fails, and never writes it to the log.
    """

    key: bytes
    value: bytes
    lease: int = 0
    prev_kv: bool = False
    ignore_value: bool = False
    ignore_lease: bool = False
    note: object | None = None


class DeleteRange(msgspec.Struct, frozen=True, gc=False, tag=True, array_like=True):
    """A ``Txn`` operation that deletes one key or the keys in [key, range_end)."""

    key: bytes
    range_end: bytes = b""
    prev_kv: bool = False


class Compare(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """A condition of a ``Txn``. ``operand`` is bytes if the target is VALUE, and an int otherwise.

    With ``range_end``, the comparison must hold for every key in the range. For a missing key, the version,
    revisions and lease are 0, and any VALUE comparison is false.
    """

    key: bytes
    target: CompareTarget
    result: CompareResult
    operand: int | bytes
    range_end: bytes = b""


class Txn(msgspec.Struct, frozen=True, tag=True, array_like=True):
    """Executes ``success`` if all ``compares`` hold, else ``failure``, atomically in at most one revision."""

    compares: tuple[Compare, ...] = ()
    success: "tuple[Op, ...]" = ()
    failure: "tuple[Op, ...]" = ()


Op: TypeAlias = Range | Put | DeleteRange | Txn


def optimistic_put_txn(
    key: bytes, value: bytes, mod_revision: int, lease: int = 0, note: object | None = None
) -> Txn:
    """Returns a txn equivalent to ``KV.optimistic_put``, for stores that only support txns."""
    return Txn(
        (Compare(key, CompareTarget.MOD, CompareResult.EQUAL, mod_revision),),
        (Put(key, value, lease, note=note),),
        (Range(key),),
    )


def optimistic_delete_txn(key: bytes, mod_revision: int) -> Txn:
    """Returns a txn equivalent to ``KV.optimistic_delete``, for stores that only support txns."""
    return Txn(
        (Compare(key, CompareTarget.MOD, CompareResult.EQUAL, mod_revision),),
        (DeleteRange(key),),
        (Range(key),),
    )


# ---- results ----------------------------------------------------------------------------------------------
# A result's ``revision`` is the store revision at which the request took effect. For a write, that is the
# revision it created.


class RangeResult(msgspec.Struct, frozen=True, gc=False):
    """``count`` is the number of keys in the range, regardless of the limit. ``more`` is true if the limit
    truncated the result.

    With ``keys_only`` the values are empty, and with ``count_only`` there are no ``kvs``.
    """

    kvs: tuple[KeyValue, ...]
    count: int
    more: bool
    revision: int


class PutResult(msgspec.Struct, frozen=True, gc=False):
    revision: int
    prev_kv: KeyValue | None = None


class DeleteRangeResult(msgspec.Struct, frozen=True, gc=False):
    deleted: int
    revision: int
    prev_kvs: tuple[KeyValue, ...] = ()


class TxnResult(msgspec.Struct, frozen=True, gc=False):
    """The result of a txn, with one response for each operation in the executed branch."""

    succeeded: bool
    revision: int
    responses: "tuple[OpResult, ...]"


OpResult: TypeAlias = RangeResult | PutResult | DeleteRangeResult | TxnResult


class OptimisticResult(msgspec.Struct, frozen=True, gc=False):
    """If the request failed, ``kv`` is the key's current version, or None if the key does not exist."""

    succeeded: bool
    revision: int
    kv: KeyValue | None = None


class LeaseGrant(msgspec.Struct, frozen=True, gc=False):
    """A granted lease. ``ttl`` is in seconds."""

    id: int
    ttl: int


class LeaseStatus(msgspec.Struct, frozen=True, gc=False):
    """``ttl`` is the remaining TTL and ``granted_ttl`` the full TTL, both in seconds. ``keys`` is filled only
    on request.
    """

    id: int
    ttl: float
    granted_ttl: int
    keys: tuple[bytes, ...] = ()


class StoreStatus(msgspec.Struct, frozen=True):
    """The response of etcd's Maintenance.Status, plus the oldest readable revision.

    - ``leader``: the leader's member ID, or 0 if there is no leader.
    - ``db_size``: the size in bytes of all keys and values, including history.
    - ``db_size_in_use``: the size in bytes of the live keys and values only.
    - ``history_bytes``: the memory that the history uses in this process, or 0 for a remote store.
    - ``max_request_bytes``: the request size limit, or 0 for a remote store, since etcd does not report it.
    - ``errors``: messages that describe the member's alarms and other problems.
    """

    member: int
    members: tuple[int, ...]
    leader: int
    raft_term: int
    raft_index: int
    raft_applied_index: int
    revision: int
    compact_revision: int
    keys: int
    db_size: int
    db_size_in_use: int
    is_learner: bool = False
    errors: tuple[str, ...] = ()
    history_bytes: int = 0
    max_request_bytes: int = 0


# ---- watches ----------------------------------------------------------------------------------------------


class WatchFilter(IntEnum):
    """The event types that a watch can exclude."""

    NOPUT = 0
    NODELETE = 1

    @property
    def excluded_event_type(self) -> EventType:
        return EventType.PUT if self is WatchFilter.NOPUT else EventType.DELETE


class WatchBatch(msgspec.Struct, frozen=True):
    """Watch events in revision order. The events of one revision are always in the same batch.

    After this batch, all events up to and including ``revision`` have been delivered. An empty batch only
    reports progress (a bookmark). ``error`` is set on the final batch, unless the watch was stopped with
    ``cancel``. CompactedError and SlowWatcherError carry the revision to resume from.
    """

    events: tuple[Event, ...]
    revision: int
    error: StoreError | None = None


WatchSink: TypeAlias = Callable[[WatchBatch], None]
"""A callback for watch batches. It is called in the loop iteration that applies the revision, before the
writer's await returns, and must not block. If it raises, the exception is logged and its watch is closed.
"""


class WatchStream(Protocol):
    """The events of a watch are ordered, unique, complete and atomic, even if the leader changes."""

    async def next(self) -> WatchBatch:
        """Returns the events since the last call, waiting if there are no events yet. Only one caller may
        wait at a time.

        Raises CompactedError, SlowWatcherError, WatchCanceledError (after ``cancel``) or StoppedError, each
        of which ends the stream. Don't call this on a watch that has a sink.
        """
        ...

    def request_progress(self) -> None:
        """Requests a progress notification: an empty batch with the revision up to which this watch has been
        served.

        If the store is in process and the watch has a sink, the batch is delivered before this call returns.
        """
        ...

    def cancel(self) -> None:
        """Stops the watch. Nothing is delivered afterwards. This method is idempotent."""
        ...


class Watcher(Protocol):
    async def watch(
        self,
        key: bytes,
        range_end: bytes = b"",
        start_revision: int = 0,
        *,
        prev_kv: bool = False,
        progress_notify: bool = False,
        filters: tuple[WatchFilter, ...] = (),
        sink: WatchSink | None = None,
        patient: bool = False,
    ) -> WatchStream:
        """Watches [key, range_end) from ``start_revision``. If that is 0, the watch reports only changes made
        after this call.

        If the start revision has been compacted, the stream or sink receives CompactedError. If it is in the
        future, the watch waits for it. With a ``sink``, batches are pushed to the sink; an in-process store
        pushes the history before this call returns.

        If ``patient`` is true and many watches share the range, the store may deliver events a few loop
        iterations later, so that writers don't wait for all those watches. With ``progress_notify``, an empty
        batch is sent after 10 s without other deliveries.
        """
        ...


# ---- services ---------------------------------------------------------------------------------------------


class KV(Protocol):
    """A strictly serializable key-value store. Each write request that changes anything creates one revision.

    A write that fails with a ``maybe_applied`` error may have taken effect. A write that fails with any other
    error has not.
    """

    async def range(
        self,
        key: bytes,
        range_end: bytes = b"",
        *,
        revision: int = 0,
        limit: int = 0,
        keys_only: bool = False,
        count_only: bool = False,
        serializable: bool = False,
        sort_order: SortOrder = SortOrder.NONE,
        sort_target: SortTarget = SortTarget.KEY,
        min_mod_revision: int = 0,
        max_mod_revision: int = 0,
        min_create_revision: int = 0,
        max_create_revision: int = 0,
    ) -> RangeResult:
        """Returns the keys in [key, range_end). Reads are linearizable unless ``serializable`` is set, which
        allows stale data from any member.

        Raises CompactedError, FutureRevisionError or EmptyKeyError.
        """
        ...

    async def put(
        self,
        key: bytes,
        value: bytes,
        lease: int = 0,
        *,
        prev_kv: bool = False,
        ignore_value: bool = False,
        ignore_lease: bool = False,
        note: object | None = None,
    ) -> PutResult:
        """Writes a key. Raises EmptyKeyError, LeaseNotFoundError or RequestTooLargeError. With
        ``ignore_value`` or ``ignore_lease``, may also raise KeyNotFoundError, ValueProvidedError or
        LeaseProvidedError.
        """
        ...

    async def delete_range(
        self, key: bytes, range_end: bytes = b"", *, prev_kv: bool = False
    ) -> DeleteRangeResult:
        """Deletes one key or the keys in [key, range_end). With ``prev_kv``, the result includes their last values."""
        ...

    async def txn(self, txn: Txn) -> TxnResult:
        """Executes a transaction. If it raises DuplicateKeyError, TooManyOpsError or an operation's error,
        nothing is changed.
        """
        ...

    async def optimistic_put(
        self, key: bytes, value: bytes, mod_revision: int, lease: int = 0, *, note: object | None = None
    ) -> OptimisticResult:
        """Writes the key only if its mod revision equals ``mod_revision``. 0 requires that the key does not
        exist.

        This is equivalent to ``txn(optimistic_put_txn(...))`` but much faster.
        """
        ...

    async def optimistic_delete(self, key: bytes, mod_revision: int) -> OptimisticResult:
        """Deletes the key only if its mod revision equals ``mod_revision``, which must not be 0."""
        ...

    async def compact(self, revision: int) -> None:
        """Discards the history before ``revision``. Reads and watches at ``revision`` itself still work.

        Raises FutureRevisionError if the revision does not exist yet, or CompactedError if it is already
        compacted.
        """
        ...

    async def current_revision(self) -> int:
        """Returns the store's revision, which is at least the revision of every write acknowledged before this call."""
        ...


class Leases(Protocol):
    async def grant(self, ttl: int, lease: int = 0) -> LeaseGrant:
        """Creates a lease with a TTL of ``ttl`` seconds. If ``lease`` is 0, the store chooses the ID.

        Raises LeaseExistsError or LeaseTTLTooLargeError.
        """
        ...

    async def revoke(self, lease: int) -> None:
        """Revokes the lease and deletes all its keys in one revision. Raises LeaseNotFoundError."""
        ...

    async def keep_alive(self, lease: int) -> LeaseGrant:
        """Renews the lease for its granted TTL. Raises LeaseNotFoundError."""
        ...

    async def time_to_live(self, lease: int, *, keys: bool = False) -> LeaseStatus:
        """Returns the lease's remaining TTL and, if ``keys`` is set, its keys. Raises LeaseNotFoundError."""
        ...

    async def leases(self) -> tuple[int, ...]:
        """Returns the sorted IDs of all leases."""
        ...


class Maintenance(Protocol):
    async def status(self) -> StoreStatus:
        """Returns the store's status, like etcd's Status call."""
        ...


@runtime_checkable
class Store(KV, Watcher, Leases, Maintenance, Protocol):
    """A store with all the services that the API server needs."""
