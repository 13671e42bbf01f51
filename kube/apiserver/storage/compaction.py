"""Compacts the store's history (k8s.io/apiserver/pkg/storage/etcd3/compact.go).

- By age: revisions older than one interval are dropped. It is harmless if several API servers do this.
- By size: the oldest revisions are dropped when an in-process store's history exceeds its memory limit.
"""

from typing import Final

from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import USER, get_logger
from kube.base.unpatched import asyncio
from kube.store.errors import CompactedError, StoreError, StoreErrorCode
from kube.store.kv import Store

log = get_logger(__name__)

INTERVAL_SECONDS: Final = 300.0
"""Upstream's --etcd-compaction-interval."""
SIZE_CHECK_INTERVAL: Final = 10.0
"""The interval between checks of the history size."""
LARGE_HISTORY_CHECK_INTERVAL: Final = 2.0
"""The check interval while the history uses more than half of its limit."""
POST_COMPACTION_DELAY: Final = 5.0
"""The delay before the next check after an oversized history was compacted. The store needs time to free the memory."""
MAX_HISTORY_BYTES: Final = 128 * 1024 * 1024
"""The memory limit for the store's old revisions, summed over all store members."""
RETAINED_HISTORY_FRACTION: Final = 0.75
"""The fraction of ``MAX_HISTORY_BYTES`` that remains after a compaction by size."""


class StoreCompactor:
    """Compacts the store's history. Start ``run`` as a background task."""

    def __init__(
        self,
        store: Store,
        clock: Clock,
        *,
        interval: float = INTERVAL_SECONDS,
        max_history_bytes: int = MAX_HISTORY_BYTES,
    ) -> None:
        self._store = store
        self._clock = clock
        self._interval = interval
        self._max_history_bytes = max_history_bytes
        self._last_refusal = ""
        self._seen = 0
        self._seen_at = clock.monotonic()
        self._pause = SIZE_CHECK_INTERVAL

    async def run(self, grown: asyncio.Event | None = None) -> None:
        """Runs compaction until cancelled. Store errors are logged and retried.

        Set the ``grown`` event to trigger a check of the store's history size.
        """
        async with TaskOwner("compaction") as tasks:
            if grown is not None:
                tasks.start(self._compact_whenever_store_grows(grown), name="growth")
            while True:
                until_due = self._seen_at + self._interval - self._clock.monotonic()
                # A small history needs no polling if `grown` reports its growth.
                is_small = grown is not None and self._pause == SIZE_CHECK_INTERVAL
                await self._clock.sleep(max(until_due if is_small else 0, min(self._pause, self._interval)))
                await self._try_compact_if_needed()

    async def _compact_whenever_store_grows(self, grown: asyncio.Event) -> None:
        while await grown.wait():
            grown.clear()
            await self._try_compact_if_needed()

    async def _try_compact_if_needed(self) -> None:
        try:
            await self.compact_if_needed()
        except StoreError as error:
            log.warning("compaction failed", error=str(error))

    async def compact_if_needed(self) -> None:
        """Compacts if the interval has passed or the history is too large. Raises StoreError."""
        due = self._clock.monotonic() - self._seen_at >= self._interval
        status = await self._store.status()
        history = status.history_bytes
        self._pause = (
            SIZE_CHECK_INTERVAL if history <= self._max_history_bytes // 2 else LARGE_HISTORY_CHECK_INTERVAL
        )
        if history > self._max_history_bytes:
            # Estimate how many revisions to keep, assuming that all have the same size. If the history is
            # still too large, the next check compacts again.
            kept = int(
                (status.revision - status.compact_revision)
                * RETAINED_HISTORY_FRACTION
                * self._max_history_bytes
                / history
            )
            await self._compact(status.revision - kept)
            self._pause = POST_COMPACTION_DELAY
            log.info("compacted by size", revision=status.revision - kept, history=history)
        if due:
            if self._seen:
                await self._compact(self._seen)
            self._seen, self._seen_at = status.revision, self._clock.monotonic()

    async def _compact(self, revision: int) -> None:
        try:
            await self._store.compact(revision)
        except CompactedError:
            log.debug("already compacted by another API server", revision=revision)
        except StoreError as error:
            if error.code is not StoreErrorCode.FAILED_PRECONDITION:
                raise
            # Only an administrator can change this, so the next attempt waits for a whole interval.
            if str(error) != self._last_refusal:
                self._last_refusal = str(error)
                get_logger(USER).warning("the store refuses to compact its history", error=str(error))
