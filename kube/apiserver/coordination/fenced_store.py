"""A store that accepts a leader's writes only while the leader holds its Lease.

A leader can be paused in the middle of a write, and resume after another process has taken over. To reject
such late writes, each write is a transaction that also checks that the writer still holds the Lease.
"""

from collections.abc import Awaitable
from typing import Any

import msgspec

from kube.api.types.coordination_v1 import Lease
from kube.apimachinery.errors import ApiError, service_unavailable
from kube.apimachinery.serializer import ensure_decoder
from kube.client.leaderelection.elector import LEASE_LOST_MESSAGE, LeaderElector, current_elector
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
    """A ``kube.store.kv.Store`` wrapper that rejects writes from a component that has lost its leader
    election Lease. It checks `optimistic_put` and `optimistic_delete`, which all writes of API objects use.
    """

    def __init__(self, store: Store) -> None:
        self._store = store

    def __getattr__(self, name: str) -> Any:
        return getattr(self._store, name)

    def optimistic_put(
        self, key: bytes, value: bytes, mod_revision: int, lease: int = 0, *, note: object | None = None
    ) -> Awaitable[OptimisticResult]:
        leader = current_elector()
        if leader is None:
            return self._store.optimistic_put(key, value, mod_revision, lease, note=note)
        return self._write_fenced(leader, Put(key, value, lease, note=note), mod_revision)

    def optimistic_delete(self, key: bytes, mod_revision: int) -> Awaitable[OptimisticResult]:
        leader = current_elector()
        if leader is None:
            return self._store.optimistic_delete(key, mod_revision)
        return self._write_fenced(leader, DeleteRange(key), mod_revision)

    async def _write_fenced(
        self, leader: LeaderElector, op: Put | DeleteRange, mod_revision: int
    ) -> OptimisticResult:
        """Performs the write only if the leader still holds its Lease. Otherwise raises ApiError."""
        fence, revision = f"/registry/leases/{leader.key}".encode(), leader.revision
        while True:
            compares = (_compare_mod_revision(op.key, mod_revision), _compare_mod_revision(fence, revision))
            result = await self._store.txn(Txn(compares, (op,), (Range(op.key), Range(fence))))
            if result.succeeded:
                return OptimisticResult(True, result.revision)
            found, lease = [_first_key_value(response) for response in result.responses]
            if lease is not None and lease.mod_revision == revision:
                return OptimisticResult(False, result.revision, found)
            if lease is None or _lease_holder(lease) != leader.identity:
                raise _leadership_lost_error()
            revision = lease.mod_revision  # the Lease was only renewed, so retry with its new revision


def _compare_mod_revision(key: bytes, revision: int) -> Compare:
    return Compare(key, CompareTarget.MOD, CompareResult.EQUAL, revision)


def _first_key_value(response: Any) -> KeyValue | None:
    assert isinstance(response, RangeResult)
    return response.kvs[0] if response.kvs else None


def _lease_holder(kv: KeyValue) -> str | None:
    try:
        return msgspec.json.decode(kv.value, type=ensure_decoder(Lease)).spec.holder_identity
    except msgspec.DecodeError:  # stored as protobuf, so it was written by a real kube-apiserver
        return None


def _leadership_lost_error() -> ApiError:
    return service_unavailable(LEASE_LOST_MESSAGE)
