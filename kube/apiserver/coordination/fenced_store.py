"""A store that accepts a leader's writes only while the leader holds its Lease.

A process can be paused in the middle of a write and resume after another process has become leader, which no
timeout can prevent. Each write by a leader is therefore a transaction that also checks the Lease, and a new
leader updates the Lease before it acts.
"""

from collections.abc import Awaitable
from typing import Any

import msgspec

from kube.api.types.coordination_v1 import Lease
from kube.apimachinery.errors import ApiError, service_unavailable
from kube.apimachinery.serializer import prepared
from kube.client.leaderelection.elector import LOST, LeaderElector, acting_leader
from kube.store.kv import (
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRange,
    KeyValue,
    OptimisticResult,
    Put,
    Range,
    RangeResult,
    Store,
    Txn,
)


class FencedStore:
    """Implements ``kube.store.kv.Store``. It fences `optimistic_put` and `optimistic_delete`, which all API
    object writes use.
    """

    def __init__(self, store: Store) -> None:
        self._store = store

    def __getattr__(self, name: str) -> Any:
        return getattr(self._store, name)

    def optimistic_put(
        self, key: bytes, value: bytes, mod_revision: int, lease: int = 0, *, note: object | None = None
    ) -> Awaitable[OptimisticResult]:
        leader = acting_leader()
        if leader is None:
            return self._store.optimistic_put(key, value, mod_revision, lease, note=note)
        return self._fenced(leader, Put(key, value, lease, note=note), mod_revision)

    def optimistic_delete(self, key: bytes, mod_revision: int) -> Awaitable[OptimisticResult]:
        leader = acting_leader()
        if leader is None:
            return self._store.optimistic_delete(key, mod_revision)
        return self._fenced(leader, DeleteRange(key), mod_revision)

    async def _fenced(
        self, leader: LeaderElector, op: Put | DeleteRange, mod_revision: int
    ) -> OptimisticResult:
        """Raises ApiError if another process holds the Lease."""
        fence, revision = f"/registry/leases/{leader.key}".encode(), leader.revision
        while True:
            compares = (_unchanged(op.key, mod_revision), _unchanged(fence, revision))
            result = await self._store.txn(Txn(compares, (op,), (Range(op.key), Range(fence))))
            if result.succeeded:
                return OptimisticResult(True, result.revision)
            found, lease = [_only(response) for response in result.responses]
            if lease is not None and lease.mod_revision == revision:
                return OptimisticResult(False, result.revision, found)
            if lease is None or _holder(lease) != leader.identity:
                raise _lost()
            revision = lease.mod_revision  # the Lease was renewed concurrently


def _unchanged(key: bytes, revision: int) -> Compare:
    return Compare(key, CompareTarget.MOD, CompareResult.EQUAL, revision)


def _only(response: Any) -> KeyValue | None:
    assert isinstance(response, RangeResult)
    return response.kvs[0] if response.kvs else None


def _holder(kv: KeyValue) -> str | None:
    try:
        return msgspec.json.decode(kv.value, type=prepared(Lease)).spec.holder_identity
    except msgspec.DecodeError:  # a leader wrote it as protobuf through kube-apiserver
        return None


def _lost() -> ApiError:
    return service_unavailable(LOST)
