"""Chooses the number of concurrent trials from the processor time and the memory that earlier trials used."""

from collections import deque
from statistics import fmean
from typing import Final, NamedTuple

_RECENT_TRIALS: Final = 30
_MAX_JOBS_PER_CORE: Final = 32
_MEMORY_SHARE: Final = 0.7


class ResourceUsage(NamedTuple):
    """What one trial used, together with its operator, its test and its pods."""

    cpu_seconds: float
    memory_bytes: int


def count_unmeasured_jobs(cores: float) -> int:
    """Returns the number of jobs without measurements. More than 8 would not help in a single process."""
    return max(2, min(int(3 * cores), 8))


class CapacityEstimator:
    def __init__(self, cores: float, available_bytes: int) -> None:
        self.jobs = count_unmeasured_jobs(cores)
        self.start_interval = 0.0
        """The seconds between two starts. Operators use most of their processor time when they start, and would
        lose their Leases if all started together.
        """
        self._cores = cores
        self._available_bytes = available_bytes
        self._peak_bytes = 1
        self._recent = deque[tuple[float, float]](maxlen=_RECENT_TRIALS)

    def record(self, usage: ResourceUsage, idle_seconds: float) -> None:
        """``idle_seconds`` is how long the trial waited, apart from waiting for a processor. Its whole duration
        would grow with the load, and so call for ever more jobs.
        """
        self._recent.append((max(usage.cpu_seconds, 0.01), idle_seconds))
        self._peak_bytes = max(self._peak_bytes, usage.memory_bytes)
        cpu, idle = map(fmean, zip(*self._recent, strict=True))
        by_processor = self._cores * min(1 + idle / cpu, _MAX_JOBS_PER_CORE)
        by_memory = _MEMORY_SHARE * self._available_bytes / self._peak_bytes
        self.jobs = max(1, int(min(by_processor, by_memory)))
        self.start_interval = 0.7 * cpu / self._cores
