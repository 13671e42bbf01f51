"""Loads the project's own benchmarks, and provides what they share. `kube.bench.harness` describes their structure."""

import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from importlib import import_module
from types import ModuleType

from kube.bench import harness
from kube.bench.errors import BenchmarkError
from kube.bench.harness import Parser, amount, count, parse
from kube.bench.reporting.report import Report
from kube.bench.reporting.results import Row, RunResult

__all__ = ["BenchmarkError", "Parser", "Report", "amount", "count", "load", "measure", "parse", "timed"]

UNAVAILABLE = () if sys.platform == "linux" else ("proxy/rules",)


@contextmanager
def timed(row: Row) -> Iterator[None]:
    """Add the block's duration in seconds to the row."""
    start = time.perf_counter()
    yield
    row.samples.append(time.perf_counter() - start)


def load(name: str) -> ModuleType:
    """Imports a benchmark. Raises BenchmarkError if it cannot run on this machine."""
    if name in UNAVAILABLE:
        raise BenchmarkError(f"{name} needs Linux, because it uses namespaces and nftables")
    try:
        return import_module(f"benchmarks.{name.replace('/', '.')}")
    except ImportError as error:
        package = (error.name or "").partition(".")[0]
        if package == "kube":
            raise BenchmarkError(f"{name} does not run on the kube-actors of {sys.prefix}: {error}") from None
        if package == "uvloop":
            raise BenchmarkError(
                f"{name} needs uvloop, which runs on Linux and macOS: pip install uvloop"
            ) from None
        raise


def measure(name: str, arguments: list[str]) -> RunResult:
    """Raises BenchmarkError."""
    return harness.measure(name, load(name), arguments)
