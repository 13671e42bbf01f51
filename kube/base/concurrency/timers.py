"""Many timers on any `Clock`, with only one sleeping task."""

import heapq
import itertools
import math
from collections.abc import Callable
from contextvars import Context, copy_context
from functools import partial
from typing import Any, Final

from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.unpatched import asyncio

_COMPACT_THRESHOLD: Final = 64
"""Cancelled timers are removed from the heap once there are more than this many and they fill over half of it."""


class Timer:
    """A scheduled call. `cancel` has no effect once the timer has fired."""

    __slots__ = ("_timers", "call", "deadline")

    def __init__(self, timers: TimerScheduler, deadline: float, call: Callable[[], object]) -> None:
        self._timers = timers
        self.deadline = deadline
        self.call: Callable[[], object] | None = call
        """The callback, or None after the timer has fired or was cancelled."""

    def cancel(self) -> None:
        """Cancels the call, unless the timer has already fired."""
        if self.call is not None:
            self.call = None
            self._timers._count_cancelled_timer()  # noqa: SLF001  # Timer and TimerScheduler are tightly coupled

    @property
    def active(self) -> bool:
        """Whether the timer has neither fired nor been cancelled."""
        return self.call is not None


class TimerScheduler:
    """Schedules callbacks on a clock and runs them in deadline order.

    Unlike `loop.call_later`, this works with any `Clock`. Callbacks see the context variables of the code
    that scheduled them. An exception in a callback goes to the TaskOwner and does not stop later timers.
    """

    def __init__(self, clock: Clock, owner: TaskOwner) -> None:
        self._clock = clock
        self._owner = owner
        self._heap: list[tuple[float, int, Timer, Context]] = []
        """A heap of (deadline, sequence number, timer, context). Cancelled timers remain in it as dead entries."""
        self._sequence = itertools.count()
        self._dead = 0
        self._sleeping_until: float | None = None
        self._sleeper: Any = None
        self._coalesced_waiters: dict[float, list[asyncio.Future[float]]] = {}
        """The futures returned by ``wait_on_shared_timer``, keyed by their deadline."""

    def __len__(self) -> int:
        """The number of pending timers."""
        return len(self._heap) - self._dead

    def call_later(self, seconds: float, call: Callable[..., object], *arguments: Any) -> Timer:
        """Schedules `call(*arguments)` after a delay. The callback never runs synchronously."""
        deadline = self._clock.monotonic() + max(seconds, 0.0)
        timer = Timer(self, deadline, partial(call, *arguments) if arguments else call)
        heapq.heappush(self._heap, (deadline, next(self._sequence), timer, copy_context()))
        if self._sleeping_until is None or deadline < self._sleeping_until:
            self._sleep_until(deadline)
        return timer

    def wait_on_shared_timer(self, moment: float, period: float) -> asyncio.Future[float]:
        """Returns a future that completes at ``moment``, with the current time as its result.

        ``moment`` is rounded up to a multiple of ``period``, so that many futures share one timer.
        """
        deadline = math.ceil(moment / period) * period
        waiting = self._coalesced_waiters.get(deadline)
        if waiting is None:
            waiting = self._coalesced_waiters[deadline] = []
            Context().run(
                self.call_later, deadline - self._clock.monotonic(), self._wake_coalesced_waiters, deadline
            )
        future = self._owner.loop.create_future()
        waiting.append(future)
        return future

    def _wake_coalesced_waiters(self, deadline: float) -> None:
        now = self._clock.monotonic()
        for future in self._coalesced_waiters.pop(deadline):
            if not future.done():
                future.set_result(now)

    def _sleep_until(self, deadline: float) -> None:
        if self._sleeper is not None:
            self._sleeper.cancel()
        self._sleeping_until = deadline
        self._sleeper = Context().run(self._owner.start, self._run_timer_loop(), name="timers")

    async def _run_timer_loop(self) -> None:
        while self._heap:
            self._sleeping_until = self._heap[0][0]
            remaining = self._sleeping_until - self._clock.monotonic()
            # Sleep even for 0 s, so that a chain of zero-delay timers cannot block the event loop.
            # Virtual time does not advance by a rounding error, so any other sleep lasts at least 2 ns.
            await self._clock.sleep(max(remaining, 2e-9) if remaining > 0 else 0.0)
            self._fire_due_timers(self._clock.monotonic(), next(self._sequence))
        self._sleeping_until = None
        self._sleeper = None

    def _fire_due_timers(self, now: float, fence: int) -> None:
        """Runs the due timers whose sequence number is below ``fence``."""
        # The fence makes a timer added by a callback wait for the next call.
        while self._heap and self._heap[0][0] <= now and self._heap[0][1] < fence:
            _, _, timer, context = heapq.heappop(self._heap)
            call, timer.call = timer.call, None
            if call is None:
                self._dead -= 1
                continue
            try:
                context.run(call)
            except BaseException:
                self._restart_task()
                raise

    def _restart_task(self) -> None:
        """Starts a new timer task. Called when a callback has raised, which ends the current task."""
        self._sleeper = None
        self._sleeping_until = None
        if self._heap:
            self._sleep_until(self._heap[0][0])

    def _count_cancelled_timer(self) -> None:
        """Counts a cancelled timer, and compacts the heap when there are many."""
        self._dead += 1
        if self._dead > _COMPACT_THRESHOLD and self._dead * 2 > len(self._heap):
            self._heap = [entry for entry in self._heap if entry[2].call is not None]
            heapq.heapify(self._heap)
            self._dead = 0
