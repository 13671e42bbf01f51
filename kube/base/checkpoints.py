"""Cooperative scheduling: tasks with much to do await `checkpoint` before each piece of their work.

One iteration of the event loop runs every task that is ready, and there may be thousands, so a limit for each task
would not bound it. Instead, all tasks with the same kind of work share one time slice in each iteration. When it is
used up, they go on in later iterations, in the order of their arrival.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Sequence
from contextvars import Context, ContextVar
from itertools import islice
from typing import Final, Literal, TypeVar
from weakref import WeakValueDictionary

from kube.base.cost import SLICE, per_slice

T = TypeVar("T")

Queue = Literal["requests", "informers", "controllers", "scheduler", "pods"]
"""Each kind of work has a queue of its own, so that a list or an informer never waits for thousands of pods."""

STEP: Final = 32
"""The default cost, for the smallest piece of work that calls the API."""
_FEW: Final = 8

QUEUE: Final[ContextVar[Queue]] = ContextVar("kube_queue", default="requests")
"""The queue that this task has last named at a checkpoint."""


async def checkpoint(cost: int = STEP, queue: Queue | None = None) -> None:
    """Return when the next piece of work may begin, which is immediately while its queue has time left.

    A task stays in the queue that it has last named. ``cost`` is a low estimate of the work in microseconds. A slice
    ends when its time has passed, or when the costs of its checkpoints add up to it. The costs alone decide on virtual
    time, which stands still during an iteration.
    """
    if queue is None:
        queue = QUEUE.get()
    else:
        QUEUE.set(queue)
    scheduler = loop_scheduler()
    if not scheduler.try_enter(cost, queue):
        await scheduler.wait(cost, queue)


async def batches(items: Sequence[T], cost: float) -> AsyncIterator[Sequence[T]]:
    """Split a request's items, which are too cheap for a checkpoint each, and pass a checkpoint between the batches.

    ``cost`` is that of one item.
    """
    size = per_slice(4 * cost)
    for start in range(0, len(items), size):
        if start:
            await checkpoint(int(size * cost))
        yield items[start : start + size]


class _Slice:
    """The state of one queue."""

    __slots__ = ("end", "entered", "holder", "spent", "waiting")

    def __init__(self) -> None:
        self.entered = 0
        """The checkpoints that were passed in this iteration."""
        self.spent = 0
        self.end = 0.0
        self.waiting: dict[object, asyncio.Future[None]] = {}
        self.holder: asyncio.Task[object] | None = None
        """The task that has last left the queue. If only a few others wait, it may use the rest of the slice."""

    def renew(self) -> None:
        """Wake more tasks than the last slice had time for. Those that come too late keep their places."""
        for woken in islice(self.waiting.values(), 2 * self.entered + _FEW):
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
            found = self._slices[queue] = _Slice()
        elif found.waiting and (found.holder is None or found.holder is not asyncio.current_task(self._loop)):
            return False
        return self._charge(found, cost)

    async def wait(self, cost: int, queue: Queue) -> None:
        """Wait at the end of the queue, after `try_enter` has failed."""
        found, place = self._slices[queue], object()
        try:
            while True:
                woken = found.waiting[place] = self._loop.create_future()
                await woken
                if self._charge(found, cost):
                    found.holder = None if len(found.waiting) > _FEW else asyncio.current_task(self._loop)
                    return
        finally:
            del found.waiting[place]

    def _charge(self, found: _Slice, cost: int) -> bool:
        if not found.entered:
            found.end = self.stopwatch() + SLICE / 1e6
        elif found.spent + cost > SLICE or self.stopwatch() >= found.end:
            return False
        found.entered += 1
        found.spent += cost
        return True

    def _renew(self) -> None:
        self._slices = {queue: found for queue, found in self._slices.items() if found.waiting}
        for found in self._slices.values():
            found.renew()
        if self._slices:
            self._loop.call_soon(self._renew, context=self._context)


_SCHEDULERS: Final[WeakValueDictionary[int, LoopScheduler]] = WeakValueDictionary()
"""By the id of the loop. Only its scheduled callback, its waiting tasks and actor systems keep a scheduler alive."""


def loop_scheduler() -> LoopScheduler:
    loop = asyncio.get_running_loop()
    found = _SCHEDULERS.get(id(loop))
    if found is None:
        found = _SCHEDULERS[id(loop)] = LoopScheduler(loop)
    return found
