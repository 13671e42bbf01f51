"""The workloads of ``kube bench scheduler_perf`` run, and check their own results."""

import asyncio

import pytest
from msgspec.structs import replace

from benchmarks.scheduler_perf.devices import WITH_DEVICES
from benchmarks.scheduler_perf.model import Pods, Size, Workload
from benchmarks.scheduler_perf.objects import CHURNED, PODS, node
from benchmarks.scheduler_perf.operations import WaitingPods
from benchmarks.scheduler_perf.phases import made, measure, nodes_of
from benchmarks.scheduler_perf.placement import faults, faults_of_devices
from benchmarks.scheduler_perf.workloads import WORKLOADS
from kube.api.types.core_v1 import Pod
from kube.api.types.resource_v1 import ResourceClaim


@pytest.mark.long
@pytest.mark.parametrize(
    "name",
    [
        "SchedulingWithMixedChurn",
        "SchedulingRequiredPodAffinityWithNSSelector",
        "PreemptionBasic",
        "SchedulingWithNodeInclusionPolicy",
        "SchedulingMigratedInTreePVs",
        "SchedulingWithResourceClaim",
        "SteadyStateClusterResourceClaimTemplate/full",
        "SchedulingWithExtendedResource",
        "ExtendedResourceScoring",
        "NodeDeclaredFeaturesEnabled/20",
        "PublishResourceSlices",
        "EventHandlingPodAdd",
        "EventHandlingNodeUpdate",
    ],
)
async def test_every_measured_pod_is_bound(name: str) -> None:
    result = await measure(WORKLOADS[name], Size(nodes=5, pods=5, replicas=1))
    assert result.rate > 0
    assert result.used > 0


async def test_a_workload_does_not_wait_after_the_end_of_its_watch() -> None:
    pods = WaitingPods()
    pods.closed(None)
    with pytest.raises(ConnectionError):
        await asyncio.wait_for(pods.until_empty({"default/a"}), 60)


def test_every_template_exists() -> None:
    for workload in (each for each in WORKLOADS.values() if isinstance(each, Workload)):
        assert {pods.template for pods in (*workload.before, workload.measured)} <= PODS.keys()
        assert set(workload.churn.templates if workload.churn else ()) <= PODS.keys() | CHURNED.keys()


def placed(template: str, nodes: list[str]) -> list[Pod]:
    pods = made(Pods(template, len(nodes)), "measured", len(nodes))
    return [
        replace(pod, spec=replace(pod.spec, node_name=name)) for pod, name in zip(pods, nodes, strict=True)
    ]


def test_a_node_has_room_for_forty_pods_of_the_basic_workload() -> None:
    assert not list(faults([node("a")], placed("pod-default", ["a"] * 40)))
    assert list(faults([node("a")], placed("pod-default", ["a"] * 41))) == [
        "a has pods for 4.1 cpu, and room for 4"
    ]


def test_zones_may_differ_by_the_skew_that_the_pods_allow() -> None:
    nodes = list(nodes_of(WORKLOADS["TopologySpreading"], 3))
    even, uneven = ["node-0"] * 5, ["node-0"] * 6
    assert not list(faults(nodes, placed("pod-with-topology-spreading", even)))
    assert list(faults(nodes, placed("pod-with-topology-spreading", uneven))) == [
        "a skew above 5 in topology.kubernetes.io/zone: [('moon-1', 6)]"
    ]


def test_no_two_claims_have_one_device() -> None:
    surroundings = WITH_DEVICES["Partitionable"].surroundings
    assert surroundings is not None
    claims = [each for each in surroundings(1) if isinstance(each, ResourceClaim)]
    assert not list(faults_of_devices(claims))
    assert list(faults_of_devices([*claims, claims[0]])) == [
        "2 claims have the device test-driver.cdi.k8s.io/pool-0/counter1-counter2"
    ]
