"""The store as ``Cluster.store`` gives it to the host program, which may read all keys, but write only its own."""

from collections.abc import Iterable
from typing import Any, Final, cast

from kube.actors.embedded_store import EmbeddedStore
from kube.store.arguments import to_bytes
from kube.store.client import StoreClient
from kube.store.kv import ALL_KEYS_END, DeleteRange, Put, Store, Txn, prefix_end

_RESERVED_PREFIXES: Final = (b"/registry/", b"/kube-actors/")


def guard_reserved_keys(store: Store) -> Store:
    """Returns a client of the same store whose writes raise ValueError for the cluster's keys."""
    if isinstance(store, EmbeddedStore):
        return _GuardedEmbeddedStore(store)
    return cast("Store", _GuardedConnection(store))


def get_unguarded_store(store: Store) -> Store:
    """Returns the store behind ``Cluster.store``, for tools that change stored objects on purpose."""
    return store.unguarded if isinstance(store, _WriteGuard) else store


def _require_own_keys(key: object, range_end: object = b"") -> None:
    first, end = to_bytes("key", key), to_bytes("range_end", range_end or b"")
    for prefix in _RESERVED_PREFIXES:
        if end:
            overlaps = first < prefix_end(prefix) and (end == ALL_KEYS_END or end > prefix)
        else:
            overlaps = first.startswith(prefix)
        if overlaps:
            raise ValueError(
                f"the keys under {prefix.decode()} belong to the cluster: "
                "use cluster.client for its objects, and another prefix for your own keys"
            )


def _require_own_operations(operations: Iterable[object]) -> None:
    for operation in operations:
        match operation:
            case Put(key=key):
                _require_own_keys(key)
            case DeleteRange(key=key, range_end=end):
                _require_own_keys(key, end)
            case Txn(success=success, failure=failure):
                for branch in (success, failure):
                    if isinstance(branch, tuple | list):  # the store reports any other type
                        _require_own_operations(branch)


class _WriteGuard:
    """Checks the keys of each write. The remaining arguments are those of ``Store``."""

    unguarded: Store

    async def put(self, key: bytes, *arguments: Any, **options: Any) -> Any:
        _require_own_keys(key)
        return await self.unguarded.put(key, *arguments, **options)

    async def optimistic_put(self, key: bytes, *arguments: Any, **options: Any) -> Any:
        _require_own_keys(key)
        return await self.unguarded.optimistic_put(key, *arguments, **options)

    async def optimistic_delete(self, key: bytes, mod_revision: int) -> Any:
        _require_own_keys(key)
        return await self.unguarded.optimistic_delete(key, mod_revision)

    async def delete_range(self, key: bytes, range_end: bytes = b"", *, prev_kv: bool = False) -> Any:
        _require_own_keys(key, range_end)
        return await self.unguarded.delete_range(key, range_end, prev_kv=prev_kv)

    async def txn(self, txn: Txn) -> Any:
        _require_own_operations((txn,))
        return await self.unguarded.txn(txn)


class _GuardedEmbeddedStore(_WriteGuard, EmbeddedStore):
    def __init__(self, store: EmbeddedStore) -> None:
        super().__init__(store._system, store._rng, store.front, store._deferred)  # noqa: SLF001  # the base class
        self.unguarded = store
        self.etcd_address = store.etcd_address


class _GuardedConnection(_WriteGuard):
    """Shares the cluster's connection to an external store."""

    # These write through the methods of the guard.
    delete = StoreClient.delete
    election = StoreClient.election
    lock = StoreClient.lock

    def __init__(self, store: Store) -> None:
        self.unguarded = store

    def __getattr__(self, name: str) -> Any:
        return getattr(self.unguarded, name)
