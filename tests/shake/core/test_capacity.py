"""The number of jobs follows what the trials use."""

import pytest

from kube.shake.core.capacity import CapacityEstimator, ResourceUsage

MIB = 1 << 20


@pytest.mark.parametrize(
    ("cpu_seconds", "idle_seconds", "memory", "jobs"),
    [(2, 18, 100, 20), (2, 0, 100, 2), (0, 600, 10, 64), (2, 18, 1000, 5), (2, 18, 9000, 1)],
    ids=["mostly idle", "always busy", "the upper limit", "large", "larger than the memory"],
)
def test_jobs_fill_the_cores_within_the_memory(
    cpu_seconds: float, idle_seconds: float, memory: int, jobs: int
) -> None:
    capacity = CapacityEstimator(cores=2, available_bytes=8000 * MIB)
    capacity.record(ResourceUsage(cpu_seconds, memory * MIB), idle_seconds)
    assert capacity.jobs == jobs


def test_a_first_run_that_compiles_the_operator_is_forgotten() -> None:
    capacity = CapacityEstimator(cores=2, available_bytes=8000 * MIB)
    for cpu_seconds in (300, *[1] * 30):
        capacity.record(ResourceUsage(cpu_seconds, MIB), idle_seconds=9)
    assert capacity.jobs == 20
