"""Decides when in-process members can stop receiving Raft ticks.

Ticks let a follower detect a silent leader, and let a leader detect lost quorum or an expired lease. Members
in one process can't lose contact with each other, so they need ticks only while a request is pending or a
lease is about to expire. An idle store therefore sets no timer. This is modeled on CockroachDB's quiescent
ranges.
"""

import math
from collections.abc import Callable

from kube.base.clock import Cancellable, TimerSource
from kube.base.unpatched import asyncio

_RESOLUTION = 0.001
"""A timer that fires up to this many seconds early counts as on time. Setting a new timer for such a short
remainder would cause a busy loop.
"""


class IdleRaftTickPauser:
    """Pauses Raft ticks while the store is idle. The ``wanted_in`` callback returns the seconds until the
    next tick is needed, or infinity if none is needed until a new request arrives.
    """

    def __init__(self, tick: float, wanted_in: Callable[[], float], timeline: TimerSource) -> None:
        self._tick = tick
        self._wanted_in = wanted_in
        self._timeline = timeline
        self._wanted = asyncio.Event()
        self._wanted.set()
        self._is_check_pending = False
        self._is_closed = False
        self._timer: Cancellable | None = None

    async def wait_until_raft_ticks_needed(self) -> None:
        """Waits until the store needs Raft ticks again."""
        seconds = self._wanted_in()
        if seconds > _RESOLUTION:
            self._wanted.clear()
            if not self._is_check_pending:
                self._schedule_wakeup(seconds)
            await self._wanted.wait()

    def notify_activity(self) -> None:
        """Reports a new request to the store, which may need paused Raft ticks to resume."""
        if not (self._is_check_pending or self._wanted.is_set()):
            self._is_check_pending = True
            # Check only after one tick interval. Most requests finish before then and need no ticks.
            self._schedule_wakeup(self._tick)

    def close(self) -> None:
        self._is_closed = True
        if self._timer is not None:
            self._timer.cancel()

    def _schedule_wakeup(self, seconds: float) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if seconds < math.inf and not self._is_closed:
            self._timer = self._timeline.call_later(seconds, self._wake_if_ticks_needed)

    def _wake_if_ticks_needed(self) -> None:
        self._is_check_pending = False
        seconds = self._wanted_in()
        if seconds > _RESOLUTION:
            self._schedule_wakeup(seconds)
        else:
            self._wanted.set()
