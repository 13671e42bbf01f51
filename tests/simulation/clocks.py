"""A simulated host's clock, which may run fast or slow and show a wrong time."""

import asyncio


class SkewedClock:
    """Implements ``kube.base.clock.Clock``. While the loop's time advances by a second, this clock advances
    by ``rate``.

    ``epoch`` is the first value of ``now``. Make the clock inside the loop that it follows.
    """

    def __init__(self, epoch: float, rate: float = 1.0) -> None:
        if rate <= 0:
            raise ValueError(f"the rate of a clock is positive, not {rate}")
        self._loop = asyncio.get_running_loop()
        self._epoch = epoch
        self._elapsed = 0.0
        self._anchor = self._loop.time()
        self._rate = rate

    @property
    def rate(self) -> float:
        return self._rate

    @rate.setter
    def rate(self, rate: float) -> None:
        self._elapsed = self.monotonic()
        self._anchor = self._loop.time()
        self._rate = rate

    def step(self, seconds: float) -> None:
        """Set the wall clock forward or back, as an administrator would. ``monotonic`` is not affected."""
        self._epoch += seconds

    def now(self) -> float:
        return self._epoch + self.monotonic()

    def monotonic(self) -> float:
        return self._elapsed + (self._loop.time() - self._anchor) * self._rate

    async def sleep(self, seconds: float) -> None:
        """Sleep at the clock's rate of this moment; a later change has no effect."""
        await asyncio.sleep(seconds / self._rate)
