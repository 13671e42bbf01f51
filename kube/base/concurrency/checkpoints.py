"""The policy by which all work shares the event loop: finish what has begun before accepting more.

A busy task awaits `checkpoint` before each unit of work, and a client's request awaits `admit_request`. All
tasks that do the same kind of work share one time slice per event loop iteration. When it is used up, the rest
wait for later iterations, and their queue has a backlog. The queues that produce its work are then throttled.

A task holds nothing after it has passed a checkpoint, so requests that depend on each other can't deadlock.
"""

import asyncio
import math
import time
from collections import OrderedDict
from collections.abc import AsyncIterator, Callable, Hashable, Mapping, Sequence
from contextvars import Context, ContextVar
from itertools import chain, islice, zip_longest
from typing import Final, Literal, TypeVar
from weakref import WeakValueDictionary

from msgspec import Struct

from kube.base.concurrency.cost import SLICE, items_per_time_slice

T = TypeVar("T")

Queue = Literal[
    "heartbeats",
    "handshakes",
    "watches",
    "requests",
    "retries",
    "informers",
    "controllers",
    "pod creations",
    "scheduler",
    "pods",
    "events",
    "writes",
]
"""The kinds of work. "writes" are clients' writes that have not begun, and "requests" is all other work on requests."""

_THROTTLED_BY_BACKLOG: Final[Mapping[Queue, tuple[Queue, ...]]] = {
    "heartbeats": ("writes",),
    "handshakes": ("writes",),
    "watches": ("writes",),
    "retries": ("writes",),
    "informers": ("writes",),
    "controllers": ("writes",),
    "pod creations": ("writes",),
    "scheduler": ("writes", "pod creations"),
    "pods": ("writes", "pod creations"),
    "events": ("writes", "pods"),
}
"""The queues that are throttled while a queue has a backlog."""
THROTTLE_ITERATIONS: Final = 3
"""The iterations for which a backlog throttles by default. A write to the store takes as many."""
MAX_PAUSE_SECONDS: Final = 0.01
MAX_PAUSE_ITERATIONS: Final = 32
"""A throttled queue starts one unit of work whenever either limit is reached, so it never starves."""
MIN_PAUSE_ITERATIONS: Final = 4
"""It pauses at least this long, because one write can cause more work than fits into an iteration."""
_LONGER_SLICES: Final[Mapping[Queue, int]] = {"events": 3 * SLICE, "writes": 3 * SLICE}
"""Writing the Events of a pod takes longer than starting it. The writes of one slice share a commit and a
watch batch, so a shorter slice would make each write more expensive.
"""
_HEARTBEAT_RESOURCES: Final = frozenset({("leases", ""), ("nodes", "status")})
_REQUEST_COST_MICROSECONDS: Final = 125
_DEADLINE_RESOLUTION_SECONDS: Final = 0.01

DEFAULT_COST_MICROSECONDS: Final = 32
"""The microseconds that ``checkpoint`` assumes for the caller's next work by default. This is about the time
of the cheapest API call.
"""
_SHORT_QUEUE_LENGTH: Final = 8

QUEUE: Final[ContextVar[Queue]] = ContextVar("kube_queue", default="requests")
"""The kind of work that the current task is doing. It is the last ``queue`` argument that the task passed to
`checkpoint`.
"""


async def checkpoint(
    cost: int = DEFAULT_COST_MICROSECONDS, queue: Queue | None = None, flow: Hashable = None
) -> None:
    """Yields to other tasks if the time slice of ``queue`` is used up.

    - ``cost``: the estimated microseconds of the caller's next work. A simulated clock can't measure them.
    - ``queue``: the kind of work, such as "pods". Defaults to the value that this task passed last.
    - ``flow``: the waiting tasks of a queue are served round-robin by this value.
    """
    if queue is None:
        queue = QUEUE.get()
    else:
        QUEUE.set(queue)
    scheduler = get_checkpoint_scheduler()
    if not scheduler.may_continue_without_yielding(cost, queue):
        await scheduler.wait_for_time_slice(cost, queue, flow)


async def admit_request(
    client: Hashable, resource: str, subresource: str, *, is_write: bool, max_wait: float = math.inf
) -> bool:
    """Waits until a request from outside the cluster may begin. Returns False if ``max_wait`` seconds pass first.

    Waiting requests are admitted round-robin by client and resource, so a flood delays mostly itself.
    """
    queue: Queue = "writes" if is_write else "requests"
    if (resource, subresource) in _HEARTBEAT_RESOURCES:
        queue = "heartbeats"
    scheduler = get_checkpoint_scheduler()
    if scheduler.may_continue_without_yielding(_REQUEST_COST_MICROSECONDS, queue):
        return True
    flow = client, resource, subresource
    return await scheduler.wait_for_time_slice(_REQUEST_COST_MICROSECONDS, queue, flow, max_wait)


async def admit_pod_creation(owner: Hashable) -> None:
    """Waits until a controller may create a pod. Owners are served round-robin.

    One write can ask for thousands of pods, so throttling clients alone would not bound the pods that wait to start.
    """
    scheduler = get_checkpoint_scheduler()
    if not scheduler.may_continue_without_yielding(DEFAULT_COST_MICROSECONDS, "pod creations"):
        await scheduler.wait_for_time_slice(DEFAULT_COST_MICROSECONDS, "pod creations", owner)


def report_backlog(queue: Queue, iterations: int = THROTTLE_ITERATIONS) -> None:
    """Reports work that waits elsewhere than at a checkpoint, such as in a controller's work queue.

    The report expires after ``iterations`` of the event loop. Repeat it whenever the work makes progress, so
    that work which is stuck throttles nothing.
    """
    get_checkpoint_scheduler().report_backlog(queue, iterations)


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


class _Waiter(Struct, eq=False, gc=False):
    """A task's place in a queue."""

    deadline: float
    """The time at which the task continues without a time slice."""


class _EventLoopTimeSlice:
    """The share of an event loop iteration that one kind of work may use, and the tasks that wait for that share."""

    __slots__ = (
        "began",
        "entered",
        "holder",
        "length",
        "next_deadline",
        "pause",
        "spent",
        "throttled",
        "waiting",
    )

    def __init__(self, length: int) -> None:
        self.length = length
        self.entered = 0
        """How many times tasks have been allowed to continue past a checkpoint in this event loop iteration."""
        self.spent = 0
        self.began = 0.0
        self.throttled = 0
        """The number of iterations for which this queue remains throttled."""
        self.pause = 0
        """The number of iterations until the next unit of work may start, if this queue is throttled."""
        self.waiting: OrderedDict[Hashable, OrderedDict[_Waiter, asyncio.Future[None]]] = OrderedDict()
        """The waiting tasks of each flow, in order of arrival. The flow that was served last is at the end."""
        self.next_deadline = math.inf
        """When to look for overdue waiters. This is cheaper than a timer for each waiter."""
        self.holder: asyncio.Task[object] | None = None
        """The task woken last, which may skip the queue until this time slice ends. None if the queue is
        long.
        """

    def renew(self, now: float) -> None:
        """Starts a new time slice and wakes waiting tasks."""
        self.throttled = max(0, self.throttled - 1)
        self.pause = max(0, self.pause - 1)
        paused_iterations = MAX_PAUSE_ITERATIONS - self.pause
        if paused_iterations >= MIN_PAUSE_ITERATIONS and now - self.began >= MAX_PAUSE_SECONDS:
            self.pause = 0
        if not self.throttled:
            # Wake more tasks than will probably fit into the slice. The extra ones keep their place.
            self._wake(self.entered + self.entered // 4 + _SHORT_QUEUE_LENGTH)
        elif not self.pause:
            self._wake(1)
        if now >= self.next_deadline:
            self._wake_overdue(now)
        self.entered = 0
        self.spent = 0
        self.holder = None

    def _wake(self, count: int) -> None:
        rounds = zip_longest(*(flow.values() for flow in islice(self.waiting.values(), count)))
        for woken in islice(filter(None, chain.from_iterable(rounds)), count):
            if not woken.done():
                woken.set_result(None)

    def _wake_overdue(self, now: float) -> None:
        earliest = math.inf
        for flow in self.waiting.values():
            for waiter, woken in flow.items():
                if waiter.deadline > now:
                    earliest = min(earliest, waiter.deadline)
                elif not woken.done():
                    woken.set_result(None)
        self.next_deadline = max(earliest, now + _DEADLINE_RESOLUTION_SECONDS)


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
        found = self._slices.get(queue) or self._add_time_slice(queue)
        if found.waiting and (found.holder is None or found.holder is not asyncio.current_task(self._loop)):
            return False
        if self._try_charge_time_slice(found, cost):
            return True
        self.report_backlog(queue)
        return False

    def report_backlog(self, queue: Queue, iterations: int = THROTTLE_ITERATIONS) -> None:
        """Throttles the queues that produce the work of ``queue``."""
        for producer in _THROTTLED_BY_BACKLOG.get(queue, ()):
            found = self._slices.get(producer) or self._add_time_slice(producer)
            found.throttled = max(found.throttled, iterations)

    async def wait_for_time_slice(
        self, cost: int, queue: Queue, flow: Hashable = None, max_wait: float = math.inf
    ) -> bool:
        """Waits in ``queue`` until an event loop iteration has enough time left for work of this ``cost``.
        Returns False if ``max_wait`` seconds pass first.

        Call this after `may_continue_without_yielding` has returned False.
        """
        found = self._slices[queue]
        waiting = found.waiting.setdefault(flow, OrderedDict())
        waiter = _Waiter(self.stopwatch() + max_wait)
        found.next_deadline = min(found.next_deadline, waiter.deadline)
        try:
            while True:
                woken = waiting[waiter] = self._loop.create_future()
                await woken
                if self._try_charge_time_slice(found, cost):
                    is_long = len(waiting) > _SHORT_QUEUE_LENGTH
                    found.holder = None if is_long else asyncio.current_task(self._loop)
                    found.waiting.move_to_end(flow)
                    return True
                if self.stopwatch() >= waiter.deadline:
                    return False
        finally:
            del waiting[waiter]
            if not waiting:
                del found.waiting[flow]

    def _add_time_slice(self, queue: Queue) -> _EventLoopTimeSlice:
        if not self._slices:
            self._loop.call_soon(self._renew_time_slices, context=self._context)
        found = self._slices[queue] = _EventLoopTimeSlice(_LONGER_SLICES.get(queue, SLICE))
        return found

    def _try_charge_time_slice(self, found: _EventLoopTimeSlice, cost: int) -> bool:
        if found.throttled and found.pause:
            return False
        if not found.entered:
            found.began = self.stopwatch()
            found.pause = MAX_PAUSE_ITERATIONS
        elif found.spent + cost > found.length or self.stopwatch() >= found.began + found.length / 1e6:
            return False
        found.entered += 1
        found.spent += cost
        return True

    def _renew_time_slices(self) -> None:
        self._slices = {
            queue: found for queue, found in self._slices.items() if found.waiting or found.throttled
        }
        if not self._slices:
            return
        for queue, found in tuple(self._slices.items()):
            if found.waiting:
                self.report_backlog(queue)
        for found in self._slices.values():
            found.renew(self.stopwatch())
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
