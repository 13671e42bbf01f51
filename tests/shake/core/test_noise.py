"""When the report suggests ``--ignore``."""

import pytest

from kube.shake.core.judge import Difference
from kube.shake.core.noise import NoisyFieldDetector
from kube.shake.core.plan import Fault

FOUND = [
    Difference("Site default/a differs in status.conditions[Ready].reason"),
    Difference("Pod a is missing"),
]
FLAG = "--ignore 'Site:status.conditions[Ready].reason'"


@pytest.mark.parametrize(
    ("other", "count"),
    [(Fault("fail", "b"), 1), (Fault("fail", "a"), 0), (Fault("kill", "b"), 0), (Fault("stale", "b"), 0)],
)
def test_only_unrelated_faults_count(other: Fault, count: int) -> None:
    noise = NoisyFieldDetector()
    for fault in (Fault("kill", "a"), other):
        noise.add(fault, FOUND)
    assert [each.endswith(FLAG) for each in noise.suggest_ignores()] == [True] * count


def test_a_difference_before_the_fault_counts_at_once() -> None:
    noise = NoisyFieldDetector()
    assert [noise.add_pre_fault_differences(FOUND), noise.add_pre_fault_differences(FOUND)] == [True, False]
    assert [each.endswith(FLAG) for each in noise.suggest_ignores()] == [True]
