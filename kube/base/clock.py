"""Clocks, which are passed to all code that needs the time.

`now` is wall-clock time for timestamps, certificates and cron, and an administrator may change it.
`monotonic` is for deadlines, leases and backoff, and only moves forward. Always measure durations with
`monotonic`.
"""

import heapq
import itertools
import math
import sys
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Final, Protocol

from kube.base import unpatched
from kube.base.durations import Span, to_seconds
from kube.base.unpatched import asyncio

VIRTUAL_START_TIME: Final = 1_800_000_000
"""The wall-clock time at which a virtual-time loop starts, in seconds since the epoch."""


def is_on_virtual_time() -> bool:
    # The virtual-time loop is in a layer that this one can't import.
    return hasattr(asyncio._get_running_loop(), "create_pod_network")  # noqa: SLF001  # unlike get_running_loop, this returns None outside a loop


def _read_wall_clock() -> float:
    # The package time-machine patches even a new copy of the module. Virtual time is the only travel to follow.
    hatch = getattr(sys.modules.get("time_machine"), "escape_hatch", None)
    if hatch is not None and hatch.is_travelling() and not is_on_virtual_time():
        return float(hatch.time.time())
    return unpatched.time.time()


class Clock(Protocol):
    """A source of wall-clock time, monotonic time and sleeps, which may be virtual.

    All times are seconds. ``now`` counts from the Unix epoch, ``monotonic`` from an arbitrary point.
    """

    def now(self) -> float: ...

    def monotonic(self) -> float: ...

    async def sleep(self, seconds: float) -> None: ...


class Cancellable(Protocol):
    def cancel(self) -> None: ...


class TimerSource(Protocol):
    """The time and timer interface that event loops and `AdvanceableClock` have in common."""

    def time(self) -> float: ...

    def call_later(self, delay: float, callback: Callable[[], object], /) -> Cancellable: ...

    def call_at(self, when: float, callback: Callable[[], object], /) -> Cancellable: ...


class SystemClock:
    """The host's time: the wall clock for `now`, the running loop's time for `monotonic` and `sleep`.

    `now` reads the host's clock on every call, so that a correction after startup (a VM's first NTP sync)
    reaches certificates, tokens and timestamps. Use `LoopClock` with a simulated loop.
    """

    __slots__ = ()

    now = staticmethod(_read_wall_clock)

    def monotonic(self) -> float:
        """Returns the running loop's time, or ``time.monotonic()`` outside a loop."""
        loop = asyncio._get_running_loop()  # noqa: SLF001  # unlike get_running_loop, this returns None outside a loop
        return time.monotonic() if loop is None else loop.time()

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)


class _AdvanceableClockTimer:
    """A timer of an `AdvanceableClock`. `handle` is its event loop timer, which is None while a test advances
    the clock.
    """

    __slots__ = ("callback", "deadline", "handle", "pending")

    def __init__(
        self, pending: dict[_AdvanceableClockTimer, None], deadline: float, callback: Callable[[], object]
    ) -> None:
        self.pending = pending
        self.deadline = deadline
        self.callback = callback
        self.handle: asyncio.TimerHandle | None = None
        pending[self] = None

    def fire(self) -> None:
        del self.pending[self]
        self.handle = None
        self.callback()

    def cancel(self) -> None:
        self.pending.pop(self, None)
        self.disarm()

    def disarm(self) -> None:
        if self.handle is not None:
            self.handle.cancel()
            self.handle = None


class AdvanceableClock:
    """A clock that tests can advance. It shows the host's time plus `ahead` seconds. Advancing it does not
    affect the event loop's own time or timers.
    """

    __slots__ = ("_heap", "_lock", "_pending", "_sequence", "ahead", "host")

    def __init__(self) -> None:
        self.host = SystemClock()
        self.ahead = 0.0
        self._pending: dict[_AdvanceableClockTimer, None] = {}
        self._heap: list[tuple[float, int, _AdvanceableClockTimer]] | None = None
        self._sequence = itertools.count()
        self._lock = asyncio.Lock()

    def now(self) -> float:
        return self.host.now() + self.ahead

    def monotonic(self) -> float:
        return self.host.monotonic() + self.ahead

    time = monotonic

    async def sleep(self, seconds: float) -> None:
        if seconds <= 0:
            await asyncio.sleep(0)
            return
        loop = asyncio.get_running_loop()
        over = loop.create_future()
        alarm = self._schedule_timer(loop, seconds, lambda: None if over.done() else over.set_result(None))
        try:
            await over
        finally:
            alarm.cancel()

    def call_later(self, delay: float, callback: Callable[[], object], /) -> Cancellable:
        return self._schedule_timer(asyncio.get_running_loop(), delay, callback)

    def call_at(self, when: float, callback: Callable[[], object], /) -> Cancellable:
        return self.call_later(when - self.monotonic(), callback)

    def _schedule_timer(
        self, loop: asyncio.AbstractEventLoop, delay: float, callback: Callable[[], object]
    ) -> _AdvanceableClockTimer:
        alarm = _AdvanceableClockTimer(self._pending, loop.time() + self.ahead + delay, callback)
        if self._heap is None:
            alarm.handle = loop.call_later(delay, alarm.fire)
        else:
            heapq.heappush(self._heap, (alarm.deadline, next(self._sequence), alarm))
        return alarm

    @asynccontextmanager
    async def suspend_timers(self) -> AsyncIterator[None]:
        """Suspends all timers, so that the caller can advance the clock. Within the block, timers fire only
        when `run_due_timers` is called. Only one task can be in the block at a time.
        """
        async with self._lock:
            for alarm in self._pending:
                alarm.disarm()
            self._heap = sorted((alarm.deadline, next(self._sequence), alarm) for alarm in self._pending)
            try:
                yield
            finally:
                self._heap, loop, now = None, asyncio.get_running_loop(), self.monotonic()
                for alarm in self._pending:
                    alarm.handle = loop.call_later(alarm.deadline - now, alarm.fire)

    def seconds_until_next_timer(self) -> float:
        """Returns the seconds until the next timer, or infinity if no timer is set. Call it only inside a
        `suspend_timers()` block.
        """
        heap = self._heap
        while heap and heap[0][2] not in self._pending:
            heapq.heappop(heap)
        return heap[0][0] - self.monotonic() if heap else math.inf

    def run_due_timers(self) -> None:
        """Runs the timers that are due, in deadline order. Call it within `suspend_timers`."""
        heap, now = self._heap, self.monotonic()
        while heap and heap[0][0] <= now:
            if (alarm := heapq.heappop(heap)[2]) in self._pending:
                alarm.fire()


class LoopClock:
    """A wall clock for virtual time. It starts at `epoch` and follows the event loop's time.

    Create this clock while the event loop is running.
    """

    __slots__ = ("_anchor", "before_step", "monotonic")

    def __init__(self, epoch: float) -> None:
        self.monotonic = asyncio.get_running_loop().time
        self.before_step: list[Callable[[], None]] = []
        self.set_now(epoch)

    def now(self) -> float:
        """Return the seconds since the epoch."""
        return self._anchor + self.monotonic()

    def set_now(self, now: float) -> None:
        """Set the wall clock as an administrator would."""
        for notify in self.before_step:
            notify()
        self._anchor = now - self.monotonic()

    async def sleep(self, seconds: Span) -> None:
        """Wait on the event loop's time, which may be virtual."""
        await asyncio.sleep(to_seconds(seconds, "seconds"))


def get_past_time(clock: Clock, seconds: float) -> float:
    """Returns what ``clock.now`` returned that many seconds ago."""
    if isinstance(clock, LoopClock):  # subtracting from a timestamp could be off by a microsecond
        return clock._anchor + (clock.monotonic() - seconds)  # noqa: SLF001  # not for users of the class
    return clock.now() - seconds


class StallTolerantClock:
    """A `Clock` whose `monotonic` and `sleep` count an event loop stall as at most `limit` seconds. `now` is
    unaffected.

    This keeps a debugger pause or a busy host from triggering elections, expiring leases or evicting pods.

    A stall is detected when a periodic timer fires late. `stop` cancels that timer and freezes the clock.
    """

    __slots__ = (
        "_anchor",
        "_clock",
        "_counted",
        "_counting",
        "_limit",
        "_lost",
        "_read",
        "_timer",
        "now",
        "on_stall",
    )

    def __init__(self, clock: Clock, *, limit: float = 1.0) -> None:
        if limit <= 0:
            raise ValueError(f"the limit for an event loop iteration must be more than 0 s, not {limit} s")
        self._clock = clock
        self._read = clock.monotonic
        self.now = clock.now
        self._limit = math.inf if type(clock) is LoopClock else limit
        self._counting = False
        self._counted = 0.0
        self._anchor = clock.monotonic()
        self._lost = 0.0
        self.on_stall: Callable[[], None] | None = None
        """Called when the periodic timer is noticeably late."""
        self._timer: asyncio.TimerHandle | None = None

    def start(self) -> None:
        """Start counting on the running loop. Idempotent."""
        if not self._counting:
            self._counting = True
            loop = asyncio.get_running_loop()
            # `loop.time` is faster than these two clocks. When a test makes the clock jump, `loop.time`
            # misses the jump, and `record_jump` adds it.
            if type(self._clock) in (SystemClock, AdvanceableClock):
                self._read = loop.time
            self._anchor = self._read()
            if self._limit < math.inf:
                self._timer = loop.call_later(self._limit / 2, self._on_tick)

    def stop(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        if self._counting:
            self._counting = False
            self._add_elapsed_time_without_stalls()

    def record_jump(self, seconds: float) -> None:
        """Advances this clock by ``seconds`` when an `AdvanceableClock` jumps forward. Otherwise the jump
        would look like a stall of the process, and would not be counted.
        """
        self._counted += seconds

    @property
    def clock(self) -> Clock:
        return self._clock

    @property
    def stalled_seconds(self) -> float:
        """The total seconds of event loop stalls that this clock has left out of its monotonic time."""
        return self._lost

    def monotonic(self) -> float:
        if not self._counting:
            return self._counted
        return self._counted + min(self._read() - self._anchor, self._limit)

    async def sleep(self, seconds: float) -> None:
        """Sleep until this clock has advanced by `seconds`. An event loop stall therefore extends the sleep."""
        deadline = self.monotonic() + seconds
        # Sleep for at least 2 ns. In virtual time a shorter sleep could round to zero, and the caller would
        # then loop forever.
        remaining = 2e-9 if 0 < seconds < 2e-9 else seconds
        while True:
            await self._clock.sleep(remaining)
            remaining = deadline - self.monotonic()
            if remaining <= 1e-9:  # tolerate rounding errors
                return

    def _on_tick(self) -> None:
        previous = self._anchor
        self._add_elapsed_time_without_stalls()
        self._timer = asyncio.get_running_loop().call_later(self._limit / 2, self._on_tick)
        if self.on_stall is not None and self._anchor - previous > 0.8 * self._limit:
            self.on_stall()

    def _add_elapsed_time_without_stalls(self) -> None:
        reading = self._read()
        elapsed = reading - self._anchor
        self._anchor = reading
        counted = min(elapsed, self._limit)
        self._counted += counted
        self._lost += elapsed - counted


class SteadyWallClock:
    """Wall-clock time that follows the monotonic clock across a step backwards.

    It is for intervals that begin at a timestamp, such as a container's start. Until the first step, it equals
    the wall clock exactly, so a deadline is not subject to the rounding of a conversion between two clocks.
    """

    __slots__ = ("_clock", "_offset", "correction")

    _MIN_STEP_SECONDS = 1.5
    """The clocks can differ by a second without a step, because uvloop's stands still during an iteration."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._offset = -math.inf
        self.correction = 0.0
        """The seconds by which this clock was ahead of the wall clock at the last reading."""

    def now(self) -> float:
        wall = self._clock.now()
        offset = wall - self._clock.monotonic()
        if self._offset - offset > self._MIN_STEP_SECONDS:
            self.correction += self._offset - offset
        self._offset = offset
        return wall + self.correction

    def convert_past(self, timestamp: float) -> float:
        """Converts a recent wall-clock time. Keep the result, because a later step would change it."""
        now = self.now()
        return min(now, timestamp + self.correction)


def get_time_function_for_metrics(clock: Clock) -> Callable[[], float]:
    """Returns a time function for metrics. For clocks that follow real time, this is the faster ``perf_counter``."""
    source = get_underlying_clock(clock)
    return time.perf_counter if isinstance(source, SystemClock | AdvanceableClock) else source.monotonic


def get_underlying_clock(clock: Clock) -> Clock:
    return clock.clock if isinstance(clock, StallTolerantClock) else clock


def get_non_jumping_clock(clock: Clock) -> Clock:
    """Returns a clock that is unaffected when tests advance time. Use it for times that external programs
    check, such as certificate dates.
    """
    source = get_underlying_clock(clock)
    return source.host if isinstance(source, AdvanceableClock) else clock


def get_timer_scheduler(clock: Clock) -> TimerSource:
    """Returns the object that schedules a clock's timers: the underlying ``AdvanceableClock`` if there is
    one, and otherwise the running event loop.
    """
    source = get_underlying_clock(clock)
    return source if isinstance(source, AdvanceableClock) else asyncio.get_running_loop()
