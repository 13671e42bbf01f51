"""Cooperative scheduling: tasks with much to do await `checkpoint` before each piece of their work.

One iteration of the event loop runs every task that is ready, and there may be thousands, so a limit for each task
would not bound it. Instead, all tasks with the same kind of work share one time slice in each iteration. When it is
used up, they go on in later iterations, in the order of their arrival.

If many tasks wait, they go through their work in waves: all take their first step, then all their second. Code that
runs for many tasks in a row stays in the processor's caches, which saves 10 to 20 % of ``kube bench cluster/rollout``.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextvars import Context, ContextVar
from itertools import islice
from typing import Final, Literal, TypeVar
from weakref import WeakValueDictionary

T = TypeVar("T")

Queue = Literal["requests", "informers", "controllers", "scheduler", "pods"]
"""Each kind of work has a queue of its own, so that a list or an informer never waits for thousands of pods."""

SLICES: Final[Mapping[Queue, int]] = {
    "requests": 4_000,
    "informers": 4_000,
    "controllers": 3_000,
    "scheduler": 5_000,
    "pods": 6_000,
}
"""The microseconds of each queue in one iteration. A slice ends when they have passed, or when the costs of its
checkpoints add up to them. The costs alone decide on virtual time, which stands still during an iteration.

The writes of controllers cause several times as much work elsewhere. If they create pods faster than the kubelets start
them, each few pods that become ready cost another reconcile of their owner.
"""
STEP: Final = 32
"""The default cost, for the smallest piece of work that calls the API."""
WAVE: Final = 256
"""The most tasks in a wave."""
FEW: Final = 8
"""A wave needs more waiting tasks than this. A smaller one would only split the store's batches."""

_Waiting = dict[object, asyncio.Future[None]]
_QUEUE: Final[ContextVar[Queue | None]] = ContextVar("kube_queue", default=None)
"""The queue of this task's last checkpoint."""


async def checkpoint(cost: int = STEP, queue: Queue = "requests") -> None:
    """Return when the next piece of work may begin, which is immediately while its queue has time left.

    ``cost`` is a low estimate of the work in microseconds.
    """
    _QUEUE.set(queue)
    scheduler = loop_scheduler()
    if not scheduler.try_enter(cost, queue):
        await scheduler.wait(cost, queue)


async def next_step() -> None:
    """Between two steps of a piece of work: let the other tasks of the wave get this far. Without a wave, do nothing."""
    queue = _QUEUE.get()
    if queue is not None and (wave := loop_scheduler().rejoin_wave(queue)) is not None:
        await wave


async def batches(items: Sequence[T], cost: int) -> AsyncIterator[Sequence[T]]:
    """Split a request's items, which are too cheap for a checkpoint each, and pass a checkpoint between the batches.

    ``cost`` is that of one item.
    """
    size = max(1, SLICES["requests"] // 16 // cost)
    for start in range(0, len(items), size):
        if start:
            await checkpoint(size * cost)
        yield items[start : start + size]


class _Slice:
    """The state of one queue."""

    __slots__ = ("end", "entered", "holder", "later", "limit", "spent", "wave")

    def __init__(self, limit: int) -> None:
        self.limit = limit
        self.entered = 0
        """The checkpoints that were passed in this iteration."""
        self.spent = 0
        self.end = 0.0
        self.wave: _Waiting = {}
        self.later: _Waiting = {}
        """The tasks that begin their work when the wave has passed."""
        self.holder: asyncio.Task[object] | None = None
        """The task that has last left the queue. If only a few others wait, it may use the rest of the slice."""

    def is_crowded(self) -> bool:
        return len(self.wave) + len(self.later) > FEW

    def renew(self) -> None:
        """Wake more tasks than the last slice had time for. Those that come too late keep their places."""
        if not self.wave:
            self.wave.update({place: self.later.pop(place) for place in list(islice(self.later, WAVE))})
        for woken in islice(self.wave.values(), 2 * self.entered + FEW):
            if not woken.done():
                woken.set_result(None)
        self.entered, self.spent, self.holder = 0, 0, None


class LoopScheduler:
    """The queues of one event loop. ``stopwatch`` returns seconds."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        # The time of asyncio's loops may be virtual. That of uvloop is real, but stands still during an iteration.
        self.stopwatch: Callable[[], float] = (
            loop.time if isinstance(loop, asyncio.BaseEventLoop) else time.perf_counter
        )
        self._slices: dict[Queue, _Slice] = {}
        """Only the queues that are in use. While there are any, a call of `_renew` is scheduled."""
        self._context = Context()

    def try_enter(self, cost: int, queue: Queue) -> bool:
        """A checkpoint for code that can't wait. After False, the caller must return to the loop before it tries again."""
        found = self._slices.get(queue)
        if found is None:
            if not self._slices:
                self._loop.call_soon(self._renew, context=self._context)
            found = self._slices[queue] = _Slice(SLICES[queue])
        elif (found.wave or found.later) and (
            found.is_crowded() or found.holder is None or found.holder is not asyncio.current_task(self._loop)
        ):
            return False
        return self._charge(found, cost)

    def wait(self, cost: int, queue: Queue) -> Awaitable[None]:
        """Wait at the end of the queue, after `try_enter` has failed."""
        found = self._slices[queue]
        return self._wait_in(found.later, found, cost)

    def rejoin_wave(self, queue: Queue) -> Awaitable[None] | None:
        found = self._slices.get(queue)
        return self._wait_in(found.wave, found, STEP) if found is not None and found.is_crowded() else None

    async def _wait_in(self, waiting: _Waiting, found: _Slice, cost: int) -> None:
        place = object()
        try:
            while True:
                woken = waiting[place] = self._loop.create_future()
                await woken
                waiting = found.wave  # only its tasks are woken
                if self._charge(found, cost):
                    found.holder = None if found.is_crowded() else asyncio.current_task(self._loop)
                    return
        finally:
            found.wave.pop(place, None)
            found.later.pop(place, None)

    def _charge(self, found: _Slice, cost: int) -> bool:
        if not found.entered:
            found.end = self.stopwatch() + found.limit / 1e6
        elif found.spent + cost > found.limit or self.stopwatch() >= found.end:
            return False
        found.entered += 1
        found.spent += cost
        return True

    def _renew(self) -> None:
        self._slices = {queue: found for queue, found in self._slices.items() if found.wave or found.later}
        for found in self._slices.values():
            found.renew()
        if self._slices:
            self._loop.call_soon(self._renew, context=self._context)


_SCHEDULERS: Final[WeakValueDictionary[int, LoopScheduler]] = WeakValueDictionary()
"""By the id of the loop. Only its scheduled callback, its waiting tasks and actor systems keep a scheduler alive."""


def loop_scheduler() -> LoopScheduler:
    """The scheduler of the running loop."""
    loop = asyncio.get_running_loop()
    found = _SCHEDULERS.get(id(loop))
    if found is None:
        found = _SCHEDULERS[id(loop)] = LoopScheduler(loop)
    return found
