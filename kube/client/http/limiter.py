"""Limits a client's concurrent requests, and thereby its connections."""

from collections import OrderedDict
from collections.abc import AsyncIterator, Hashable
from contextlib import asynccontextmanager
from contextvars import ContextVar
from typing import Final

from kube.base.unpatched import asyncio

MAX_REQUESTS: Final = 64
"""The limit for each class of requests; see ``classify_request``."""
MAX_SIMILAR_REQUESTS: Final = 32
"""The limit for one verb and resource. It leaves room for other requests."""
RESERVE: Final = MAX_SIMILAR_REQUESTS
STALL_SECONDS: Final = 1.0

IS_IN_WEBHOOK: Final = ContextVar("kube_in_webhook", default=False)
"""Set while an ``Operator`` runs a webhook. Its requests have their own limits, because others wait for them."""


def classify_request(verb: str, plural: str) -> str:
    """A busy server or a webhook delays writes. Reads and a leader's renewals must not queue behind those."""
    if plural == "leases":
        return "leases"
    return "reads" if verb in ("get", "list") else "writes"


class RequestLimiter:
    """A semaphore that serves flows round-robin, and has a reserve against deadlocks.

    The running requests may all wait for a hand-written webhook server that writes through the same client. Its
    calls are then at the end of the queue. So if no request ends for ``STALL_SECONDS``, the newest ones may exceed
    the limit.
    """

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._running = 0
        self._waiting: OrderedDict[asyncio.Future[None], Hashable] = OrderedDict()
        """The flow of each waiting request, in order of arrival."""
        self._flows: OrderedDict[Hashable, OrderedDict[asyncio.Future[None], None]] = OrderedDict()
        """The waiting requests of each flow. The flow that was served last is at the end."""
        self._stall_timer: asyncio.TimerHandle | None = None

    @asynccontextmanager
    async def slot(self, flow: Hashable = None) -> AsyncIterator[None]:
        if self._running < self._limit:
            self._running += 1
        else:
            await self._wait_for_slot(flow)
        try:
            yield
        finally:
            self._release()

    async def _wait_for_slot(self, flow: Hashable) -> None:
        waiter = asyncio.get_running_loop().create_future()
        self._waiting[waiter] = flow
        self._flows.setdefault(flow, OrderedDict())[waiter] = None
        if self._stall_timer is None:
            self._restart_stall_timer()
        try:
            await waiter
        except asyncio.CancelledError:
            if not waiter.cancelled():
                self._release()
            elif waiter in self._waiting:
                self._dequeue(waiter)
            raise

    def _release(self) -> None:
        self._running -= 1
        while self._flows and self._running < self._limit:
            flow, waiters = next(iter(self._flows.items()))
            self._flows.move_to_end(flow)
            self._admit(next(iter(waiters)))
        self._restart_stall_timer()

    def _use_reserve(self) -> None:
        self._stall_timer = None
        while self._waiting and self._running < self._limit + RESERVE:
            self._admit(next(reversed(self._waiting)))

    def _admit(self, waiter: asyncio.Future[None]) -> None:
        self._dequeue(waiter)
        if not waiter.cancelled():
            self._running += 1
            waiter.set_result(None)

    def _dequeue(self, waiter: asyncio.Future[None]) -> None:
        flow = self._waiting.pop(waiter)
        del self._flows[flow][waiter]
        if not self._flows[flow]:
            del self._flows[flow]

    def _restart_stall_timer(self) -> None:
        if self._stall_timer is not None:
            self._stall_timer.cancel()
            self._stall_timer = None
        if self._waiting:
            self._stall_timer = asyncio.get_running_loop().call_later(STALL_SECONDS, self._use_reserve)
