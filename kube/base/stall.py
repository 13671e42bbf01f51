"""A clock that does not count the time in which the event loop was blocked."""

import asyncio

from kube.base.clock import Clock


class StallGuard:
    """A `Clock` whose `monotonic` and `sleep` count a block of the loop as at most `limit` seconds.

    It is for the store's ticks, leases and node monitors. A debugger, a suspended process or a busy host must
    not trigger elections, expire leases or evict pods. `now` stays the real wall time, because it is written
    into objects.

    After a pause, an idle loop and a blocked one look alike. A timer at half the limit tells them apart,
    because it is late only if the loop was blocked. Only this timer adds to the counted time, so several
    readings within one long turn count the turn once. `stop` cancels the timer, and time stands still.
    """

    __slots__ = ("_anchor", "_clock", "_counted", "_limit", "_lost", "_timer", "now")

    def __init__(self, clock: Clock, *, limit: float = 1.0) -> None:
        if limit <= 0:
            raise ValueError(f"the limit for a turn of the event loop is more than 0 s, not {limit} s")
        self._clock = clock
        self.now = clock.now
        self._limit = limit
        self._counted = 0.0
        self._anchor = clock.monotonic()
        self._lost = 0.0
        self._timer: asyncio.TimerHandle | None = None

    def start(self) -> None:
        """Start counting on the running loop. Idempotent."""
        if self._timer is None:
            self._anchor = self._clock.monotonic()
            self._timer = asyncio.get_running_loop().call_later(self._limit / 2, self._turn)

    def stop(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
            self._count()

    @property
    def clock(self) -> Clock:
        """The original clock."""
        return self._clock

    @property
    def lost(self) -> float:
        """The seconds that were not counted."""
        return self._lost

    def monotonic(self) -> float:
        if self._timer is None:
            return self._counted
        return self._counted + min(self._clock.monotonic() - self._anchor, self._limit)

    async def sleep(self, seconds: float) -> None:
        """Sleep until this clock has advanced by `seconds`. Time that is not counted extends the sleep."""
        deadline = self.monotonic() + seconds
        remaining = seconds
        while True:
            await self._clock.sleep(remaining)
            remaining = deadline - self.monotonic()
            if remaining <= 1e-9:  # because of rounding
                return

    def _turn(self) -> None:
        self._count()
        self._timer = asyncio.get_running_loop().call_later(self._limit / 2, self._turn)

    def _count(self) -> None:
        reading = self._clock.monotonic()
        elapsed = reading - self._anchor
        self._anchor = reading
        counted = min(elapsed, self._limit)
        self._counted += counted
        self._lost += elapsed - counted
