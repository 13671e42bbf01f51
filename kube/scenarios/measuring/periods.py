"""Fixed-size time series. A run is divided into equal periods, so memory does not depend on its length. Does no I/O."""

from array import array
from collections import Counter
from math import ceil, log
from typing import Final

PERIODS: Final = 180
"""The number of periods that a run is divided into."""
_LOG_BUCKET_WIDTH: Final = log(1.05)
"""The histogram's logarithmic bucket width: each bucket is 5% wider than the previous one."""
_FIRST_BUCKET_SECONDS: Final = 0.001


class TimeWeightedGauge:
    """A gauge that records its time-weighted mean for each period."""

    __slots__ = ("_areas", "_length", "_since", "highest", "value")

    def __init__(self, length: float, value: float = 0.0) -> None:
        """``length`` is the duration in seconds of each period for which a mean is recorded."""
        self.value = self.highest = value
        self._length = length
        self._since = 0.0
        self._areas = array("d", bytes(8 * PERIODS))

    def add(self, now: float, change: float) -> None:
        """Adds ``change`` to the gauge. ``now`` is in seconds since the simulation started."""
        self.set(now, self.value + change)

    def set(self, now: float, value: float) -> None:
        self._accumulate_until(now)
        self.value = value
        self.highest = max(self.highest, value)

    def period_means(self, now: float) -> list[float]:
        """Returns the mean of each period so far. The last period may be incomplete."""
        self._accumulate_until(now)
        length = self._length
        return [
            self._areas[period] / min(length, now - period * length)
            for period in range(count_started_periods(now, length))
        ]

    def time_integral_until(self, now: float) -> float:
        """Returns the integral of the value over time, in value-seconds."""
        self._accumulate_until(now)
        return sum(self._areas)

    def _accumulate_until(self, now: float) -> None:
        since, self._since = self._since, now
        if not self.value:
            return
        length = self._length
        first, last = (min(int(time / length), PERIODS - 1) for time in (since, now))
        for period in range(first, last + 1):
            end = now if period == last else (period + 1) * length
            self._areas[period] += self.value * (end - max(since, period * length))


class PeriodCounter:
    """Counts how often something happens in each time interval of a simulation run."""

    __slots__ = ("_length", "counts", "total")

    def __init__(self, length: float) -> None:
        self._length = length
        self.counts = array("L", bytes(array("L").itemsize * PERIODS))
        self.total = 0

    def add(self, now: float) -> None:
        self.counts[min(int(now / self._length), PERIODS - 1)] += 1
        self.total += 1

    def rates(self, now: float) -> list[float]:
        """Returns the events per second for each period so far."""
        length = self._length
        return [
            self.counts[period] / min(length, now - period * length)
            for period in range(count_started_periods(now, length))
        ]


def count_started_periods(now: float, length: float) -> int:
    """Returns the number of periods that have started by ``now``."""
    return min(PERIODS, ceil(now / length - 1e-9))


class DurationHistogram:
    """A histogram of durations with 5% precision."""

    __slots__ = ("count", "longest", "steps")

    def __init__(self) -> None:
        self.steps: Counter[int] = Counter()
        """Counts per logarithmic bucket. Bucket 0 holds all durations up to a millisecond."""
        self.count = 0
        self.longest = 0.0

    def add(self, seconds: float) -> None:
        step = (
            ceil(log(seconds / _FIRST_BUCKET_SECONDS) / _LOG_BUCKET_WIDTH)
            if seconds > _FIRST_BUCKET_SECONDS
            else 0
        )
        self.steps[step] += 1
        self.count += 1
        self.longest = max(self.longest, seconds)

    def merge(self, other: DurationHistogram) -> None:
        """Adds the samples of another histogram to this one."""
        self.steps.update(other.steps)
        self.count += other.count
        self.longest = max(self.longest, other.longest)

    def quantile(self, share: float) -> float:
        """Returns the duration at the given quantile (0 to 1), or 0 if there are no samples."""
        left = share * self.count
        for step in sorted(self.steps):
            left -= self.steps[step]
            if left <= 0:
                return min(self.longest, _FIRST_BUCKET_SECONDS * 1.05**step) if step else 0.0
        return self.longest
