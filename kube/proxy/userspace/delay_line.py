"""Delays one direction of a forwarded connection, for injected faults."""

from collections import deque
from collections.abc import Callable
from math import inf
from typing import Final

from kube.base.unpatched import asyncio

RETRY_SECONDS: Final = 0.1
"""How often a partitioned connection checks whether the partition has ended."""
MAX_HELD_BYTES: Final = 1 << 20
_ENTRY_BYTES: Final = 256
"""The approximate memory of an entry without its data."""

GetDelay = Callable[[], float]
"""Returns the current delay in seconds, which is infinite during a partition."""


class DelayLine:
    """Calls functions late, and in order. The sender must pause while it is full, until ``on_space`` is called."""

    def __init__(self, get_delay: GetDelay, on_space: Callable[[], None]) -> None:
        self.held_bytes = 0
        self._get_delay = get_delay
        self._on_space = on_space
        self._loop = asyncio.get_running_loop()
        self._entries: deque[tuple[float, int, Callable[[], None]]] = deque()
        self._timer: asyncio.TimerHandle | None = None

    @property
    def is_full(self) -> bool:
        return self.held_bytes >= MAX_HELD_BYTES

    def send(self, deliver: Callable[[], None], size: int = 0) -> None:
        delay = self._get_delay()
        if not delay and not self._entries:
            deliver()
            return
        due = self._loop.time() + (0 if delay == inf else delay)
        self._entries.append((due, size + _ENTRY_BYTES, deliver))
        self.held_bytes += size + _ENTRY_BYTES
        if self._timer is None:
            self._timer = self._loop.call_at(due, self._deliver_due_entries)

    def _deliver_due_entries(self) -> None:
        if self._get_delay() == inf:
            self._timer = self._loop.call_later(RETRY_SECONDS, self._deliver_due_entries)
            return
        while self._entries and self._entries[0][0] <= self._loop.time():
            _, size, deliver = self._entries.popleft()
            self.held_bytes -= size
            deliver()
        self._timer = None
        if self._entries:
            self._timer = self._loop.call_at(self._entries[0][0], self._deliver_due_entries)
        self._on_space()

    def close(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
