"""Runs checks on the event loop, and long ones in a thread, so that no other task waits for them.

A check reports its cost with `cost.spend`. If it does not fit into a time slice, it is repeated in a thread. So a check
must have no effects, and the objects that it reads must not change.
"""

import asyncio
from collections.abc import Callable
from contextvars import copy_context
from functools import partial
from typing import Final, TypeVar, TypeVarTuple
from weakref import WeakKeyDictionary

from kube.base.checkpoints import QUEUE, STEP, checkpoint
from kube.base.cost import ENDLESS, IS_LENGTHY, ON_LOOP, SHORT, UNITS, LengthyError, Work

T = TypeVar("T")
Values = TypeVarTuple("Values")

_NEGLIGIBLE: Final = SHORT // 8
"""The checks of ordinary objects cost less. In a client's request they need no checkpoint, because priority and fairness
limits the requests of an iteration."""
_TURNS: Final[WeakKeyDictionary[asyncio.AbstractEventLoop, asyncio.Lock]] = WeakKeyDictionary()
"""Only one long check runs at a time. Several would slow down the loop, because threads share the interpreter."""
_RUNNING: Final[WeakKeyDictionary[asyncio.AbstractEventLoop, int]] = WeakKeyDictionary()
"""The number of calls of `in_thread` that wait."""


async def offload(check: Callable[[*Values], T], *values: *Values) -> T:
    """The result of a check of these values. It is charged to the time slice, so other tasks may run before this returns."""
    if not IS_LENGTHY.get():
        work = ON_LOOP.get()
        if work is None:  # one for all checks of this task, because setting it takes longer than most of them
            ON_LOOP.set(work := Work())
        work.left = SHORT
        try:
            result = check(*values)
        except LengthyError:
            IS_LENGTHY.set(True)
        finally:
            spent, work.left = SHORT - work.left, ENDLESS
        if not IS_LENGTHY.get():
            if spent > _NEGLIGIBLE or QUEUE.get() != "requests":
                await checkpoint(STEP + spent // UNITS)
            return result
    async with _TURNS.setdefault(asyncio.get_running_loop(), asyncio.Lock()):
        elsewhere = copy_context()
        elsewhere.run(ON_LOOP.set, None)
        return await in_thread(partial(elsewhere.run, check, *values))


async def in_thread(work: Callable[[], T]) -> T:
    """The result of work that would block the loop.

    A loop in virtual time runs it itself, because its clock does not advance meanwhile. Such a loop has no thread pool.
    """
    loop = asyncio.get_running_loop()
    try:
        result = loop.run_in_executor(None, work)
    except NotImplementedError:  # a loop on virtual time
        result = None
    if result is None:
        return work()
    _RUNNING[loop] = _RUNNING.get(loop, 0) + 1
    try:
        return await result
    finally:
        _RUNNING[loop] -= 1


def is_in_thread(loop: asyncio.AbstractEventLoop) -> bool:
    """Whether a task of this loop waits for `in_thread`."""
    return bool(_RUNNING.get(loop))
