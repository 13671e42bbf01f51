"""The methods that an embedded store and a connection to etcd share."""

from abc import abstractmethod
from collections.abc import Coroutine, Generator
from contextlib import AbstractAsyncContextManager
from typing import Any, Literal, overload

from kube.base.clock import Clock
from kube.base.durations import Span, parse_positive_duration
from kube.store.arguments import to_bytes, to_int64, to_ttl
from kube.store.kv import (
    ALL_KEYS_END,
    LeaseGrant,
    Range,
    RangeResult,
    SortOrder,
    SortTarget,
    Store,
    WatchFilter,
    WatchSink,
    WatchStream,
    prefix_end,
)
from kube.store.locks import HeldLock, LockWaiterQueue, hold_lease, hold_lock, watch_deletion


class PendingWatch(Coroutine[Any, Any, WatchStream]):
    """The result of ``watch``. Both ``await`` and ``async with`` give the ``WatchStream``, and the end of the
    block cancels it.
    """

    _stream: WatchStream

    def __init__(self, starting: Coroutine[Any, Any, WatchStream]) -> None:
        self._starting = starting

    def send(self, value: Any, /) -> Any:
        return self._starting.send(value)

    def throw(self, *error: Any) -> Any:
        return self._starting.throw(*error)

    def close(self) -> None:
        self._starting.close()

    def __await__(self) -> Generator[Any, None, WatchStream]:
        return self._starting.__await__()

    async def __aenter__(self) -> WatchStream:
        self._stream = await self._starting
        return self._stream

    async def __aexit__(self, *_: object) -> None:
        self._stream.cancel()


class StoreClient(Store):
    """A ``Store`` with shortcuts, renewed leases, locks and elections. ``open_store`` yields one, whether the
    store is embedded or not.
    """

    _lease_clock: Clock
    """The clock by which the store's leases expire."""

    @abstractmethod
    async def _start_watch(
        self,
        key: bytes,
        range_end: bytes,
        start_revision: int,
        *,
        prev_kv: bool,
        progress_notify: bool,
        filters: tuple[WatchFilter, ...],
        sink: WatchSink | None,
        patient: bool,
    ) -> WatchStream: ...

    async def _watch_lock_key(self, key: bytes, start: int) -> WatchStream:
        return await watch_deletion(self, key, start)

    @abstractmethod
    def read(self, request: Range, *, serializable: bool = False) -> Coroutine[Any, Any, RangeResult]:
        """Executes a range request. This is ``KV.range`` with the arguments packed into ``request``."""

    def range(
        self,
        key: bytes,
        range_end: bytes = b"",
        *,
        prefix: bool = False,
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
    ) -> Coroutine[Any, Any, RangeResult]:
        """Like ``Store.range``. With ``prefix=True``, it reads all keys that start with ``key``."""
        if prefix:
            key, range_end = _to_prefix_range(key, range_end, prefix)
        request = Range(
            key,
            range_end,
            revision,
            limit,
            keys_only,
            count_only,
            sort_order,
            sort_target,
            min_mod_revision,
            max_mod_revision,
            min_create_revision,
            max_create_revision,
        )
        return self.read(request, serializable=serializable)

    @overload
    async def get(self, key: bytes, *, prefix: Literal[False] = False) -> bytes | None: ...

    @overload
    async def get(self, key: bytes, *, prefix: Literal[True]) -> dict[bytes, bytes]: ...

    async def get(self, key: bytes, *, prefix: bool = False) -> bytes | dict[bytes, bytes] | None:
        """Returns the key's value, or None if it does not exist. With ``prefix=True``, returns a dict of all
        keys that start with ``key``. Use ``range`` if you need their revisions.
        """
        found = (await self.range(key, prefix=prefix)).kvs
        if prefix:
            return {each.key: each.value for each in found}
        return found[0].value if found else None

    async def delete(self, key: bytes, *, prefix: bool = False) -> int:
        """Deletes the key, or with ``prefix=True`` all keys that start with it. Returns how many were deleted."""
        keys = _to_prefix_range(key, b"", prefix) if prefix else (key, b"")
        return (await self.delete_range(*keys)).deleted

    def watch(
        self,
        key: bytes,
        range_end: bytes = b"",
        start_revision: int = 0,
        *,
        prefix: bool = False,
        prev_kv: bool = False,
        progress_notify: bool = False,
        filters: tuple[WatchFilter, ...] = (),
        sink: WatchSink | None = None,
        patient: bool = False,
    ) -> PendingWatch:
        """Like ``Store.watch``, and also works with ``async with``. With ``prefix=True``, it watches all keys
        that start with ``key``.
        """
        if prefix:
            key, range_end = _to_prefix_range(key, range_end, prefix)
        starting = self._start_watch(
            to_bytes("key", key or b""),
            to_bytes("range_end", range_end or b""),
            to_int64("start_revision", start_revision),
            prev_kv=prev_kv,
            progress_notify=progress_notify,
            filters=tuple(map(WatchFilter, filters)),
            sink=sink,
            patient=patient,
        )
        return PendingWatch(starting)

    def lease(self, ttl: Span = 10) -> AbstractAsyncContextManager[LeaseGrant]:
        """Grants a lease, renews it during an ``async with`` block, and then revokes it, which deletes its keys.

        If the lease ends early or can't be renewed in time, the block is cancelled and raises LeaseLostError.
        """
        return hold_lease(self, self._lease_clock, to_ttl(parse_positive_duration(ttl, "ttl")))

    def lock(
        self, name: str | bytes, *, ttl: Span = 10, timeout: Span | None = None
    ) -> AbstractAsyncContextManager[HeldLock]:
        """Waits for a lock, and holds it during an ``async with`` block. Waiters get it in the order of their
        arrival, and it is not reentrant. It uses all keys under ``name/``, as ``etcdctl lock`` does.

        - ``ttl``: how long the lock outlasts a holder that was killed.
        - ``timeout``: how long to wait before raising TimeoutError. With 0, only a free lock is taken.

        If the lock is lost, the block is cancelled and raises LockLostError.
        """
        return self.election(name, b"", ttl=ttl, timeout=timeout)

    def election(
        self, name: str | bytes, value: bytes, *, ttl: Span = 10, timeout: Span | None = None
    ) -> AbstractAsyncContextManager[HeldLock]:
        """Waits to be elected, and leads during an ``async with`` block. This is a ``lock`` whose holder
        publishes ``value``, as with ``etcdctl elect``.
        """
        seconds = None
        if timeout is not None:
            seconds = 0.0 if timeout == 0 else parse_positive_duration(timeout, "timeout")
        return hold_lock(
            self,
            self._lease_clock,
            _to_lock_name(name),
            to_bytes("value", value),
            ttl=to_ttl(parse_positive_duration(ttl, "ttl")),
            seconds=seconds,
            watch=self._watch_lock_key,
        )

    async def get_elected(self, name: str | bytes) -> bytes | None:
        """Returns the value of an election's leader, or None if there is no candidate."""
        found, _ = await LockWaiterQueue(self, _to_lock_name(name)).get_first_waiter_key()
        return None if found is None else found.value


def _to_prefix_range(key: bytes, range_end: bytes, prefix: object) -> tuple[bytes, bytes]:
    if prefix is not True or range_end:
        raise TypeError("pass the prefix as the key, with prefix=True and without range_end")
    key = to_bytes("key", key)
    return key or ALL_KEYS_END, prefix_end(key)


def _to_lock_name(name: str | bytes) -> bytes:
    if not name:
        raise ValueError("a lock or an election needs a name")
    return name.encode() if isinstance(name, str) else to_bytes("name", name)
