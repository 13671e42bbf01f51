"""The worker process of the project's own benchmarks."""

from benchmarks.harness import measure
from kube.bench.worker import run_worker

if __name__ == "__main__":
    run_worker(measure)
