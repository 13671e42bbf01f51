"""Serializes the retries of updates that contend for one object.

If all of them retried at once, only one would succeed in each round, and n updates would take n²/2 attempts.
"""

from collections.abc import AsyncIterator, Hashable
from contextlib import ExitStack, asynccontextmanager
from typing import Final
from weakref import WeakValueDictionary

from kube.base.concurrency.backpressure import Backlog
from kube.base.unpatched import asyncio

MAX_UNQUEUED_ATTEMPTS: Final = 2
"""An occasional conflict is retried immediately."""
MAX_HOLD_SECONDS: Final = 1.0
"""The lock expires, because its holder may wait for a webhook that hangs or that updates the same object."""


class RetryQueue:
    """A FIFO lock for each contended object. It only saves work: compare-and-swap still guards every write."""

    def __init__(self) -> None:
        self._locks: WeakValueDictionary[Hashable, asyncio.Lock] = WeakValueDictionary()

    @asynccontextmanager
    async def hold(self, resource: str, key: Hashable) -> AsyncIterator[None]:
        lock = self._locks.setdefault(key, asyncio.Lock())
        await lock.acquire()
        with ExitStack() as held:
            backlog = Backlog((resource,))
            backlog.report(True)
            # The next holder resumes before this callback runs, so no new write slips in between them.
            held.callback(asyncio.get_running_loop().call_soon, backlog.report, False)
            held.callback(lock.release)
            held.callback(asyncio.get_running_loop().call_later(MAX_HOLD_SECONDS, held.close).cancel)
            yield
