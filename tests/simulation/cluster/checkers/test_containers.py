"""A pod may not disappear while a machine still runs its containers."""

import pytest

from kube.api.types.core_v1 import Pod, PodSpec
from kube.apimachinery.meta.v1 import ObjectMeta
from tests.simulation.cluster.checkers.containers import ContainerChecker
from tests.simulation.store.checkers.violation import ViolationError


def _pod(node: str, grace: int | None = None) -> Pod:
    return Pod(
        metadata=ObjectMeta(namespace="blue", name="base-0"),
        spec=PodSpec(node_name=node, termination_grace_period_seconds=grace),
    )


def test_a_running_pod_is_not_gone() -> None:
    with pytest.raises(ViolationError, match="blue/base-0 is gone at revision 7 and still runs on node-1"):
        ContainerChecker(lambda _: True).written(7, _pod("node-1"), None)


@pytest.mark.parametrize(
    ("pod", "is_running"),
    [
        pytest.param(_pod("node-1"), False, id="stopped"),
        pytest.param(_pod("node-1", grace=0), True, id="without a grace period"),
        pytest.param(_pod(""), True, id="never bound"),
    ],
)
def test_pods_that_are_not_running_may_be_removed(pod: Pod, is_running: bool) -> None:
    ContainerChecker(lambda _: is_running).written(7, pod, None)
