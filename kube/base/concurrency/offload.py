"""Runs computations on the event loop, and moves slow ones to a thread so that they don't block other tasks.

A computation reports its cost with `cost.charge_loop_work_budget`. If it exceeds a time slice, it is rerun in
a thread. It must therefore have no side effects, and the objects that it reads must not change.
"""

import glob  # noqa: F401  # pathlib would import it at its first use, which may be in a thread
import shutil  # noqa: F401  # likewise
from collections.abc import Callable
from contextvars import copy_context
from functools import partial
from typing import Final
from weakref import WeakKeyDictionary, WeakValueDictionary

from kube.base.concurrency.checkpoints import DEFAULT_COST_MICROSECONDS, checkpoint
from kube.base.concurrency.cost import (
    COST_UNITS_PER_MICROSECOND,
    IS_LENGTHY,
    LOOP_BUDGET,
    ON_LOOP,
    UNLIMITED_BUDGET,
    EventLoopWorkBudget,
    TooSlowForLoopError,
)
from kube.base.on_demand import import_packages
from kube.base.unpatched import asyncio, time

_NEGLIGIBLE_COST: Final = LOOP_BUDGET // 8
"""The cost up to which a computation counts as part of its caller's unit of work, and does not yield."""
_COMPUTING_PACKAGES: Final = (
    "kube.api",
    "kube.apimachinery",
    "kube.apiserver.admission.authorization",
    "kube.apiserver.registry.sharding",
    "kube.apiserver.storage.upstream_values",
    "kube.client.documents",
    "difflib",
    "re2",
)
_GIL_HANDOFF_INTERVAL_SECONDS: Final = 0.002
_GIL_HANDOFF_SECONDS: Final = 0.00005
_THREAD_LOCKS: Final[WeakKeyDictionary[asyncio.AbstractEventLoop, asyncio.Lock]] = WeakKeyDictionary()
"""One lock per event loop, so that only one computation at a time runs in a thread. More threads would
compete with the loop for the GIL.
"""
_PENDING_THREAD_CALLS: Final[WeakKeyDictionary[asyncio.AbstractEventLoop, int]] = WeakKeyDictionary()
"""The number of pending `run_in_thread` calls per loop."""


async def offload[*Values, T](check: Callable[[*Values], T], *values: *Values) -> T:
    """Returns ``check(*values)``. It is first tried on the event loop, and rerun in a thread if it is too
    slow. Even a fast call may yield to other tasks.
    """
    if not IS_LENGTHY.get():
        work = ON_LOOP.get()
        if work is None:  # reuse one budget per task, because setting a ContextVar is slow
            ON_LOOP.set(work := EventLoopWorkBudget())
        work.left = LOOP_BUDGET
        try:
            result = check(*values)
        except TooSlowForLoopError:
            IS_LENGTHY.set(True)
        finally:
            spent, work.left = LOOP_BUDGET - work.left, UNLIMITED_BUDGET
        if not IS_LENGTHY.get():
            if spent > _NEGLIGIBLE_COST:
                await checkpoint(DEFAULT_COST_MICROSECONDS + spent // COST_UNITS_PER_MICROSECOND)
            return result
    async with _THREAD_LOCKS.setdefault(asyncio.get_running_loop(), asyncio.Lock()):
        elsewhere = copy_context()
        elsewhere.run(ON_LOOP.set, None)
        return await compute_in_thread(partial(elsewhere.run, check, *values))


class _GilHandoff:
    """The timer that all of a loop's `wait_for_thread` calls share."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.waiters = 0
        self.timer = loop.call_later(_GIL_HANDOFF_INTERVAL_SECONDS, self._release_gil, loop)

    def _release_gil(self, loop: asyncio.AbstractEventLoop) -> None:
        time.sleep(_GIL_HANDOFF_SECONDS)
        self.timer = loop.call_later(_GIL_HANDOFF_INTERVAL_SECONDS, self._release_gil, loop)


_GIL_HANDOFFS: Final[WeakValueDictionary[asyncio.AbstractEventLoop, _GilHandoff]] = WeakValueDictionary()


async def wait_for_thread[T](result: asyncio.Future[T]) -> T:
    """Awaits a thread's result, and regularly releases the GIL for long enough that the thread can take it.

    A busy loop releases the GIL in each iteration, and takes it back before a waiting thread has woken up. That
    also restarts the thread's switch interval, so it could starve for seconds.
    """
    loop = result.get_loop()
    handoff = _GIL_HANDOFFS.get(loop)
    if handoff is None or not handoff.waiters:
        handoff = _GIL_HANDOFFS[loop] = _GilHandoff(loop)
    handoff.waiters += 1
    try:
        if result.done():  # the thread has had the GIL since it started, and callers rely on a yield here
            await asyncio.sleep(0)
        return await result
    finally:
        # An exception's traceback holds this frame, and the future holds the exception. That cycle would keep
        # all data of the failed computation until the next garbage collection.
        del result
        handoff.waiters -= 1
        if not handoff.waiters:
            handoff.timer.cancel()


async def run_in_thread[T](work: Callable[[], T]) -> T:
    """Runs blocking work in a thread and returns its result.

    The work must import nothing: `import_packages` says why. An event loop with simulated time has no
    thread pool, so there the work runs directly and takes no simulated time.
    """
    loop = asyncio.get_running_loop()
    try:
        result = loop.run_in_executor(None, work)
    except NotImplementedError:  # a virtual-time loop has no thread pool
        result = None
    if result is None:
        return work()
    _PENDING_THREAD_CALLS[loop] = _PENDING_THREAD_CALLS.get(loop, 0) + 1
    try:
        return await wait_for_thread(result)
    finally:
        del result  # as in wait_for_thread
        _PENDING_THREAD_CALLS[loop] -= 1


async def compute_in_thread[T](work: Callable[[], T]) -> T:
    """Like `run_in_thread`, for work on API objects. What that imports on demand is first imported here."""
    import_packages(_COMPUTING_PACKAGES)
    return await run_in_thread(work)


def has_pending_thread_calls(loop: asyncio.AbstractEventLoop) -> bool:
    """Returns whether any task of this loop is waiting for `run_in_thread`."""
    return bool(_PENDING_THREAD_CALLS.get(loop))
