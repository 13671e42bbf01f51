"""Passes what happens in a cluster to the test that is running. Only the pytest plugin adds listeners."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Final

ERROR_LISTENERS: Final[list[Callable[[BaseException], None]]] = []
"""The last one gets the errors that a cluster isolates, so that they can't reach the test by themselves."""
FAULT_LISTENERS: Final[list[Callable[[Any], None]]] = []
"""The last one gets each new fault."""
POD_LISTENERS: Final[list[Callable[[Any], None]]] = []
"""Each gets every version of a pod that reaches a node."""


def report_error(error: BaseException) -> None:
    for listener in ERROR_LISTENERS[-1:]:
        listener(error)


@contextmanager
def listening[T](listeners: list[Callable[[T], None]], listener: Callable[[T], None]) -> Iterator[None]:
    listeners.append(listener)
    try:
        yield
    finally:
        listeners.remove(listener)
