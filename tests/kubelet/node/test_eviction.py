"""Which pod goes when a resource of the node runs out."""

import pytest

from kube.api.types.core_v1 import Container, Pod, PodSpec, ResourceRequirements
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.quantity import Quantity
from kube.kubelet.node.eviction import (
    SignalObservation,
    check_node_pressure,
    eviction_message,
    find_starved_resources,
    rank_for_eviction,
)

MIB = 2**20


def pod(name: str, request: str = "0", priority: int = 0) -> Pod:
    resources = ResourceRequirements(requests={"memory": Quantity(request)})
    return Pod(
        metadata=ObjectMeta(name=name, uid=name),
        spec=PodSpec(priority=priority, containers=(Container(name="main", resources=resources),)),
    )


def test_thresholds_are_amounts_or_shares() -> None:
    observed = {
        "memory.available": SignalObservation(99 * MIB, 1000 * MIB),
        "nodefs.available": SignalObservation(100 * MIB, 1000 * MIB),
        "imagefs.available": SignalObservation(149 * MIB, 1000 * MIB),
        "imagefs.inodesFree": SignalObservation(49, 1000),
    }
    found = find_starved_resources(observed, {})
    assert [(each.resource, each.condition) for each in found] == [
        ("memory", "MemoryPressure"),
        ("ephemeral-storage", "DiskPressure"),
        ("inodes", "DiskPressure"),
    ]


@pytest.mark.parametrize(
    ("signal", "capacity", "overrides", "threshold"),
    [
        ("nodefs.available", 250_000, {}, 1024),
        ("imagefs.available", 250_000, {}, 1024),
        ("nodefs.available", 500, {}, 50),
        ("imagefs.available", 500, {}, 75),
        ("nodefs.available", 250_000, {"nodefs.available": "10%"}, 25_000),
        ("imagefs.available", 250_000, {"nodefs.available": "10%"}, 1024),
        ("imagefs.available", 250_000, {"imagefs.available": "2Gi"}, 2048),
    ],
)
def test_only_default_disk_thresholds_are_capped_at_one_gibibyte(signal, capacity, overrides, threshold):
    def starved(available):
        return find_starved_resources({signal: SignalObservation(available, capacity * MIB)}, overrides)

    assert starved(threshold * MIB) == []
    assert [each.threshold for each in starved(threshold * MIB - 1)] == [threshold * MIB]


def test_under_pressure_a_node_refuses_new_pods() -> None:
    refusal = check_node_pressure(pod("a", "1Mi"), ["MemoryPressure", "DiskPressure"])
    assert refusal is not None
    assert refusal.message == "The node had condition: [DiskPressure MemoryPressure]. "
    assert check_node_pressure(pod("a", "1Mi"), ["MemoryPressure"]) is None
    assert check_node_pressure(Pod(), ["MemoryPressure"]) is not None
    assert check_node_pressure(pod("a", priority=2_000_000_000), ["DiskPressure"]) is None


def test_pods_above_their_request_are_evicted_first_then_those_of_low_priority() -> None:
    pods = [
        pod("modest", "200Mi"),
        pod("important", "10Mi", 100),
        pod("small", "10Mi"),
        pod("greedy", "10Mi"),
    ]
    usage = {"modest": 150 * MIB, "important": 500 * MIB, "small": 20 * MIB, "greedy": 90 * MIB}
    names = [each.metadata.name for each in rank_for_eviction(pods, usage, "memory")]
    assert names == ["greedy", "small", "important", "modest"]


def test_the_message_names_the_containers_that_use_too_much() -> None:
    (found,) = find_starved_resources({"memory.available": SignalObservation(50 * MIB, 1000 * MIB)}, {})
    assert eviction_message(found, pod("a", "10Mi"), {"main": 90 * MIB}) == (
        "The node was low on resource: memory. Threshold quantity: 100Mi, available: 50Mi. "
        "Container main was using 90Mi, request is 10Mi, has larger consumption of memory. "
    )
