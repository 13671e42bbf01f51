"""Limits a client's concurrent requests, and thereby its connections."""

import asyncio
from collections import OrderedDict
from typing import Final

MAX_REQUESTS: Final = 96
MAX_SIMILAR_REQUESTS: Final = 32
"""The limit for one verb and resource. It leaves room for other requests."""
RESERVE: Final = MAX_SIMILAR_REQUESTS
STALL_SECONDS: Final = 1.0


class RequestLimiter:
    """A FIFO semaphore with a reserve against deadlocks.

    The running requests may all wait for a webhook that calls back through the same client. Its calls are then
    at the end of the queue. So if no request ends for ``STALL_SECONDS``, the newest ones may exceed the limit.
    """

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._running = 0
        self._waiting: OrderedDict[asyncio.Future[None], None] = OrderedDict()
        self._stall_timer: asyncio.TimerHandle | None = None

    async def __aenter__(self) -> None:
        if self._running < self._limit:
            self._running += 1
            return
        admitted = asyncio.get_running_loop().create_future()
        self._waiting[admitted] = None
        if self._stall_timer is None:
            self._restart_stall_timer()
        try:
            await admitted
        except asyncio.CancelledError:
            self._waiting.pop(admitted, None)
            if not admitted.cancelled():
                self._release()
            raise

    async def __aexit__(self, *_: object) -> None:
        self._release()

    def _release(self) -> None:
        self._running -= 1
        self._admit_up_to(self._limit, newest_first=False)
        self._restart_stall_timer()

    def _use_reserve(self) -> None:
        self._stall_timer = None
        self._admit_up_to(self._limit + RESERVE, newest_first=True)

    def _admit_up_to(self, limit: int, *, newest_first: bool) -> None:
        while self._waiting and self._running < limit:
            admitted, _ = self._waiting.popitem(last=newest_first)
            if not admitted.cancelled():
                self._running += 1
                admitted.set_result(None)

    def _restart_stall_timer(self) -> None:
        if self._stall_timer is not None:
            self._stall_timer.cancel()
            self._stall_timer = None
        if self._waiting:
            self._stall_timer = asyncio.get_running_loop().call_later(STALL_SECONDS, self._use_reserve)
