"""Limits concurrent requests when priority and fairness is disabled (upstream's WithMaxInFlightLimit)."""

from collections.abc import Iterator
from contextlib import contextmanager


class MaxInFlight:
    """Counts in-flight read and write requests. A limit of 0 means unlimited."""

    def __init__(self, reads: int, writes: int) -> None:
        self._limits = (reads, writes)
        self._running = [0, 0]

    @contextmanager
    def try_acquire(self, *, is_write: bool) -> Iterator[bool]:
        """Yields whether the request is within its limit."""
        if 0 < self._limits[is_write] <= self._running[is_write]:
            yield False
            return
        self._running[is_write] += 1
        try:
            yield True
        finally:
            self._running[is_write] -= 1
