"""Which pods end for a critical one. Those that free enough with the least loss are chosen."""

import pytest

from kube.api.types.core_v1 import Container, Pod, PodSpec, ResourceRequirements
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.quantity import Quantity, parse_quantity
from kube.kubelet.node.preemption import NoVictimsError, select_victims

CRITICAL = 2_000_000_000


def pod(name: str, cpu: str = "", memory: str = "", *, guaranteed: bool = False, priority: int = 0) -> Pod:
    requests = {key: Quantity(text) for key, text in (("cpu", cpu), ("memory", memory)) if text}
    resources = ResourceRequirements(requests=requests, limits=requests if guaranteed else {})
    containers = (Container(name="main", image="i", resources=resources),)
    return Pod(
        metadata=ObjectMeta(name=name, uid=name), spec=PodSpec(containers=containers, priority=priority)
    )


PODS = (
    pod("idle"),
    pod("small", "100m", "1Gi"),
    pod("middle", "500m", "1Gi"),
    pod("large", "2", "1Gi"),
    pod("paid", "1", "1Gi", guaranteed=True),
    pod("critical", "4", "4Gi", priority=CRITICAL),
)


@pytest.mark.parametrize(
    ("lacking", "chosen"),
    [
        ({"cpu": "100m"}, ["small"]),
        ({"cpu": "400m"}, ["middle"]),
        ({"cpu": "600m"}, ["large"]),
        ({"cpu": "2600m"}, ["small", "middle", "large"]),
        ({"cpu": "3"}, ["large", "paid"]),
        ({"memory": "2Gi"}, ["small", "middle"]),
        ({"cpu": "1900m", "memory": "1Gi"}, ["large"]),
        ({"pods": "1"}, ["idle"]),
    ],
    ids=str,
)
def test_the_smallest_pods_that_free_enough_are_preempted(lacking, chosen):
    amounts = {name: parse_quantity(Quantity(text)) for name, text in lacking.items()}
    found = select_victims(pod("new", priority=CRITICAL), PODS, amounts)
    assert sorted(each.metadata.name for each in found) == sorted(chosen)


def test_critical_pods_stay_unless_their_priority_is_lower():
    lacking = {"cpu": parse_quantity(Quantity("4"))}
    with pytest.raises(NoVictimsError, match=r"\[\(res: cpu, q: 400\), \]"):
        select_victims(pod("new", priority=CRITICAL), PODS, lacking)
    assert PODS[-1] in select_victims(pod("new", priority=CRITICAL + 1), PODS, lacking)
