"""The time slice of `kube.base.checkpoints`, for pure code, which can't await a checkpoint.

A check reports its cost with `spend`. One that does not fit into a slice is repeated in a thread (see `offload`), where
it may take any time.
"""

from collections.abc import Callable, Sequence
from contextvars import ContextVar
from heapq import merge
from importlib import import_module
from typing import Any, Final, TypeVar

T = TypeVar("T")

SLICE: Final = 4_000
"""The microseconds that one kind of work gets in an iteration of the event loop."""
UNITS: Final = 10
"""The units of `spend` in a microsecond."""
SHORT: Final = SLICE * UNITS
"""The most that a check may spend on the loop."""
ENDLESS: Final = 2**62
"""The budget between two checks, which never runs out."""


class LengthyError(Exception):
    """The check takes too long for the loop."""


class Work:
    __slots__ = ("left",)

    def __init__(self, left: int = SHORT) -> None:
        self.left = left

    def spend(self, units: int) -> None:
        """Count work. Raises LengthyError."""
        self.left -= units
        if self.left <= 0:
            raise LengthyError


_LOADED: Final[set[str]] = set()

ON_LOOP: Final[ContextVar[Work | None]] = ContextVar("kube_cost", default=None)
"""The work of the checks of this task; None before the first one, and in other threads."""

IS_LENGTHY: Final[ContextVar[bool]] = ContextVar("kube_is_lengthy", default=False)
"""Whether the current request has had a check that was too long for the loop. Its further checks, which have the
same objects, then go straight to a thread. Each request sets this to False first.
"""


def per_slice(cost: float) -> int:
    """The number of items that fit into a slice, if each takes ``cost`` microseconds."""
    return max(1, int(SLICE / cost))


def current_work() -> Work:
    """The work of the current check, for code that counts many small parts."""
    return ON_LOOP.get() or Work(ENDLESS)


def allowance() -> int | None:
    """Returns the work that the check may still do on the loop, or None if it runs elsewhere."""
    found = ON_LOOP.get()
    return None if found is None or found.left > SHORT else found.left


def spend(units: int) -> None:
    """Count work. Raises LengthyError."""
    found = ON_LOOP.get()
    if found is not None:
        found.spend(units)


def load(module: str) -> None:
    """Import a large module, which takes too long for the loop. Raises LengthyError."""
    if module not in _LOADED:
        spend(SHORT)
        import_module(module)
        _LOADED.add(module)


_SORTED_AT_ONCE: Final = per_slice(0.4)


def in_order(items: Sequence[T], key: Callable[[T], Any] | None = None) -> list[T]:
    """Sorts in chunks, because `sorted` holds the GIL and would block the event loop even from a thread."""
    if len(items) <= _SORTED_AT_ONCE:
        return sorted(items, key=key)  # type: ignore[type-var,arg-type]  # the caller knows that they can be compared
    starts = range(0, len(items), _SORTED_AT_ONCE)
    return list(merge(*(sorted(items[at : at + _SORTED_AT_ONCE], key=key) for at in starts), key=key))  # type: ignore[type-var,arg-type]
