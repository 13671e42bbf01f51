"""Keeps a watch cache in sync with the store by listing and then watching. The watch is restarted after an
error.

An in-process store updates the cache before a change becomes visible to readers, so a consistent list never
has to wait for the cache.
"""

from collections.abc import Callable
from contextlib import suppress
from typing import Final

from kube.apimachinery.errors import resource_version_too_large_error, service_unavailable, too_many_requests
from kube.apiserver.storage.errors import CorruptObjectError, format_key
from kube.apiserver.storage.etcd3 import Etcd3Storage
from kube.apiserver.storage.interface import ResourceEmptinessTracker, StoredObjectVersion
from kube.apiserver.storage.watch_cache import WatchCache
from kube.apiserver.storage.watchers import CacheWatcherRegistry
from kube.base.backoff import Backoff, BackoffState
from kube.base.clock import Clock
from kube.base.concurrency.checkpoints import iter_batches_with_checkpoints
from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import Routine, get_logger
from kube.base.unpatched import asyncio
from kube.store.errors import CompactedError, CorruptError, StoreError
from kube.store.kv import WatchBatch, WatchStream

log = get_logger(__name__)

WAIT_SECONDS: Final = 3.0
"""How long a request waits for the cache to start or to reach a revision (upstream's blockTimeout)."""
PROGRESS_REQUEST_INTERVAL: Final = 0.1
"""While a request waits for the cache to catch up, a remote store is asked for a progress notification this often."""
CORRUPT_VALUE_RETRY_INTERVAL: Final = 1.0
"""While a corrupt stored value keeps the watch cache stopped, the value is reread this often (in seconds), as
in upstream.
"""
_RETRY: Final = Backoff(initial=0.1, cap=10.0)


class WatchCacheFeeder:
    """Keeps a watch cache up to date by watching the store. The ``dispatch`` callback receives each batch of
    events. The background tasks that start and restart the watch run in ``tasks``.
    """

    def __init__(
        self,
        storage: Etcd3Storage,
        cache: WatchCache,
        watchers: CacheWatcherRegistry,
        dispatch: Callable[[WatchBatch], None],
        *,
        clock: Clock,
        tasks: TaskOwner,
        wait_seconds: float,
    ) -> None:
        self._storage = storage
        self._cache = cache
        self._watchers = watchers
        self._dispatch = dispatch
        self._clock = clock
        self._tasks = tasks
        self._wait_seconds = wait_seconds
        self._prefix = storage.prefix.decode()
        self._stream: WatchStream | None = None
        self._errors: list[StoreError | CorruptObjectError] = []
        """Errors that ended the watch while it was starting."""
        self._stale = True
        self._corrupt: CorruptObjectError | None = None
        """The corrupt value that stops the cache from syncing. While this is set, lists are read from the store."""
        self._starting: asyncio.Task[None] | None = None
        self._relist_steps = 0
        """The pages and batches that the current relist has finished."""
        self._waiting: dict[asyncio.Future[None], int] = {}
        self._retry = BackoffState(_RETRY)
        self._closed = False
        self.presence = ResourceEmptinessTracker()

    @property
    def is_watching_store(self) -> bool:
        return self._stream is not None

    @property
    def is_closed(self) -> bool:
        return self._closed or self._tasks.closed

    @property
    def is_populated(self) -> bool:
        """Whether the cache holds the current state, or the last state before an undecodable value stopped
        its updates.
        """
        return self._stream is not None or (self._corrupt is not None and self._cache.revision > 0)

    @property
    def is_cache_bypassed(self) -> bool:
        """Whether reads go directly to the store, because a corrupt value keeps the cache from syncing."""
        return self._corrupt is not None and self._stream is None and not self._closed

    # -- starting and stopping

    async def start(self) -> None:
        """Waits until the cache has synced and is watching the store.

        Raises ApiError: 503 when the cache is closed, 429 when the start makes no progress or a stored value
        can't be read.
        """
        if self._stream is not None:
            return
        if self._corrupt is not None and not self._closed:
            raise too_many_requests("storage is (re)initializing", 1)
        if not self.is_closed:
            await self._wait_for_startup()
        self.raise_if_closed()
        if self._stream is None:
            raise too_many_requests("storage is (re)initializing", 1)

    async def _wait_for_startup(self) -> None:
        """Waits for as long as the startup advances. A cache starts at its first use, so it may have many objects
        to load on a busy loop, and in-process clients don't retry.
        """
        task, steps = self._ensure_startup_task(), -1
        while not task.done() and self._relist_steps > steps:
            steps = self._relist_steps
            with suppress(TimeoutError):
                async with asyncio.timeout(self._wait_seconds):
                    # return_exceptions keeps a cancelled startup task from cancelling this caller too.
                    await asyncio.gather(asyncio.shield(task), return_exceptions=True)

    def raise_if_closed(self) -> None:
        """Raises ApiError (503) if the cache is closed."""
        if self.is_closed:
            raise service_unavailable("storage is shut down")

    def close(self) -> None:
        """Closes all watches. Background tasks stop when their TaskOwner is closed."""
        self._closed = True
        stream, self._stream = self._stream, None
        if stream is not None:
            stream.cancel()
        self._watchers.close()

    def start_in_background(self) -> None:
        """Starts the cache in the background, without waiting for it to sync."""
        if self._stream is None and self._corrupt is None and not self._closed:
            self._ensure_startup_task()

    def _ensure_startup_task(self) -> asyncio.Task[None]:
        if self._starting is None or self._starting.done():
            self._relist_steps = 0
            self._starting = self._tasks.start(self._start_with_retries(), name=f"watch cache {self._prefix}")
        return self._starting

    async def _start_with_retries(self) -> None:
        """Starts watching the store, after a relist if the cache is stale. Retries until it succeeds."""
        while not self._closed and (error := await self._try_start_watch()) is not None:
            if isinstance(error, CorruptObjectError):
                self._record_corruption(error)
                self._tasks.start(
                    self._restart_when_key_is_repaired(error.key), name=f"corrupt object {self._prefix}"
                )
                break
            if isinstance(error, CompactedError):
                self._stale = True
                continue
            log.warning("watch cache is waiting for the store", prefix=self._prefix, error=str(error))
            await self._clock.sleep(self._retry.next())
        self._retry.reset()

    def _record_corruption(self, error: CorruptObjectError) -> None:
        if self._corrupt is None or self._corrupt.key != error.key:
            log.error(
                "a stored value cannot be decoded: the resource cannot be watched until the value is deleted",
                key=format_key(error.key),
                error=error.detail,
            )
        self._corrupt = error

    async def _restart_when_key_is_repaired(self, key: bytes) -> None:
        """Restart the cache when the value under ``key`` can be read or is deleted."""
        while not self._closed and await self._is_corrupt(key):
            await self._clock.sleep(CORRUPT_VALUE_RETRY_INTERVAL)
        if not self._closed:
            self._ensure_startup_task()

    async def _is_corrupt(self, key: bytes) -> bool:
        try:
            await self._storage.read(key)
        except CorruptObjectError:
            return True
        except StoreError:
            # The store is down. False restarts the cache, and the restart logs the outage and waits.
            return False
        return False

    async def _try_start_watch(self) -> StoreError | CorruptObjectError | None:
        """Makes one attempt to start watching the store. Returns the error if it fails."""
        self._errors.clear()
        try:
            if self._stale:
                await self._relist()
            stream = await self._storage.watch_from(
                self._cache.revision + 1, self._apply_watch_batch_to_cache
            )
        except (StoreError, CorruptObjectError) as error:
            return error
        except Exception as error:
            log.exception("watch cache cannot read the stored objects", prefix=self._prefix)
            return CorruptError(str(error))
        if self._errors or self._closed:  # the watch ended before the call returned
            stream.cancel()
            return self._errors[0] if self._errors else None
        self._stream = stream
        self.update_cache_empty_flag()
        return None

    async def _relist(self) -> None:
        """Fill the cache from a new list.

        Existing watches are closed, because the events that they missed are unknown. The old content stays in
        the cache until the whole list has been read.
        """
        self._watchers.close()
        revision = self._relist_steps = 0
        listed: list[StoredObjectVersion] = []
        async for entries, at in self._storage.iter_all_pages():
            revision = at
            listed += entries
            self._relist_steps += 1
        if self._corrupt is not None:
            log.warning(Routine("watch cache can read the stored objects again"), prefix=self._prefix)
            self._corrupt = None
        self._cache.clear()
        async for batch in iter_batches_with_checkpoints(listed, cost=1):
            for entry in batch:
                self._cache.load_initial_entry(entry)
            self._relist_steps += 1
        self._cache.revision = self._cache.floor = revision
        self._cache.starts += 1
        self._cache.loaded += len(listed)
        self._stale = False

    def update_cache_empty_flag(self) -> None:
        self.presence.set(is_empty=self.is_populated and self._cache.is_empty)

    # -- watching the store

    def _apply_watch_batch_to_cache(self, batch: WatchBatch) -> None:
        """Applies a batch of store events to the cache. The store calls this method immediately after a write."""
        try:
            if batch.events:
                self._dispatch(batch)
            elif batch.revision > self._cache.revision:
                self._cache.revision = batch.revision
        except CorruptObjectError as error:
            self._record_corruption(error)
            self._invalidate_cache(error)
            return
        except Exception as error:
            log.exception("watch cache cannot read the stored objects", prefix=self._prefix)
            self._invalidate_cache(CorruptError(str(error)))
            return
        if self._waiting:
            self._wake_waiters()
        if batch.error is not None:
            self._handle_watch_error(batch.error)

    def _invalidate_cache(self, error: StoreError | CorruptObjectError) -> None:
        """Forces a relist after a batch failed to apply, because the cache no longer matches any revision."""
        if self._stream is not None:
            self._stream.cancel()
        self._stale = True
        self._handle_watch_error(error)

    def _handle_watch_error(self, error: StoreError | CorruptObjectError) -> None:
        self._errors.append(error)
        self._stream = None
        self._cache.memo.clear()
        self.update_cache_empty_flag()
        self._stale = self._stale or isinstance(error, CompactedError)
        if not self.is_closed:
            self._ensure_startup_task()

    # -- waiting for revisions

    async def wait_for_revision(self, revision: int) -> None:
        """Wait until the cache has reached ``revision``. Raises ApiError (504) when that takes too long."""
        if self._cache.revision >= revision:
            return
        self.request_progress()
        if self._cache.revision >= revision:
            return
        try:
            async with asyncio.timeout(self._wait_seconds):
                while self._cache.revision < revision:
                    await self._wait_for_progress(revision)
        except TimeoutError:
            raise resource_version_too_large_error(revision, self._cache.revision, 1) from None

    def request_progress(self) -> None:
        """Requests a progress notification, so that a remote store reports its latest revision."""
        if self._stream is not None:
            self._stream.request_progress()

    async def _wait_for_progress(self, revision: int) -> None:
        """Waits briefly for the revision, and requests a progress notification if it does not arrive."""
        future = asyncio.get_running_loop().create_future()
        self._waiting[future] = revision
        try:
            async with asyncio.timeout(PROGRESS_REQUEST_INTERVAL):
                await future
        except TimeoutError:
            self.request_progress()
        finally:
            del self._waiting[future]

    def _wake_waiters(self) -> None:
        for future, revision in self._waiting.items():
            if revision <= self._cache.revision and not future.done():
                future.set_result(None)
