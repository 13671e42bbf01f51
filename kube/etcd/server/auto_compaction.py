"""Automatic compaction, like etcd's --auto-compaction-mode. It retains either a period of time or a number of
revisions.
"""

from collections import deque
from typing import Final

from kube.base.clock import Clock
from kube.base.logging import get_logger
from kube.store.errors import CompactedError, StoreError
from kube.store.local import LocalStore

REVISION_PERIOD: Final = 300.0
"""Seconds between two checks in mode "revision"."""
_REVISION_SAMPLES_PER_PERIOD: Final = 10
"""How many times per period the store's revision is recorded, if the auto-compaction mode is "periodic"."""
_MAX_INTERVAL: Final = 3600.0


async def compact_periodically(store: LocalStore, clock: Clock, period: float) -> None:
    """Compacts the store periodically, keeping the last ``period`` seconds of history. Several members may
    safely run this at once.
    """
    interval = min(period, _MAX_INTERVAL)
    samples: deque[tuple[float, int]] = deque()
    due = clock.monotonic() + period
    while True:
        samples.append((clock.monotonic(), await _get_revision(store)))
        await clock.sleep(interval / _REVISION_SAMPLES_PER_PERIOD)
        now = clock.monotonic()
        if now < due:
            continue
        revision = 0
        while samples and samples[0][0] <= now - period:
            revision = samples.popleft()[1]
        await _compact_to_revision(store, revision)
        due = now + interval


async def run_revision_compaction_loop(
    store: LocalStore, clock: Clock, retention: int, period: float = REVISION_PERIOD
) -> None:
    """Compacts forever, keeping the last ``retention`` revisions."""
    while True:
        await clock.sleep(period)
        await compact_old_revisions(store, retention)


async def compact_old_revisions(store: LocalStore, retention: int) -> None:
    await _compact_to_revision(store, await _get_revision(store) - retention)


async def _get_revision(store: LocalStore) -> int:
    """Returns the member's revision, or 0 if no member is running."""
    try:
        return (await store.status()).revision
    except StoreError:
        return 0


async def _compact_to_revision(store: LocalStore, revision: int) -> None:
    if revision <= 0:
        return
    try:
        if revision > (await store.status()).compact_revision:
            await store.compact(revision)
    except CompactedError:
        return  # another member has already compacted
    except StoreError as error:
        get_logger(__name__).warning("auto-compaction failed", revision=revision, error=error.message)
