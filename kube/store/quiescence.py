"""Decides when the members of one process need no ticks.

With ticks, a member notices that its leader is silent, and a leader that it has lost its majority or that a
lease has expired. Members in one process can't lose contact with each other. While no request is running and
no lease is about to expire, they therefore need no ticks, and an idle store sets no timer. (The model is
CockroachDB's quiescent ranges.)
"""

import asyncio
import math
from collections.abc import Callable

from kube.base.clock import Cancellable, Timeline

_RESOLUTION = 0.001
"""A timer may fire this many seconds early. A new one for the remainder would fire at once, again and again."""


class Quiescence:
    """``wanted_in`` returns the seconds until the next tick is needed: infinity if only requests need any."""

    def __init__(self, tick: float, wanted_in: Callable[[], float], timeline: Timeline) -> None:
        self._tick = tick
        self._wanted_in = wanted_in
        self._timeline = timeline
        self._wanted = asyncio.Event()
        self._wanted.set()
        self._looking = False
        self._timer: Cancellable | None = None

    async def passed(self) -> None:
        """Return as soon as ticks are needed."""
        seconds = self._wanted_in()
        if seconds > _RESOLUTION:
            self._wanted.clear()
            if not self._looking:
                self._look_in(seconds)
            await self._wanted.wait()

    def stir(self) -> None:
        """Report a new request that may need ticks. Most requests end before the first tick would come."""
        if not (self._looking or self._wanted.is_set()):
            self._looking = True
            self._look_in(self._tick)

    def close(self) -> None:
        if self._timer is not None:
            self._timer.cancel()

    def _look_in(self, seconds: float) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if seconds < math.inf:
            self._timer = self._timeline.call_later(seconds, self._look)

    def _look(self) -> None:
        self._looking = False
        seconds = self._wanted_in()
        if seconds > _RESOLUTION:
            self._look_in(seconds)
        else:
            self._wanted.set()
