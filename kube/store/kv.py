r"""The protocols of a store, which all other packages use: etcd v3's semantics as Python types.

Source of the semantics: etcd's API reference (``KV``, ``Watch``, ``Lease``, ``Maintenance`` services) and,
for the optimistic requests, the ``Interface`` of etcd's ``client/v3/kubernetes`` package. Keys and values are
bytes. Revisions are ints that start at 1 (an empty store). A lease of 0 means no lease. An empty
``range_end`` means the single key, ``b"\0"`` every key from ``key`` on. Errors are in ``kube.store.errors``.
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
    """The ``range_end`` with which a range from ``prefix`` has exactly the keys that start with it.

    >>> prefix_end(b"/registry/pods/")
    b'/registry/pods0'
    """
    end = prefix.rstrip(b"\xff")
    if not end:
        return ALL_KEYS_END
    return end[:-1] + bytes((end[-1] + 1,))


# ---- data -------------------------------------------------------------------------------------------------


class KeyValue(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """One version of a key. ``version`` counts the puts since the key was created, starting at 1.

    In an event of type DELETE only ``key`` and ``mod_revision`` (the deletion's) are set.
    """

    # gc=False here and below: bytes, numbers and tuples of them can't be part of a cycle, and they are many.

    key: bytes
    content: bytes
    """The value, or what the store has compressed it to (``mvcc.compression``). Both have the value's length."""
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
    """What a watch event reports of its key."""

    PUT = 0
    DELETE = 1


class Event(msgspec.Struct, frozen=True):
    """A change of one key.

    ``prev_kv`` is the version before the change. Events in this process have it even if the watch did not ask
    for it, unless it was compacted or the key was absent.

    ``note`` is the object that the writer passed with its put, if the writer and the watcher share a process
    and the event was not read back from history. It is never part of the log.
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
    """The operator of a ``Compare``."""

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
    """The keys in [key, range_end) at ``revision`` (0: now). Without a sort order they are sorted by key."""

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

    ``note`` is any object. Watches in this process receive it with the put's event. The store drops it when
    the event is dispatched or the request has failed, and never writes it to the log.
    """

    key: bytes
    value: bytes
    lease: int = 0
    prev_kv: bool = False
    ignore_value: bool = False
    ignore_lease: bool = False
    note: object | None = None


class DeleteRange(msgspec.Struct, frozen=True, gc=False, tag=True, array_like=True):
    """Deletes a key, or those up to ``range_end``, as an operation of a ``Txn``."""

    key: bytes
    range_end: bytes = b""
    prev_kv: bool = False


class Compare(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """``operand`` is bytes for the target VALUE, and an int for the others.

    With ``range_end`` the comparison must hold for every key in the range. An absent key has 0 for its
    version, revisions and lease, and no comparison with its VALUE holds.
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
    """The equivalent of ``KV.optimistic_put`` for stores that only have txns."""
    return Txn(
        (Compare(key, CompareTarget.MOD, CompareResult.EQUAL, mod_revision),),
        (Put(key, value, lease, note=note),),
        (Range(key),),
    )


def optimistic_delete_txn(key: bytes, mod_revision: int) -> Txn:
    """The equivalent of ``KV.optimistic_delete`` for stores that only have txns."""
    return Txn(
        (Compare(key, CompareTarget.MOD, CompareResult.EQUAL, mod_revision),),
        (DeleteRange(key),),
        (Range(key),),
    )


# ---- results ----------------------------------------------------------------------------------------------
# ``revision`` of a result is the store's revision when the request took effect. For a write it is its own.


class RangeResult(msgspec.Struct, frozen=True, gc=False):
    """``count`` is the number of keys in the range, whatever the limit. ``more``: the limit left keys out.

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
    """There is one response for each op of the chosen branch."""

    succeeded: bool
    revision: int
    responses: "tuple[OpResult, ...]"


OpResult: TypeAlias = RangeResult | PutResult | DeleteRangeResult | TxnResult


class OptimisticResult(msgspec.Struct, frozen=True, gc=False):
    """``kv`` is the key's current version if the request failed, or None if the key is absent."""

    succeeded: bool
    revision: int
    kv: KeyValue | None = None


class LeaseGrant(msgspec.Struct, frozen=True, gc=False):
    """``ttl`` in seconds."""

    id: int
    ttl: int


class LeaseStatus(msgspec.Struct, frozen=True, gc=False):
    """``ttl`` is the remaining seconds, ``granted_ttl`` all of them. ``keys`` is only filled on request."""

    id: int
    ttl: float
    granted_ttl: int
    keys: tuple[bytes, ...] = ()


class StoreStatus(msgspec.Struct, frozen=True):
    """The answer of etcd's Maintenance.Status, and the oldest readable revision.

    - ``leader``: a member id, or 0 if there is no leader.
    - ``db_size``: the bytes of all keys and values with their history; ``db_size_in_use``: of live keys only.
    - ``history_bytes``: the memory that the history takes in this process, 0 if the store is elsewhere.
    - ``max_request_bytes``: the limit for a request, 0 if the store is elsewhere, since etcd does not report it.
    - ``errors``: alarms and other problems of the member, as text.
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
    """The types of events that a watch leaves out."""

    NOPUT = 0
    NODELETE = 1

    @property
    def unwanted(self) -> EventType:
        return EventType.PUT if self is WatchFilter.NOPUT else EventType.DELETE


class WatchBatch(msgspec.Struct, frozen=True):
    """Events in order of revision. The events of a revision always come in the same batch.

    With this batch, all events up to and including ``revision`` have been delivered. A batch without events
    only reports progress (a bookmark). ``error`` is set on the last batch, unless the watch was ended by
    ``cancel``. CompactedError and SlowWatcherError contain the revision from which to resume.
    """

    events: tuple[Event, ...]
    revision: int
    error: StoreError | None = None


WatchSink: TypeAlias = Callable[[WatchBatch], None]
"""A sink is called in the turn of the loop in which a revision is applied, before the writer's await returns.
It must not block or await. If it raises an exception, its watch ends, and the exception is logged."""


class WatchStream(Protocol):
    """The events of a watch are ordered, unique, complete and atomic, even if the leader changes."""

    async def next(self) -> WatchBatch:
        """The events since the last call, or else the next ones to arrive. Only one caller may wait.

        Raises CompactedError, SlowWatcherError, WatchCanceledError (after ``cancel``) or StoppedError, which
        ends the stream. Don't call this for a watch with a sink.
        """
        ...

    def request_progress(self) -> None:
        """Ask for a batch without events whose revision says how far this watch is complete.

        A store in this process answers a watch with a sink before this call returns.
        """
        ...

    def cancel(self) -> None:
        """End the watch. Nothing is delivered after this call, which may be repeated."""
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
        """Watch [key, range_end) from ``start_revision`` on. 0 means the changes after this call.

        If the start revision is compacted, the stream or sink first receives CompactedError. If it is in the
        future, the watch waits for it. With a ``sink``, the batches are pushed. A store in this process
        pushes the history before this call returns.

        ``patient`` allows the store to serve this sink a few turns of the loop later if many watch the same
        range, so that writers don't wait for all of them. With ``progress_notify``, a batch without events
        arrives after 10 s in which nothing else was delivered.
        """
        ...


# ---- services ---------------------------------------------------------------------------------------------


class KV(Protocol):
    """Strictly serializable. Each write request that changes anything creates one revision.

    A write that fails with a ``maybe_applied`` error may have taken effect. After any other error it has not.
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
        """``serializable`` reads from any member, whose data may be stale. Other reads are linearizable.

        Raises CompactedError, FutureRevisionError, EmptyKeyError.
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
        """Raises EmptyKeyError, LeaseNotFoundError, RequestTooLargeError, and for ``ignore_value`` or
        ``ignore_lease`` KeyNotFoundError, ValueProvidedError, LeaseProvidedError.
        """
        ...

    async def delete_range(
        self, key: bytes, range_end: bytes = b"", *, prev_kv: bool = False
    ) -> DeleteRangeResult:
        """Delete a key, or those up to ``range_end``. With ``prev_kv``, the result has their last values."""
        ...

    async def txn(self, txn: Txn) -> TxnResult:
        """Raises DuplicateKeyError, TooManyOpsError and the errors of its ops, and then changes nothing."""
        ...

    async def optimistic_put(
        self, key: bytes, value: bytes, mod_revision: int, lease: int = 0, *, note: object | None = None
    ) -> OptimisticResult:
        """Put if the key's mod revision is ``mod_revision``. 0 means that the key must be absent.

        This does the same as ``txn(optimistic_put_txn(...))`` at a fraction of the cost.
        """
        ...

    async def optimistic_delete(self, key: bytes, mod_revision: int) -> OptimisticResult:
        """Delete if the key's mod revision is ``mod_revision``, which must not be 0."""
        ...

    async def compact(self, revision: int) -> None:
        """Drop the history below ``revision``. Reads at it and watches from it on still work.

        Raises FutureRevisionError, and CompactedError if the revision is already compacted.
        """
        ...

    async def current_revision(self) -> int:
        """The store's revision, at least that of every write that was acknowledged before this call."""
        ...


class Leases(Protocol):
    async def grant(self, ttl: int, lease: int = 0) -> LeaseGrant:
        """``ttl`` is in seconds. If ``lease`` is 0, the store chooses an id.

        Raises LeaseExistsError, LeaseTTLTooLargeError.
        """
        ...

    async def revoke(self, lease: int) -> None:
        """Delete the lease and, in one revision, all its keys. Raises LeaseNotFoundError."""
        ...

    async def keep_alive(self, lease: int) -> LeaseGrant:
        """Renew the lease for its granted TTL. Raises LeaseNotFoundError."""
        ...

    async def time_to_live(self, lease: int, *, keys: bool = False) -> LeaseStatus:
        """Raises LeaseNotFoundError."""
        ...

    async def leases(self) -> tuple[int, ...]:
        """The ids of all leases, sorted."""
        ...


class Maintenance(Protocol):
    async def status(self) -> StoreStatus:
        """Return the state of the store, as etcd's Status call does."""
        ...


@runtime_checkable
class Store(KV, Watcher, Leases, Maintenance, Protocol):
    """All services that the API server needs."""
