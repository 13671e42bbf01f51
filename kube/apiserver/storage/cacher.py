"""The watch cache of one resource, in front of its storage (k8s.io/apiserver/pkg/storage/cacher).

Writes bypass the cache, and come back through a single store watch, which ``store_follower`` starts on demand.
Each batch from it updates the objects and their history (``watch_cache``), and goes on to ``watchers``. Nothing is
awaited in between, so the cache always shows exactly one revision.

- A GET without a resourceVersion and a list at an exact revision, such as a later page, read the store.
- A list without a resourceVersion waits until the cache has reached the store's revision (KEP-2340). If that takes
  too long, it reads the store. Other reads wait for the revision that they name.
- A watch is registered before it gets its initial events, so that it misses no change. If it starts before the
  cache's history, ``HistoryReader`` reads the gap from the store.
"""

from collections.abc import Callable, Mapping, Sequence
from itertools import islice, takewhile

from msgspec.structs import replace

from kube.api.resources import ObjectHandler
from kube.apimachinery.errors import (
    ApiError,
    is_timeout,
    resource_version_too_large_error,
)
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.storage import continue_token
from kube.apiserver.storage.cache_metrics import WatchCacheStats
from kube.apiserver.storage.errors import StorageKeyNotFoundError
from kube.apiserver.storage.etcd3 import Etcd3Storage
from kube.apiserver.storage.history import HistoryReader
from kube.apiserver.storage.interface import (
    INITIAL_EVENTS_END,
    EventSink,
    ListOptions,
    ListResult,
    Selection,
    StoredEvent,
    StoredObjectVersion,
    WatchOptions,
)
from kube.apiserver.storage.store_follower import WAIT_SECONDS, WatchCacheFeeder
from kube.apiserver.storage.watch_cache import CacheEvent, FieldGetter, WatchCache
from kube.apiserver.storage.watchers import CacheWatcherRegistry, StorageWatcher
from kube.base.clock import Clock
from kube.base.concurrency.checkpoints import iter_batches_with_checkpoints
from kube.base.concurrency.tasks import TaskOwner
from kube.store.kv import Event, EventType, WatchBatch


class Cacher:
    """Implements ``storage.interface.Storage``.

    ``open_storage`` creates the underlying etcd storage. ``fields`` maps each indexed field to a function
    that reads it from an object. ``tasks`` owns the cache's background tasks.
    """

    def __init__(
        self,
        prefix: bytes,
        open_storage: Callable[..., Etcd3Storage],
        objects: ObjectHandler,
        fields: Mapping[str, FieldGetter],
        *,
        clock: Clock,
        tasks: TaskOwner,
        resource: str = "",
        wait_seconds: float = WAIT_SECONDS,
    ) -> None:
        self._zero = objects.zero
        self._clock = clock
        self._cache = WatchCache(prefix, fields, lambda: self._follower.update_cache_empty_flag())  # noqa: PLW0108  # _follower is assigned below
        self._storage = storage = open_storage(peek=self._cache.get)
        self._history = HistoryReader(resource, self._cache, storage, tasks)
        self._watchers = CacheWatcherRegistry(self._cache, self._build_bookmark, self._history.resume)
        self._follower = WatchCacheFeeder(
            storage,
            self._cache,
            self._watchers,
            self._dispatch_watch_batch,
            clock=clock,
            tasks=tasks,
            wait_seconds=wait_seconds,
        )
        self.start = self._follower.start
        self.presence = self._follower.presence
        self.get_cached_entry = self._cache.get
        self.get_cache_index = self._cache.get_index
        self.memoized_results = self._cache.memo
        self.create = storage.create
        self.begin_update = storage.begin_update
        self.delete = storage.delete
        self.delete_corrupt = storage.delete_corrupt
        self._returned = 0
        self._lists: dict[str, tuple[int, int]] = {}

    # -- event dispatch

    def _dispatch_watch_batch(self, batch: WatchBatch) -> None:
        """Apply the store's events to the cache, and send each one to the watchers that select its object."""
        cache = self._cache
        now = self._clock.monotonic()
        changes: list[CacheEvent] = []
        for event in batch.events:
            kv = event.kv
            if event.type is EventType.PUT:
                changes.append(cache.put(self._cache_entry_from_store_event(event), now))
            elif (change := cache.delete(kv.key, kv.mod_revision, now)) is not None:
                changes.append(change)
        cache.revision = batch.revision
        self._watchers.dispatch(changes)

    def _cache_entry_from_store_event(self, event: Event) -> StoredObjectVersion:
        """Returns the cache entry for a store event. A store in this process passes the decoded object
        along with the event.
        """
        note = event.note
        if type(note) is StoredObjectVersion and note.key == event.kv.key:
            note.set_revision(event.kv.mod_revision, event.kv)
            return note
        return self._storage.decode_next_version(event.kv)

    # -- cache state

    @property
    def ready(self) -> bool:
        """Whether the cache has an active watch on the store."""
        return self._follower.is_watching_store

    @property
    def is_cache_populated(self) -> bool:
        """Whether the cache has been filled. Its content may be stale if an undecodable value has stopped its
        updates.
        """
        return self._follower.is_populated

    @property
    def revision(self) -> int:
        """The store revision that the cache has reached, or 0 if the cache has not started."""
        return self._cache.revision

    def __len__(self) -> int:
        return len(self._cache)

    def peek_all(self, namespace: str = "") -> Sequence[StoredObjectVersion]:
        """Returns the cached entries of one namespace, or of all namespaces, sorted by key."""
        return self._cache.entries(namespace.encode())

    def list_cached_entries_by_index(
        self, field: str, value: str, namespace: str = ""
    ) -> Sequence[StoredObjectVersion]:
        """Returns the cached entries whose indexed ``field`` equals ``value``."""
        found, _ = self._cache.find_candidate_entries_by_index(
            Selection(namespace=namespace, index=(field, value))
        )
        return found

    def peek_by_namespaced_name(self, path: str) -> StoredObjectVersion | None:
        """Returns the cached entry for ``namespace/name``, or for ``name`` if the resource is cluster-scoped."""
        return self._cache.get(self._cache.prefix + path.encode())

    def list_recent_updates(
        self, seconds: float, limit: int
    ) -> list[tuple[StoredObjectVersion, StoredObjectVersion]]:
        """Returns the versions before and after each update among the last ``limit`` changes, the newest first."""
        since = self._clock.monotonic() - seconds
        recent = takewhile(lambda each: each.time >= since, islice(reversed(self._cache.history), limit))
        return [(each.prev, each.entry) for each in recent if each.prev and each.entry]

    @property
    def counts(self) -> WatchCacheStats:
        cache, storage = self._cache, self._storage
        return WatchCacheStats(
            revision=cache.revision,
            starts=cache.starts,
            loaded=cache.loaded,
            changes=cache.changes,
            lists=self._lists,
            returned=self._returned,
            stored_lists=storage.lists,
            stored_fetched=storage.fetched,
            stored_returned=storage.returned,
        )

    @property
    def watch_count(self) -> int:
        return len(self._watchers)

    def close(self) -> None:
        """Closes all watches. Background tasks stop when their TaskOwner is closed."""
        self._follower.close()

    # -- reading

    async def get(self, key: bytes, resource_version: str = "") -> StoredObjectVersion:
        if not resource_version:
            # Start the cache now, so that it can serve later reads.
            self._follower.start_in_background()
            return await self._storage.get(key)
        revision = continue_token.parse_watch_or_get_revision(resource_version)
        try:
            await self.start()
        except ApiError:
            if self._follower.is_cache_bypassed:
                return await self._get_from_store(key, revision)
            raise
        await self._follower.wait_for_revision(revision)
        entry = self._cache.get(key)
        if entry is None:
            raise StorageKeyNotFoundError(key)
        return entry

    async def _get_from_store(self, key: bytes, revision: int) -> StoredObjectVersion:
        """Reads directly from the store. Raises ApiError (504) if the store has not reached the revision."""
        now = await self._storage.current_revision()
        if revision > now:
            raise resource_version_too_large_error(revision, now, 1)
        return await self._storage.get(key)

    async def get_list(self, options: ListOptions) -> ListResult:
        if _needs_exact_revision(options):
            return await self._storage.get_list(options)
        try:
            await self.start()
        except ApiError:
            if self._follower.is_cache_bypassed:
                return await self._storage.get_list(options)
            raise
        if options.resource_version:
            await self._follower.wait_for_revision(continue_token.parse_revision(options.resource_version))
        else:
            try:
                await self._follower.wait_for_revision(await self._storage.current_revision())
            except ApiError as error:
                if is_timeout(error):  # the cache is lagging, so read from the store
                    return await self._storage.get_list(options)
                raise
        at = self._cache.revision
        entries = await self._select_entries(options.selection, is_list=True)
        limit = 0 if options.resource_version == "0" else options.limit
        self._returned += min(len(entries), limit or len(entries))
        if not limit or len(entries) <= limit:
            return ListResult(entries=entries, resource_version=str(at))
        namespace = options.selection.namespace.encode()
        scope = self._storage.prefix + (namespace + b"/" if namespace else b"")
        return ListResult(
            entries=entries[:limit],
            resource_version=str(at),
            continue_=continue_token.encode(entries[limit - 1].key + b"\0", scope, at),
            remaining=len(entries) - limit if options.selection.selects_whole_namespace else None,
        )

    # -- watches

    async def watch(self, options: WatchOptions, sink: EventSink) -> StorageWatcher:
        """Starts a watch, and delivers its initial events before returning.

        If the requested revision is older than the cache's history, the missing events are read from the
        store. A 410 error is therefore raised only if the store has compacted them.
        """
        await self.start()
        asked = continue_token.parse_watch_or_get_revision(options.resource_version)
        await self._follower.wait_for_revision(
            asked or (await self._storage.current_revision() if options.requires_latest_state else 0)
        )
        self._follower.raise_if_closed()
        watcher = self._watchers.add(sink, options)
        try:
            with_state = not asked if options.send_initial_events is None else options.send_initial_events
            if with_state:
                await self._deliver_current_state(options, watcher)
            elif asked:
                watcher.start_after(asked)
            await self._history.catch_up(watcher)
        except BaseException:
            watcher.cancel()
            raise
        return watcher

    async def _deliver_current_state(self, options: WatchOptions, watcher: StorageWatcher) -> None:
        initial: list[StoredEvent] = []
        entries = await self._select_entries(options.selection)
        async for batch in iter_batches_with_checkpoints(entries, cost=1 if options.flow is None else 3):
            initial += self._history.share(watcher, [StoredEvent("ADDED", entry) for entry in batch])
        if options.send_initial_events and options.bookmarks:
            initial.append(self._build_bookmark(watcher.position))
        if initial:
            watcher.deliver(initial)

    async def _select_entries(
        self, selection: Selection, *, is_list: bool = False
    ) -> Sequence[StoredObjectVersion]:
        """Returns the cached entries that match the selection. Yields to the event loop while filtering a large set."""
        found, matches = self._cache.find_candidate_entries_by_index(selection)
        if is_list:
            index = f"f:{selection.index[0]}" if selection.index is not None else ""
            lists, fetched = self._lists.get(index, (0, 0))
            self._lists[index] = lists + 1, fetched + len(found)
        if matches is None:
            return found
        selected: list[StoredObjectVersion] = []
        async for batch in iter_batches_with_checkpoints(found, cost=selection.work):
            selected += [entry for entry in batch if matches(entry.object)]
        return selected

    def _build_bookmark(self, initial_events_end_at: int = 0) -> StoredEvent:
        """Returns a bookmark for the current revision, or the bookmark that marks the end of the initial events."""
        at = initial_events_end_at or self._cache.revision
        annotations = {INITIAL_EVENTS_END: "true"} if initial_events_end_at else {}
        meta = ObjectMeta(resource_version=str(at), annotations=annotations)
        return StoredEvent("BOOKMARK", StoredObjectVersion(b"", at, replace(self._zero, metadata=meta)))

    def forget_old_events(self) -> None:
        """Drops expired history. Call this periodically, or a burst of events stays in memory until the next change."""
        self._cache.trim_history(self._clock.monotonic())

    def send_bookmarks(self) -> None:
        """Sends bookmarks to the watchers that requested them. Call this about once a minute."""
        if self._follower.is_watching_store and len(self._watchers):
            self._follower.request_progress()
            self._watchers.send_bookmarks()


def _needs_exact_revision(options: ListOptions) -> bool:
    """Returns whether a list must be read at an exact revision, because of a continue token or an exact
    resourceVersion.
    """
    if options.continue_ or options.match == "Exact":
        return True
    return not options.match and options.limit > 0 and options.resource_version not in ("", "0")
