"""Shares each iteration of the event loop among the kinds of work.

A busy task awaits `checkpoint` before each unit of work. All tasks that do the same kind of work share one time
slice per iteration. When it is used up, the rest wait for later iterations. A `Throttle` holds back some of
them further; the module ``backpressure`` decides which.

A task holds nothing after it has passed a checkpoint, so requests that depend on each other can't deadlock.
"""

import math
import time
from collections import OrderedDict
from collections.abc import AsyncIterator, Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from contextvars import Context, ContextVar
from itertools import chain, islice, zip_longest
from typing import Final, Literal
from weakref import WeakValueDictionary

from msgspec import Struct

from kube.base.concurrency.cost import SLICE, items_per_time_slice
from kube.base.unpatched import asyncio

Queue = Literal[
    "heartbeats",
    "handshakes",
    "watches",
    "requests",
    "informers",
    "controllers",
    "scheduler",
    "pods",
    "events",
    "writes",
]
"""The kinds of work. "writes" are clients' writes that have not begun, and "requests" is all other work on requests."""

MAX_PAUSE_SECONDS: Final = 0.01
MAX_PAUSE_ITERATIONS: Final = 32
"""A throttle admits one unit of work whenever either limit is reached, so nothing starves, and an idle loop is used."""
MIN_PAUSE_ITERATIONS: Final = 4
"""It pauses at least this long, because one write can cause more work than fits into an iteration."""
MAX_STORE_PAUSE_SECONDS: Final = 0.25
"""A pause also waits for the store's pending writes, up to this long. A loop that waits for them only seems idle."""
PAUSE_ROUND_TRIPS: Final = 4
"""If the loop had to wait, the pause lasts this many times as long, because one write causes a chain of others."""
_STORE_POLL_SECONDS: Final = 0.001
STUCK_AFTER_PAUSES: Final = 8
"""A backlog that makes no progress during so many pauses is stuck, and throttles nothing."""
_LONGER_SLICES: Final[Mapping[Queue, int]] = frozendict(
    {
        "events": 3 * SLICE,
        "writes": 3 * SLICE,
        "informers": 3 * SLICE,
    }
)
"""Writing the Events of a pod takes longer than starting it. The writes of one slice share a commit and a
watch batch, so a shorter slice would make each write more expensive. Informers must keep up with them.
"""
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


async def iter_batches_with_checkpoints[T](items: Sequence[T], cost: float) -> AsyncIterator[Sequence[T]]:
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


class WriteCounter(Struct):
    """Counts the writes that a cluster has sent to its store."""

    started: int = 0
    finished: int = 0


class Throttle:
    """Admits one unit of work per pause while it has backlogs."""

    __slots__ = (
        "__weakref__",
        "_awaited_writes",
        "_round_trip",
        "_writes",
        "backlogs",
        "is_paused",
        "paused_at",
        "paused_iterations",
        "pauses",
        "waits_for_store",
    )

    def __init__(self, writes: WriteCounter) -> None:
        self._writes = writes
        self._awaited_writes = 0
        self._round_trip = 0.0
        self.waits_for_store = False
        """Whether only the store keeps the pause from ending."""
        self.backlogs: dict[Hashable, int] = {}
        """For each backlog, the value of ``pauses`` when it last made progress."""
        self.pauses = 0
        self.is_paused = False
        self.paused_at = 0.0
        self.paused_iterations = 0

    def begin_pause(self, now: float) -> None:
        self.is_paused = True
        self.paused_at = now
        self.paused_iterations = 0
        self._awaited_writes = self._writes.started
        self._round_trip = 0.0
        self.pauses += 1
        for backlog, progress in tuple(self.backlogs.items()):
            if self.pauses - progress > STUCK_AFTER_PAUSES:
                del self.backlogs[backlog]

    def count_iteration(self, now: float) -> None:
        self.paused_iterations += 1
        seconds = now - self.paused_at
        limit = MIN_PAUSE_ITERATIONS if seconds >= MAX_PAUSE_SECONDS else MAX_PAUSE_ITERATIONS
        is_writing = self._writes.finished < self._awaited_writes
        if is_writing and self.paused_iterations >= MAX_PAUSE_ITERATIONS:  # a store in memory is done sooner
            self._round_trip = seconds
        self.waits_for_store = (
            self.paused_iterations >= limit
            and (is_writing or seconds < PAUSE_ROUND_TRIPS * self._round_trip)
            and seconds < MAX_STORE_PAUSE_SECONDS
        )
        self.is_paused = bool(self.backlogs) and (self.paused_iterations < limit or self.waits_for_store)


class _EventLoopTimeSlice:
    """The share of an event loop iteration that one kind of work may use, and the tasks that wait for that share."""

    __slots__ = ("began", "entered", "holder", "is_contended", "length", "next_deadline", "spent", "waiting")

    def __init__(self, length: int) -> None:
        self.length = length
        self.entered = 0
        """How many times tasks have been allowed to continue past a checkpoint in this event loop iteration."""
        self.spent = 0
        self.began = 0.0
        self.waiting: OrderedDict[
            tuple[Throttle | None, Hashable], OrderedDict[_Waiter, asyncio.Future[None]]
        ] = OrderedDict()
        """The waiting tasks of each flow, in order of arrival. The flow that was served last is at the end."""
        self.is_contended = False
        """Whether tasks wait for this slice, and not only for their throttles."""
        self.next_deadline = math.inf
        """When to look for overdue waiters. This is cheaper than a timer for each waiter."""
        self.holder: asyncio.Task[object] | None = None
        """The task woken last, which may skip the queue until this time slice ends. None if the queue is
        long.
        """

    def renew(self, now: float) -> bool:
        """Starts a new time slice and wakes waiting tasks. Returns whether any of them may use it."""
        # Wake more tasks than will probably fit into the slice. The extra ones keep their place.
        self._wake(self.entered + self.entered // 4 + _SHORT_QUEUE_LENGTH)
        if now >= self.next_deadline:
            self._wake_overdue(now)
        self.entered = 0
        self.spent = 0
        self.holder = None
        return self.is_contended

    def _wake(self, count: int) -> None:
        flows = list(islice(self._iter_runnable_flows(), count))
        self.is_contended = bool(flows)
        for woken in islice(filter(None, chain.from_iterable(zip_longest(*flows))), count):
            if not woken.done():
                woken.set_result(None)

    def _iter_runnable_flows(self) -> Iterator[Iterable[asyncio.Future[None]]]:
        for (throttle, _), flow in self.waiting.items():
            if throttle is None or not throttle.backlogs:
                yield flow.values()
            elif not throttle.is_paused:
                yield islice(flow.values(), 1)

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
        self._paused: list[Throttle] = []
        self._is_renewing = False
        """Whether the time slices are renewed in the next iteration."""
        self._poll: asyncio.TimerHandle | None = None
        self._context = Context()

    def may_continue_without_yielding(
        self, cost: int, queue: Queue, throttle: Throttle | None = None
    ) -> bool:
        """Returns whether the caller may continue in the current time slice. If not, it must yield to the
        event loop before trying again.
        """
        if not self._is_renewing:
            self._renew_soon()
        found = self._slices.get(queue) or self._add_time_slice(queue)
        if (
            found.waiting
            and found.is_contended
            and (found.holder is None or found.holder is not asyncio.current_task(self._loop))
        ):
            return False
        return self._try_charge_time_slice(found, cost, throttle)

    async def wait_for_time_slice(
        self,
        cost: int,
        queue: Queue,
        throttle: Throttle | None = None,
        client: Hashable = None,
        max_wait: float = math.inf,
    ) -> bool:
        """Waits in ``queue`` until an event loop iteration has enough time left for work of this ``cost``.
        Clients are served round-robin. Returns False if ``max_wait`` seconds pass first.

        Call this after `may_continue_without_yielding` has returned False.
        """
        found = self._slices[queue]
        if throttle is None or not throttle.is_paused:
            found.is_contended = True
        flow = throttle, client
        waiting = found.waiting.get(flow) or found.waiting.setdefault(flow, OrderedDict())
        waiter = _Waiter(self.stopwatch() + max_wait)
        found.next_deadline = min(found.next_deadline, waiter.deadline)
        try:
            while True:
                woken = waiting[waiter] = self._loop.create_future()
                await woken
                if self._try_charge_time_slice(found, cost, throttle):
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

    def _renew_soon(self) -> None:
        if self._poll is not None:
            self._poll.cancel()
            self._poll = None
        self._is_renewing = True
        self._loop.call_soon(self._renew_time_slices, context=self._context)

    def _add_time_slice(self, queue: Queue) -> _EventLoopTimeSlice:
        found = self._slices[queue] = _EventLoopTimeSlice(_LONGER_SLICES.get(queue, SLICE))
        return found

    def _try_charge_time_slice(
        self, found: _EventLoopTimeSlice, cost: int, throttle: Throttle | None
    ) -> bool:
        if throttle is not None and throttle.is_paused:
            return False
        if not found.entered:
            found.began = self.stopwatch()
        elif found.spent + cost > found.length or self.stopwatch() >= found.began + found.length / 1e6:
            return False
        found.entered += 1
        found.spent += cost
        if throttle is not None and throttle.backlogs:
            throttle.begin_pause(self.stopwatch())
            self._paused.append(throttle)
        return True

    def _renew_time_slices(self) -> None:
        for throttle in self._paused:
            throttle.count_iteration(self.stopwatch())
        self._paused = [throttle for throttle in self._paused if throttle.is_paused]
        self._slices = {queue: found for queue, found in self._slices.items() if found.waiting}
        self._is_renewing = bool(self._slices or self._paused)
        if not self._is_renewing:
            return
        has_woken = False
        for found in self._slices.values():
            has_woken |= found.renew(self.stopwatch())
        if has_woken or not all(throttle.waits_for_store for throttle in self._paused):
            self._renew_soon()
        else:  # spinning would take the processor from the store
            self._is_renewing = False
            self._poll = self._loop.call_later(_STORE_POLL_SECONDS, self._renew_soon, context=self._context)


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
