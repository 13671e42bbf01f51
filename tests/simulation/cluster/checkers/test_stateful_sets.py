"""The pods of a StatefulSet start one after the other, unless it starts them in parallel."""

import pytest

from kube.api.types.apps_v1 import StatefulSet, StatefulSetSpec
from kube.api.types.core_v1 import Pod, PodCondition, PodStatus
from kube.apimachinery.meta.accessor import owner_reference
from kube.apimachinery.meta.v1 import ObjectMeta
from tests.simulation.cluster.checkers.stateful_sets import StatefulSetChecker
from tests.simulation.store.checkers.violation import ViolationError


def _set(policy: str = "OrderedReady") -> StatefulSet:
    return StatefulSet(
        metadata=ObjectMeta(namespace="blue", name="base", uid="s"),
        spec=StatefulSetSpec(pod_management_policy=policy),
    )


def _pod(number: int, *, ready: bool = False) -> Pod:
    conditions = (PodCondition(type="Ready", status=str(ready)),)
    metadata = ObjectMeta(
        namespace="blue", name=f"base-{number}", owner_references=(owner_reference(_set()),)
    )
    return Pod(metadata=metadata, status=PodStatus(phase="Running", conditions=conditions))


def _write(*writes: tuple[object, object]) -> None:
    checker = StatefulSetChecker()
    for revision, (old, new) in enumerate(writes, 1):
        checker.written(revision, old, new)


FIRST = ((None, _pod(0)), (_pod(0), _pod(0, ready=True)))


@pytest.mark.parametrize(
    "writes",
    [
        pytest.param(((None, _set()), *FIRST, (None, _pod(1))), id="in order"),
        pytest.param(
            ((None, _set()), *FIRST, (_pod(0, ready=True), None), (None, _pod(1))), id="the first is deleted"
        ),
        pytest.param(((None, _set("Parallel")), (None, _pod(1)), (None, _pod(0))), id="in parallel"),
    ],
)
def test_pods_may_start_in_order(writes) -> None:
    _write(*writes)


@pytest.mark.parametrize(
    "writes",
    [
        pytest.param((), id="no first pod"),
        pytest.param(((None, _pod(0)),), id="the first is not ready"),
        pytest.param((*FIRST, (_pod(0, ready=True), None), (None, _pod(0))), id="the first was replaced"),
    ],
)
def test_a_pod_does_not_start_too_early(writes) -> None:
    with pytest.raises(ViolationError, match="base-0 was never ready"):
        _write((None, _set()), *writes, (None, _pod(1)))
