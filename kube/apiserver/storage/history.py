"""Brings a watcher that is behind up to date, from the watch cache's history or from the store's."""

from contextlib import aclosing
from typing import Final
from weakref import ref

from kube.apimachinery.errors import ApiError, too_old_resource_version
from kube.apiserver.storage.errors import CorruptObjectError
from kube.apiserver.storage.etcd3 import DECODE_COST, Etcd3Storage
from kube.apiserver.storage.interface import StoredEvent, StoredObjectVersion
from kube.apiserver.storage.watch_cache import CacheEvent, WatchCache
from kube.apiserver.storage.watchers import StorageWatcher
from kube.base.concurrency.backpressure import Backlog
from kube.base.concurrency.checkpoints import checkpoint, iter_batches_with_checkpoints
from kube.base.concurrency.tasks import TaskOwner
from kube.store.errors import CompactedError, StoreError
from kube.store.kv import EventType

PAGE_BYTES: Final = 1 << 20
"""A watcher that can be paused reads the history in pages of about this stored size. No page splits a revision."""

_EventKey = tuple[str, bytes, int]


class _EventReference(ref[StoredEvent]):
    """A weak reference that knows its key. A WeakValueDictionary's insertions would delay a watch's first event."""

    __slots__ = ("key",)
    key: _EventKey


class HistoryReader:
    def __init__(self, resource: str, cache: WatchCache, storage: Etcd3Storage, tasks: TaskOwner) -> None:
        self._resource = resource
        self._cache = cache
        self._storage = storage
        self._tasks = tasks
        self._undelivered: dict[_EventKey, _EventReference] = {}

    async def catch_up(self, watcher: StorageWatcher) -> None:
        """Delivers the changes after the watcher's position, until the watcher is live, paused or closed.

        Raises ApiError (410) if they are compacted, and StoreError.
        """
        page_bytes = float("inf") if watcher.flow is None else PAGE_BYTES
        backlog = Backlog((self._resource,), stage="watches")
        try:
            while not watcher.try_stop_catching_up():
                await self._deliver_page(watcher, page_bytes)
                backlog.report(True)
        finally:
            backlog.report(False)

    def resume(self, watcher: StorageWatcher) -> None:
        """Catches up in the background. An error ends the watch."""

        async def run() -> None:
            await checkpoint(queue="watches")
            try:
                await self.catch_up(watcher)
            except ApiError as error:
                watcher.close(error)
            except StoreError:
                watcher.close()  # the client watches again from its last version

        if not self._tasks.closed:
            self._tasks.start(run(), name="watch catch-up")

    def share(self, watcher: StorageWatcher, events: list[StoredEvent]) -> list[StoredEvent]:
        """Replaces past events with the equal ones that other slow receivers still hold, so that each is decoded
        and encoded only once in memory.
        """
        if watcher.flow is None:
            return events
        known, forget = self._undelivered, self._forget_event
        shared = []
        for event in events:
            key = event.type, event.entry.key, event.entry.revision
            reference = known.get(key)
            held = None if reference is None else reference()
            if held is None:
                reference = known[key] = _EventReference(event, forget)
                reference.key = key
            shared.append(held or event)
        return shared

    def _forget_event(self, reference: _EventReference) -> None:
        self._undelivered.pop(reference.key, None)

    async def _deliver_page(self, watcher: StorageWatcher, page_bytes: float) -> None:
        if watcher.position >= self._cache.floor:
            changes, through = self._read_cache(watcher.position, page_bytes)
        else:
            changes, through = await self._read_store(watcher.position, page_bytes)
        events: list[StoredEvent] = []
        async for batch in iter_batches_with_checkpoints(changes, cost=4):
            events += self.share(watcher, watcher.select_past_events(batch))
        watcher.deliver_history(events, through)

    def _read_cache(self, after: int, page_bytes: float) -> tuple[list[CacheEvent], int]:
        """Returns a page of changes, and the revision up to which it is complete."""
        changes: list[CacheEvent] = []
        size = 0
        for change in self._cache.iter_changes_since(after):
            if size >= page_bytes and change.revision > changes[-1].revision:
                return changes, changes[-1].revision
            changes.append(change)
            size += change.size
        return changes, self._cache.revision

    async def _read_store(self, after: int, page_bytes: float) -> tuple[list[CacheEvent], int]:
        """Like ``_read_cache``, for the changes that the cache has dropped."""
        through, size = self._cache.floor, 0
        known: dict[bytes, StoredObjectVersion] = {}
        changes: list[CacheEvent] = []
        try:
            async with aclosing(self._storage.iter_history(after + 1, through)) as events:
                async for event in events:
                    kv = event.kv
                    if size >= page_bytes and kv.mod_revision > changes[-1].revision:
                        return changes, changes[-1].revision
                    prev = known.pop(kv.key, None)
                    if prev is None and event.prev_kv is not None:
                        prev = self._storage.decode_entry(event.prev_kv)
                    # Unless this event created the key (version 1), a missing previous value means that the
                    # value was compacted.
                    if prev is None and kv.version != 1:
                        raise too_old_resource_version(after, kv.mod_revision)
                    entry = None if event.type is EventType.DELETE else self._storage.decode_entry(kv)
                    if entry is not None:
                        known[kv.key] = entry
                    namespace = self._cache.namespace_of(kv.key)
                    changes.append(CacheEvent(kv.key, namespace, kv.mod_revision, entry=entry, prev=prev))
                    size += sum(each.size for each in (entry, prev) if each is not None)
                    await checkpoint(DECODE_COST)
        except CompactedError as error:
            raise too_old_resource_version(after, error.compact_revision) from None
        except CorruptObjectError as error:  # the history contains a corrupt value
            raise too_old_resource_version(after, error.revision) from None
        return changes, through
