"""The two ways in which embedded clusters are measured: as in a program that sets nothing, and as in `kube up`."""

import asyncio
import gc
from collections.abc import Callable, Coroutine, Iterator, Mapping
from contextlib import contextmanager
from typing import Any, Final, TypeVar

import uvloop

T = TypeVar("T")
GC_THRESHOLDS: Final = (20_000, 125, 100)
"""Those of `kube up`. They are repeated here because older checkouts keep them in another module."""


@contextmanager
def collector_of_kube_up() -> Iterator[None]:
    """Fewer collections of garbage, as `kube up` and `kube simulate` set them."""
    thresholds = gc.get_threshold()
    gc.collect()
    gc.freeze()
    gc.set_threshold(*GC_THRESHOLDS)
    try:
        yield
    finally:
        gc.set_threshold(*thresholds)
        gc.unfreeze()


def run_as_kube_up(main: Coroutine[Any, Any, T]) -> T:
    """Run on uvloop, with fewer collections of garbage."""
    with collector_of_kube_up():
        return uvloop.run(main)


LOOPS: Final[Mapping[str, Callable[[Coroutine[Any, Any, Any]], Any]]] = {
    "asyncio": asyncio.run,
    "as kube up": run_as_kube_up,
}
PLAIN_LOOPS: Final = {"asyncio": asyncio.run, "uvloop": uvloop.run}
