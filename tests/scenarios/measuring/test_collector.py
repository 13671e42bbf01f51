"""What the collector makes of the changes that a watch reports."""

from typing import Any

import pytest
from msgspec.structs import replace

from kube.api.types.core_v1 import (
    Container,
    ContainerStatus,
    Node,
    NodeCondition,
    NodeStatus,
    Pod,
    PodCondition,
    PodSpec,
    PodStatus,
    ResourceRequirements,
)
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.quantity import Quantity
from kube.apimachinery.time import Time
from kube.scenarios.measuring.collector import WORKLOAD_LABEL, PodStage, StatsCollector
from kube.scenarios.measuring.periods import PERIODS

CPU = {"cpu": Quantity("2")}
CONTAINER = Container(name="main", image="main", resources=ResourceRequirements(requests=CPU))


def pod(node: str = "", phase: str = "Pending", *conditions: tuple[str, str, str], restarts: int = 0) -> Pod:
    statuses = (ContainerStatus(name="main", restart_count=restarts),)
    return Pod(
        metadata=ObjectMeta(name="a", uid="a", labels={WORKLOAD_LABEL: "web"}),
        spec=PodSpec(containers=(CONTAINER,), node_name=node),
        status=PodStatus(
            phase=phase,
            container_statuses=statuses,
            conditions=tuple([PodCondition(type=t, status=s, reason=r) for t, s, r in conditions]),
        ),
    )


def node(ready: str = "True") -> Node:
    status = NodeStatus(
        allocatable={"cpu": Quantity("8")}, conditions=(NodeCondition(type="Ready", status=ready),)
    )
    return Node(metadata=ObjectMeta(name="node-0"), status=status)


NO_ROOM = ("PodScheduled", "False", "Unschedulable")
READY = ("Ready", "True", "")
LOST = ("DisruptionTarget", "True", "DeletionByTaintManager")


def play(*steps: tuple[float, Any]) -> StatsCollector:
    """Each step is a time and the next version of the pod or the node. None is a deletion of the pod."""
    collector, known = StatsCollector(PERIODS), {}
    for now, new in steps:
        kind = Node if isinstance(new, Node) else Pod
        (collector.on_node_change if kind is Node else collector.on_pod_change)(now, known.get(kind), new)
        known[kind] = new
    return collector


def test_a_pod_waits_runs_and_ends() -> None:
    seen = play(
        (0, node()),
        (1, pod()),
        (2, pod("", "Pending", NO_ROOM)),
        (5, pod("node-0")),
        (6, pod("node-0", "Running", READY)),
        (7, pod("node-0", "Running", restarts=2)),
        (9, pod("node-0", "Succeeded", restarts=2)),
        (10, None),
    )
    web = seen.workloads["web"]
    assert (web.created, web.succeeded, web.failed, web.restarts, web.waits.longest) == (1, 1, 0, 2, 4)
    assert (seen.turned_away.total, seen.bound.total, seen.waiting) == (1, 1, {})
    times = {each: sum(level.period_means(12)) for each, level in seen.stages.items()}
    assert times == pytest.approx(
        {PodStage.WAITING: 4, PodStage.STARTING: 1, PodStage.READY: 1, PodStage.UNREADY: 2, PodStage.ENDED: 1}
    )
    assert seen.nodes["node-0"].fullness.period_means(12) == pytest.approx([0] * 5 + [0.25] * 4 + [0] * 3)


def test_a_pod_that_is_not_ready_twice_counts_once_with_both_times() -> None:
    ready, unready = pod("node-0", "Running", READY), pod("node-0", "Running")
    blink = (1, unready), (1.5, ready)
    assert play((0, node()), *blink).workloads["web"].unready == 0
    seen = play((0, node()), *blink, (10, unready), (13, ready), (20, unready), (25, None))
    web = seen.workloads["web"]
    assert (web.unready, web.unready_seconds, web.longest_unready, seen.unready) == (1, 8, 5, {})


def test_a_starting_pod_counts_as_not_ready_only_while_its_node_is_lost() -> None:
    steps = (0, pod("node-0")), (4, node("Unknown")), (10, node()), (12, pod("node-0", "Running", READY))
    web = play((0, node()), *steps).workloads["web"]
    assert (web.unready, web.unready_seconds) == (1, 6)


def test_a_pod_that_is_stopped_has_not_failed() -> None:
    ended = pod("node-0", "Failed")
    deleted = replace(
        ended, metadata=replace(ended.metadata, deletion_timestamp=Time("2026-01-01T00:00:00Z"))
    )
    for last, failed in ((ended, 1), (deleted, 0)):
        assert play((0, node()), (0, pod("node-0")), (1, last)).workloads["web"].failed == failed


def test_a_pod_that_is_deleted_while_it_waits_has_waited() -> None:
    seen = play((1, pod()), (4, None))
    assert (seen.workloads["web"].waits.longest, seen.bound.total, seen.waiting) == (3, 0, {})


def test_the_pods_and_the_room_of_a_lost_node_do_not_count() -> None:
    running = pod("node-0", "Running", READY)
    lost = pod("node-0", "Running", READY, LOST)
    seen = play((0, node()), (0, running), (4, node("Unknown")), (6, lost), (8, node()))
    for levels, value in ((seen.requested, 2), (seen.allocatable, 8)):
        assert levels["cpu"].period_means(10) == pytest.approx([value] * 4 + [0] * 4 + [value] * 2)
    assert seen.nodes["node-0"].readiness.period_means(10) == pytest.approx([1] * 4 + [0] * 4 + [1] * 2)
    assert seen.workloads["web"].disruptions == {"DeletionByTaintManager": 1}
