"""The clocks of ``time`` and ``datetime``."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

import time_machine

from kube.base.clock import VIRTUAL_START_TIME
from kube.simulation.patches.loop import get_loop
from kube.simulation.scope import SCOPE

START_TIME: Final = VIRTUAL_START_TIME
"""The time at the start of every run, in seconds since 1970."""
_SHORTEST_SLEEP: Final = 0.0001
"""Even ``time.sleep(0)`` takes time, so that a thread which polls lets the clock advance."""
_MONOTONIC_CLOCKS: Final = {
    value
    for name, value in vars(time).items()
    if name.startswith(("CLOCK_MONO", "CLOCK_BOOT", "CLOCK_UPTIME"))
}


def read_seconds(_: Any) -> float:
    return get_loop().read_clock()


def read_nanoseconds(_: Any) -> int:
    return round(get_loop().read_clock() * 1e9)


def read_clock_seconds(real: Any, clock: int) -> Any:
    return read_seconds(real) if clock in _MONOTONIC_CLOCKS else real(clock)


def read_clock_nanoseconds(real: Any, clock: int) -> Any:
    return read_nanoseconds(real) if clock in _MONOTONIC_CLOCKS else real(clock)


def sleep(real: Any, seconds: float) -> None:
    if not seconds >= 0:
        real(seconds)  # raises the error
    get_loop().wait_until(bool, max(seconds, _SHORTEST_SLEEP))


def _read_wall_clock() -> int:
    if SCOPE.loop is None:
        return time_machine.escape_hatch.time.time_ns()
    return START_TIME * 10**9 + read_nanoseconds(None)


@contextmanager
def replace_wall_clock() -> Iterator[None]:
    """``datetime.now`` belongs to a built-in type, so it can't be replaced like the other functions."""
    with time_machine.travel(time.time()) as traveller:  # noqa: TID251  # other threads must keep the real time
        vars(traveller)["time_ns"] = _read_wall_clock
        yield
