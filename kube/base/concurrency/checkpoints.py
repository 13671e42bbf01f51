"""Cooperative scheduling: a busy task awaits `checkpoint` before each unit of work.

All tasks that do the same kind of work share one time slice per event loop iteration. This keeps iterations
short even with thousands of tasks. When the slice is used up, the remaining tasks wait for later iterations,
in FIFO order.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Sequence
from contextvars import Context, ContextVar
from itertools import islice
from typing import Final, Literal, TypeVar
from weakref import WeakValueDictionary

from kube.base.concurrency.cost import SLICE, items_per_time_slice

T = TypeVar("T")

Queue = Literal["requests", "informers", "controllers", "scheduler", "pods"]
"""The kinds of work. Each has its own queue, so that starting thousands of pods does not delay API requests
or informers.
"""

DEFAULT_COST_MICROSECONDS: Final = 32
"""The microseconds that ``checkpoint`` assumes for the caller's next work by default. This is about the time
of the cheapest API call.
"""
_SHORT_QUEUE_LENGTH: Final = 8

QUEUE: Final[ContextVar[Queue]] = ContextVar("kube_queue", default="requests")
"""The kind of work that the current task is doing. It is the last ``queue`` argument that the task passed to
`checkpoint`.
"""


async def checkpoint(cost: int = DEFAULT_COST_MICROSECONDS, queue: Queue | None = None) -> None:
    """Yields to other tasks if the time slice of ``queue`` is used up.

    - ``cost``: the estimated microseconds of the caller's next work. A simulated clock can't measure them.
    - ``queue``: the kind of work, such as "pods". Defaults to the value that this task passed last.
    """
    if queue is None:
        queue = QUEUE.get()
    else:
        QUEUE.set(queue)
    scheduler = get_checkpoint_scheduler()
    if not scheduler.may_continue_without_yielding(cost, queue):
        await scheduler.wait_for_time_slice(cost, queue)


async def iter_batches_with_checkpoints(items: Sequence[T], cost: float) -> AsyncIterator[Sequence[T]]:
    """Yields ``items`` in batches, and lets other tasks run between batches. Use it when calling
    ``checkpoint`` for each item would be too slow.

    ``cost`` is the estimated time per item, in microseconds.
    """
    size = items_per_time_slice(4 * cost)
    for start in range(0, len(items), size):
        if start:
            await checkpoint(int(size * cost))
        yield items[start : start + size]


class _EventLoopTimeSlice:
    """The share of an event loop iteration that one kind of work may use, and the tasks that wait for that share."""

    __slots__ = ("end", "entered", "holder", "spent", "waiting")

    def __init__(self) -> None:
        self.entered = 0
        """How many times tasks have been allowed to continue past a checkpoint in this event loop iteration."""
        self.spent = 0
        self.end = 0.0
        self.waiting: dict[object, asyncio.Future[None]] = {}
        self.holder: asyncio.Task[object] | None = None
        """The task woken last, which may skip the queue until this time slice ends. None if the queue is
        long.
        """

    def renew(self) -> None:
        """Starts a new time slice and wakes waiting tasks."""
        # Wake more tasks than will probably fit into the slice. The extra ones keep their place in the queue.
        for woken in islice(self.waiting.values(), 2 * self.entered + _SHORT_QUEUE_LENGTH):
            if not woken.done():
                woken.set_result(None)
        self.entered, self.spent, self.holder = 0, 0, None


class CheckpointScheduler:
    """The checkpoint queues of one event loop. ``stopwatch`` returns the time in seconds."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        # On a standard asyncio loop, use the loop's clock, because it may run on virtual time. On uvloop, use
        # perf_counter, because uvloop's clock stands still during a loop iteration.
        self.stopwatch: Callable[[], float] = (
            loop.time if isinstance(loop, asyncio.BaseEventLoop) else time.perf_counter
        )
        self._slices: dict[Queue, _EventLoopTimeSlice] = {}
        """The current time slice of each kind of work, such as "requests"."""
        self._context = Context()

    def may_continue_without_yielding(self, cost: int, queue: Queue) -> bool:
        """Returns whether the caller may continue in the current time slice. If not, it must yield to the
        event loop before trying again.
        """
        found = self._slices.get(queue)
        if found is None:
            if not self._slices:
                self._loop.call_soon(self._renew_time_slices, context=self._context)
            found = self._slices[queue] = _EventLoopTimeSlice()
        elif found.waiting and (found.holder is None or found.holder is not asyncio.current_task(self._loop)):
            return False
        return self._try_charge_time_slice(found, cost)

    async def wait_for_time_slice(self, cost: int, queue: Queue) -> None:
        """Waits in ``queue`` until an event loop iteration has enough time left for work of this ``cost``.
        Call this after `may_continue_without_yielding` has returned False.
        """
        found, place = self._slices[queue], object()
        try:
            while True:
                woken = found.waiting[place] = self._loop.create_future()
                await woken
                if self._try_charge_time_slice(found, cost):
                    found.holder = (
                        None if len(found.waiting) > _SHORT_QUEUE_LENGTH else asyncio.current_task(self._loop)
                    )
                    return
        finally:
            del found.waiting[place]

    def _try_charge_time_slice(self, found: _EventLoopTimeSlice, cost: int) -> bool:
        if not found.entered:
            found.end = self.stopwatch() + SLICE / 1e6
        elif found.spent + cost > SLICE or self.stopwatch() >= found.end:
            return False
        found.entered += 1
        found.spent += cost
        return True

    def _renew_time_slices(self) -> None:
        self._slices = {queue: found for queue, found in self._slices.items() if found.waiting}
        for found in self._slices.values():
            found.renew()
        if self._slices:
            self._loop.call_soon(self._renew_time_slices, context=self._context)


_SCHEDULERS: Final[WeakValueDictionary[int, CheckpointScheduler]] = WeakValueDictionary()
"""Maps each event loop's id to its scheduler. The references are weak, so that an unused scheduler is
freed.
"""


def get_checkpoint_scheduler() -> CheckpointScheduler:
    loop = asyncio.get_running_loop()
    found = _SCHEDULERS.get(id(loop))
    if found is None:
        found = _SCHEDULERS[id(loop)] = CheckpointScheduler(loop)
    return found
