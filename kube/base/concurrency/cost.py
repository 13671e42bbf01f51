"""Limits how long synchronous code may block the event loop. Async code uses `checkpoints` instead.

A computation reports its estimated cost with `charge_loop_work_budget`. If the cost exceeds one time slice,
the computation is aborted and rerun in a thread (see `kube.base.concurrency.offload`).
"""

from collections.abc import Callable, Sequence
from contextvars import ContextVar
from heapq import merge
from typing import Any, Final

SLICE: Final = 4_000
"""The microseconds that each kind of work may use in one event loop iteration."""
COST_UNITS_PER_MICROSECOND: Final = 10
"""The conversion factor from microseconds of CPU time to the units in which work is estimated."""
LOOP_BUDGET: Final = SLICE * COST_UNITS_PER_MICROSECOND
"""How much work a computation may do on the event loop, in cost units. This equals one time slice."""
UNLIMITED_BUDGET: Final = 2**62
"""The CPU budget that applies while no computation is being limited. It is too large to ever run out."""


class TooSlowForLoopError(Exception):
    """A computation exceeded its time budget on the event loop."""


class EventLoopWorkBudget:
    __slots__ = ("left",)

    def __init__(self, left: int = LOOP_BUDGET) -> None:
        self.left = left

    def spend(self, units: int) -> None:
        """Deducts work from the budget. Raises TooSlowForLoopError when the budget is exhausted."""
        self.left -= units
        if self.left <= 0:
            raise TooSlowForLoopError


ON_LOOP: Final[ContextVar[EventLoopWorkBudget | None]] = ContextVar("kube_cost", default=None)
"""The budget that limits how long the current task may compute on the event loop. A task gets its
budget when it first calls ``offload``. Worker threads have no budget.
"""

IS_LENGTHY: Final[ContextVar[bool]] = ContextVar("kube_is_lengthy", default=False)
"""Whether the current request has already had a computation that was too slow for the event loop. If so, its
later computations go straight to a thread.
"""


def items_per_time_slice(cost: float) -> int:
    """Returns how many items can be processed in one time slice of the event loop, if each takes ``cost``
    microseconds.
    """
    return max(1, int(SLICE / cost))


def remaining_work_budget() -> int | None:
    """Returns the remaining budget of the current computation, or None if it is not metered."""
    found = ON_LOOP.get()
    return None if found is None or found.left > LOOP_BUDGET else found.left


def charge_loop_work_budget(units: int) -> None:
    """Charges work to the current budget. Raises TooSlowForLoopError when the budget is exhausted."""
    found = ON_LOOP.get()
    if found is not None:
        found.spend(units)


_SORT_CHUNK_SIZE: Final = items_per_time_slice(0.4)


def sort_in_chunks[T](items: Sequence[T], key: Callable[[T], Any] | None = None) -> list[T]:
    """Sorts in chunks, because `sorted` holds the GIL and would block the event loop even from a thread."""
    if len(items) <= _SORT_CHUNK_SIZE:
        return sorted(items, key=key)  # type: ignore[type-var,arg-type]  # the caller guarantees comparable items
    starts = range(0, len(items), _SORT_CHUNK_SIZE)
    return list(merge(*(sorted(items[at : at + _SORT_CHUNK_SIZE], key=key) for at in starts), key=key))  # type: ignore[type-var,arg-type]
