"""Many timers on any `Clock`, with only one sleeping task."""

import asyncio
import heapq
import itertools
import math
from collections.abc import Callable
from contextvars import Context, copy_context
from functools import partial
from typing import Any, Final

from kube.base.clock import Clock
from kube.base.tasks import TaskOwner

_TIDY_ABOVE: Final = 64
"""Cancelled timers are removed from the heap when there are more than this and more than half of all."""


class Timer:
    """A pending call. `cancel` has no effect after the call was made."""

    __slots__ = ("_timers", "call", "deadline")

    def __init__(self, timers: "Timers", deadline: float, call: Callable[[], object]) -> None:
        self._timers = timers
        self.deadline = deadline
        self.call: Callable[[], object] | None = call
        """None when the call was made or cancelled."""

    def cancel(self) -> None:
        if self.call is not None:
            self.call = None
            self._timers._bury()  # noqa: SLF001  # the two classes belong together

    @property
    def active(self) -> bool:
        return self.call is not None


class Timers:
    """Calls functions at times of a clock, in the order of their deadlines.

    Unlike `loop.call_later` it works with any `Clock`, and each timer costs one heap
    entry instead of a task. A call runs in a copy of the context in which `after` was called, and so with the
    same cause. If a call raises, the task's owner gets the exception, and later timers still work.
    """

    def __init__(self, clock: Clock, owner: TaskOwner) -> None:
        self._clock = clock
        self._owner = owner
        self._heap: list[tuple[float, int, Timer, Context]] = []
        """Deadlines, serial numbers, timers, and the contexts of their calls. Cancelled timers are dead entries."""
        self._sequence = itertools.count()
        self._dead = 0
        self._sleeping_until: float | None = None
        self._sleeper: Any = None
        self._turns: dict[float, list[asyncio.Future[float]]] = {}
        """The futures that `turn` has returned, by the time at which they will be done."""

    def __len__(self) -> int:
        """The number of pending timers."""
        return len(self._heap) - self._dead

    def after(self, seconds: float, call: Callable[..., object], *arguments: Any) -> Timer:
        """Call `call(*arguments)` after so many seconds, but never within this call."""
        deadline = self._clock.monotonic() + max(seconds, 0.0)
        timer = Timer(self, deadline, partial(call, *arguments) if arguments else call)
        heapq.heappush(self._heap, (deadline, next(self._sequence), timer, copy_context()))
        if self._sleeping_until is None or deadline < self._sleeping_until:
            self._sleep_until(deadline)
        return timer

    def turn(self, moment: float, period: float) -> asyncio.Future[float]:
        """Return a future that is done at a moment of the clock, or up to a period later. Its result is the time then.

        All that are due in the same period are done at the same time, and share one timer.
        """
        deadline = math.ceil(moment / period) * period
        waiting = self._turns.get(deadline)
        if waiting is None:
            waiting = self._turns[deadline] = []
            Context().run(self.after, deadline - self._clock.monotonic(), self._begin_turn, deadline)
        future = self._owner.loop.create_future()
        waiting.append(future)
        return future

    def _begin_turn(self, deadline: float) -> None:
        now = self._clock.monotonic()
        for future in self._turns.pop(deadline):
            if not future.done():
                future.set_result(now)

    def _sleep_until(self, deadline: float) -> None:
        if self._sleeper is not None:
            self._sleeper.cancel()
        self._sleeping_until = deadline
        self._sleeper = Context().run(self._owner.start, self._run(), name="timers")

    async def _run(self) -> None:
        while self._heap:
            self._sleeping_until = self._heap[0][0]
            # Sleep even for 0 s, so that timers that set each other without a delay do not block the loop.
            await self._clock.sleep(max(self._sleeping_until - self._clock.monotonic(), 0.0))
            self._fire(self._clock.monotonic(), next(self._sequence))
        self._sleeping_until = None
        self._sleeper = None

    def _fire(self, now: float, fence: int) -> None:
        """Make the calls that are due and were added before `fence`."""
        while self._heap and self._heap[0][0] <= now and self._heap[0][1] < fence:
            _, _, timer, context = heapq.heappop(self._heap)
            call, timer.call = timer.call, None
            if call is None:
                self._dead -= 1
                continue
            try:
                context.run(call)
            except BaseException:
                self._carry_on()
                raise

    def _carry_on(self) -> None:
        """Start another task after a call has raised, which ends this one."""
        self._sleeper = None
        self._sleeping_until = None
        if self._heap:
            self._sleep_until(self._heap[0][0])

    def _bury(self) -> None:
        """Count one more dead entry, and remove them when they are many."""
        self._dead += 1
        if self._dead > _TIDY_ABOVE and self._dead * 2 > len(self._heap):
            self._heap = [entry for entry in self._heap if entry[2].call is not None]
            heapq.heapify(self._heap)
            self._dead = 0
