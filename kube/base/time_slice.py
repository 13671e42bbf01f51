"""A limit on the time that many tasks together take in one turn of the event loop.

Tasks that wait go through their work in waves: all take their first step, then all their second. A short piece of code
that runs for many tasks in a row stays in the processor's caches. That saves 10 % of ``kube bench cluster/rollout``.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextvars import ContextVar
from itertools import islice
from typing import Final

STEPS: Final = 128
"""The most steps in a turn. This limit also holds on a clock that stands still."""
WAVE: Final = 256
"""The most tasks in a wave."""
FEW: Final = 8
"""A wave needs more waiting tasks than this. A smaller one would only split the store's batches."""

_Queue = dict[object, asyncio.Future[None]]
_JOINED: Final[ContextVar["TimeSlice | None"]] = ContextVar("time slice", default=None)


async def next_step() -> None:
    """Let the other tasks of this task's wave get to this point too. A task outside of a wave goes on at once."""
    if (joined := _JOINED.get()) is not None and joined.is_crowded:
        await joined.wait_in_wave()


class TimeSlice:
    """Tasks await `wait` before each piece of work, and `next_step` between its steps. When the steps of this turn have
    used up the slice, the tasks go on in later turns, in the order of their arrival.

    A limit for each task would not do, because a turn runs all tasks that are ready, and there may be thousands.
    """

    def __init__(self, stopwatch: Callable[[], float], seconds: float) -> None:
        self._seconds = seconds
        self._stopwatch = stopwatch
        self._loop = asyncio.get_running_loop()
        self._steps = 0
        """The steps that have begun in this turn."""
        self._end = 0.0
        self._is_scheduled = False
        self._wave: _Queue = {}
        self._later: _Queue = {}
        """The tasks that begin their work when the wave has passed."""

    @property
    def is_crowded(self) -> bool:
        return len(self._wave) + len(self._later) > FEW

    async def wait(self) -> None:
        """Return when the work may begin, which is at once if there is time left and no other task waits."""
        _JOINED.set(self)
        if self._wave or self._later or not self._take():
            await self._wait_in(self._later)

    def wait_in_wave(self) -> Awaitable[None]:
        return self._wait_in(self._wave)

    async def _wait_in(self, queue: _Queue) -> None:
        place = object()
        try:
            while True:
                woken = queue[place] = self._loop.create_future()
                await woken
                queue = self._wave  # only its tasks are woken
                if self._take():
                    return
        finally:
            self._wave.pop(place, None)
            self._later.pop(place, None)

    def _take(self) -> bool:
        if not self._steps:
            self._end = self._stopwatch() + self._seconds
            self._schedule()
        elif self._steps >= STEPS or self._stopwatch() >= self._end:
            return False
        self._steps += 1
        return True

    def _schedule(self) -> None:
        if not self._is_scheduled:
            self._is_scheduled = True
            self._loop.call_soon(self._next_turn)

    def _next_turn(self) -> None:
        """Wake more tasks than the last slice had time for. Those that come too late keep their places."""
        count = min(2 * self._steps + FEW, STEPS)
        self._steps, self._is_scheduled = 0, False
        if not self._wave:
            self._wave.update({place: self._later.pop(place) for place in list(islice(self._later, WAVE))})
        if self._wave:
            for woken in islice(self._wave.values(), count):
                if not woken.done():
                    woken.set_result(None)
            self._schedule()
