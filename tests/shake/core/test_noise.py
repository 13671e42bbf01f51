"""When the report suggests ``--ignore``."""

import pytest

from kube.shake.core.differences import new_difference
from kube.shake.core.noise import NoisyFieldDetector
from kube.shake.core.plan import PlannedFault
from kube.shake.core.records import ObjectRef

FOUND = [
    new_difference("field", ObjectRef("Site", "default", "a"), "status.conditions[Ready].reason"),
    new_difference("missing", ObjectRef("Pod", "", "a")),
]
FLAG = "--ignore 'Site:status.conditions[Ready].reason'"


@pytest.mark.parametrize(
    ("other", "count"),
    [
        (PlannedFault("fail", "b"), 1),
        (PlannedFault("fail", "a"), 0),
        (PlannedFault("kill", "b"), 0),
        (PlannedFault("stale", "b"), 0),
    ],
)
def test_only_unrelated_faults_count(other: PlannedFault, count: int) -> None:
    noise = NoisyFieldDetector()
    for fault in (PlannedFault("kill", "a"), other):
        noise.add(fault, FOUND)
    assert [each.endswith(FLAG) for each in noise.suggest_ignores()] == [True] * count


def test_a_difference_before_the_fault_counts_at_once() -> None:
    noise = NoisyFieldDetector()
    assert [noise.add_pre_fault_differences(FOUND), noise.add_pre_fault_differences(FOUND)] == [True, False]
    assert [each.endswith(FLAG) for each in noise.suggest_ignores()] == [True]
