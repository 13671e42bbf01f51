"""A clock for tests, which moves only when they advance it."""

import asyncio
import heapq
import itertools


class FakeClock:
    """Time that only a test moves. `monotonic` starts at zero, `now` at `start`."""

    __slots__ = ("_elapsed", "_sequence", "_sleepers", "_start")

    def __init__(self, start: float = 1_700_000_000.0) -> None:
        self._start = start
        self._elapsed = 0.0
        self._sequence = itertools.count()
        self._sleepers: list[tuple[float, int, asyncio.Future[None]]] = []

    def now(self) -> float:
        return self._start + self._elapsed

    def monotonic(self) -> float:
        return self._elapsed

    def set_now(self, now: float) -> None:
        """Set the wall clock as an administrator would. `monotonic` and sleepers are not affected."""
        self._start = now - self._elapsed

    async def sleep(self, seconds: float) -> None:
        if seconds <= 0:
            await asyncio.sleep(0)
            return
        sleeper = asyncio.get_running_loop().create_future()
        heapq.heappush(self._sleepers, (self._elapsed + seconds, next(self._sequence), sleeper))
        await sleeper

    def advance(self, seconds: float) -> None:
        """Move time forward and wake the sleepers that are due, in the order of their deadlines.

        They run in the loop's next turn, not within this call.
        """
        if seconds < 0:
            raise ValueError(f"time cannot be advanced by {seconds} s: give a positive number")
        self._elapsed += seconds
        while self._sleepers and self._sleepers[0][0] <= self._elapsed:
            sleeper = heapq.heappop(self._sleepers)[2]
            if not sleeper.done():
                sleeper.set_result(None)

    def sleepers(self) -> int:
        """The number of `sleep` calls that wait for `advance`."""
        return sum(not sleeper.done() for _, _, sleeper in self._sleepers)

    def next_deadline(self) -> float | None:
        """The seconds until the next sleeper is due, or None."""
        live = [deadline for deadline, _, sleeper in self._sleepers if not sleeper.done()]
        return min(live) - self._elapsed if live else None
