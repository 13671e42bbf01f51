"""The engine of ``kube bench run``. The project's own benchmarks, in ``benchmarks/``, build on it."""

from kube.bench.api import BenchmarkResult, BenchmarkRow, run_benchmark
from kube.bench.errors import BenchmarkError

__all__ = ["BenchmarkError", "BenchmarkResult", "BenchmarkRow", "run_benchmark"]
