"""The two setups for measuring embedded clusters: Python's defaults, and the settings of `kube up`."""

import asyncio
import gc
import sys
from collections.abc import Callable, Coroutine, Iterator, Mapping
from contextlib import contextmanager
from typing import Any, Final

from kube.cli.heap import GC_THRESHOLDS

PLAIN_LOOPS: Final[dict[str, Callable[[Coroutine[Any, Any, Any]], Any]]] = {"asyncio": asyncio.run}
if sys.platform != "win32":
    import uvloop

    PLAIN_LOOPS["uvloop"] = uvloop.run
run_on_fastest_loop: Final = PLAIN_LOOPS.get("uvloop", asyncio.run)


@contextmanager
def collector_of_kube_up() -> Iterator[None]:
    """Collect garbage less often, as `kube up` and `kube simulate` do."""
    thresholds = gc.get_threshold()
    gc.collect()
    gc.freeze()
    gc.set_threshold(*GC_THRESHOLDS)
    try:
        yield
    finally:
        gc.set_threshold(*thresholds)
        gc.unfreeze()


def run_as_kube_up[T](main: Coroutine[Any, Any, T]) -> T:
    """Run on uvloop, except on Windows, and with less frequent garbage collection."""
    with collector_of_kube_up():
        return run_on_fastest_loop(main)


LOOPS: Final[Mapping[str, Callable[[Coroutine[Any, Any, Any]], Any]]] = {
    "asyncio": asyncio.run,
    "as kube up": run_as_kube_up,
}
