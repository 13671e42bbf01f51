"""The requests of all clients and the answers to them, in order. Every checker works on this history."""

import itertools
from typing import TypeAlias

from msgspec import Struct, field

from kube.store.errors import StoreError
from kube.store.kv import DeleteRange, Put, Range, Txn, WatchBatch, WatchFilter
from kube.store.requests import (
    Compact,
    LeaseGrantRequest,
    LeaseRevokeRequest,
    OptimisticDelete,
    OptimisticPut,
)

NEVER = 1 << 62
"""The value of ``returned`` if it is unknown whether the operation took effect."""


class KeepAlive(Struct, frozen=True):
    id: int


class TimeToLive(Struct, frozen=True):
    id: int


Asked: TypeAlias = (
    Range
    | Put
    | DeleteRange
    | Txn
    | OptimisticPut
    | OptimisticDelete
    | Compact
    | LeaseGrantRequest
    | LeaseRevokeRequest
    | KeepAlive
    | TimeToLive
)


class Operation(Struct):
    """``call`` and ``returned`` are numbers of events of the history, and ``begin`` and ``end`` the same
    moments in seconds.

    An answered operation has a ``result``, a refused one an ``error``. An ``unknown`` one may have neither.
    With ``serializable``, a read may be stale.
    """

    client: int
    request: Asked
    call: int
    begin: float
    serializable: bool = False
    returned: int = NEVER
    end: float = 0.0
    result: object | None = None
    error: StoreError | None = None
    answered: bool = False

    @property
    def unknown(self) -> bool:
        """Whether the operation may have taken effect, or may still do so."""
        return not self.answered and (self.error is None or self.error.maybe_applied)


class Delivered(Struct, frozen=True):
    """A batch of events, and the number of its arrival in the history."""

    at: int
    batch: WatchBatch


class WatchRecord(Struct):
    """One watch from its client's view.

    ``acknowledged`` is the newest revision that any client knew before the request, and ``latest`` the newest
    one of any member when the watch was opened. A watch from revision 0 starts between the two. ``follows``
    is the watch that this one resumes.
    """

    client: int
    key: bytes
    range_end: bytes
    start_revision: int
    filters: tuple[WatchFilter, ...]
    prev_kv: bool
    progress_notify: bool
    acknowledged: int
    latest: int = 0
    follows: WatchRecord | None = None
    opened: bool = False
    responses: list[Delivered] = field(default_factory=list)
    error: StoreError | None = None
    cancelled: bool = False

    @property
    def through(self) -> int:
        """The revision up to which the watch has reported everything as delivered, or 0."""
        return self.responses[-1].batch.revision if self.responses else 0


class History:
    """``acknowledged`` is the newest revision that any client knows from an answer."""

    def __init__(self) -> None:
        self.operations: list[Operation] = []
        self.watches: list[WatchRecord] = []
        self.acknowledged = 1
        self._events = itertools.count(1)

    def next(self) -> int:
        """The number of the next event."""
        return next(self._events)

    def begin(self, client: int, request: Asked, now: float, *, serializable: bool = False) -> Operation:
        operation = Operation(client, request, self.next(), now, serializable)
        self.operations.append(operation)
        return operation

    def answered(self, operation: Operation, result: object, now: float) -> None:
        operation.result, operation.answered = result, True
        operation.returned, operation.end = self.next(), now
        revision = getattr(result, "revision", 0)
        if not operation.serializable:
            self.acknowledged = max(self.acknowledged, revision)

    def refused(self, operation: Operation, error: StoreError, now: float) -> None:
        operation.error, operation.end = error, now
        at = self.next()
        if not error.maybe_applied:
            operation.returned = at
