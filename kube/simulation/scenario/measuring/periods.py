"""Measurements over time whose size does not depend on the length of a run: it is divided into equal periods. Pure."""

from array import array
from collections import Counter
from math import ceil, log
from typing import Final

PERIODS: Final = 180
"""The number of periods of a run."""
_STEP: Final = log(1.05)
"""Durations within 5 % of each other are counted together."""
_SHORTEST: Final = 0.001


class Level:
    """A number that changes now and then. Each period has its mean."""

    __slots__ = ("_areas", "_length", "_since", "highest", "value")

    def __init__(self, length: float, value: float = 0.0) -> None:
        """``length``: the seconds of a period."""
        self.value = self.highest = value
        self._length = length
        self._since = 0.0
        self._areas = array("d", bytes(8 * PERIODS))

    def add(self, now: float, change: float) -> None:
        """``now``: the seconds since the beginning of the run."""
        self.set(now, self.value + change)

    def set(self, now: float, value: float) -> None:
        self._advance(now)
        self.value = value
        self.highest = max(self.highest, value)

    def means(self, now: float) -> list[float]:
        """The means of the periods so far. The last one may be incomplete."""
        self._advance(now)
        length = self._length
        return [
            self._areas[period] / min(length, now - period * length) for period in range(begun(now, length))
        ]

    def area(self, now: float) -> float:
        """The number multiplied by the seconds for which it held."""
        self._advance(now)
        return sum(self._areas)

    def _advance(self, now: float) -> None:
        since, self._since = self._since, now
        if not self.value:
            return
        length = self._length
        first, last = (min(int(time / length), PERIODS - 1) for time in (since, now))
        for period in range(first, last + 1):
            end = now if period == last else (period + 1) * length
            self._areas[period] += self.value * (end - max(since, period * length))


class Counts:
    """How often something happened in each period."""

    __slots__ = ("_length", "counts", "total")

    def __init__(self, length: float) -> None:
        self._length = length
        self.counts = array("L", bytes(array("L").itemsize * PERIODS))
        self.total = 0

    def add(self, now: float) -> None:
        self.counts[min(int(now / self._length), PERIODS - 1)] += 1
        self.total += 1

    def rates(self, now: float) -> list[float]:
        """How often in a second."""
        length = self._length
        return [
            self.counts[period] / min(length, now - period * length) for period in range(begun(now, length))
        ]


def begun(now: float, length: float) -> int:
    """The number of periods that have begun."""
    return min(PERIODS, ceil(now / length - 1e-9))


class Spread:
    """The distribution of durations, exact to 5 %."""

    __slots__ = ("count", "longest", "steps")

    def __init__(self) -> None:
        self.steps: Counter[int] = Counter()
        """By the logarithm of the duration. 0 has everything below a millisecond."""
        self.count = 0
        self.longest = 0.0

    def add(self, seconds: float) -> None:
        step = ceil(log(seconds / _SHORTEST) / _STEP) if seconds > _SHORTEST else 0
        self.steps[step] += 1
        self.count += 1
        self.longest = max(self.longest, seconds)

    def include(self, other: "Spread") -> None:
        """Add the cases of another one."""
        self.steps.update(other.steps)
        self.count += other.count
        self.longest = max(self.longest, other.longest)

    def quantile(self, share: float) -> float:
        """The duration that this share of the cases does not exceed; 0 without any case."""
        left = share * self.count
        for step in sorted(self.steps):
            left -= self.steps[step]
            if left <= 0:
                return min(self.longest, _SHORTEST * 1.05**step) if step else 0.0
        return self.longest
