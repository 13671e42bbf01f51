"""The workloads of Kubernetes' scheduler_perf, with its names, and its numbers for 5,000 nodes."""

from collections.abc import Mapping
from typing import Any, Final

from msgspec.structs import replace

from benchmarks.scheduler_perf.devices import WITH_DEVICES
from benchmarks.scheduler_perf.extended_resources import WITH_EXTENDED_RESOURCES
from benchmarks.scheduler_perf.model import Churn, Pods, Workload
from benchmarks.scheduler_perf.node_events import NODE_EVENTS
from benchmarks.scheduler_perf.objects import RESTART_ALL
from benchmarks.scheduler_perf.operations import Steps
from benchmarks.scheduler_perf.pod_events import POD_EVENTS
from benchmarks.scheduler_perf.resource_slices import PUBLISH_RESOURCE_SLICES
from benchmarks.scheduler_perf.volumes import WITH_VOLUMES
from kube.api.types.core_v1 import Node

ONE_ZONE: Final = ("zone1",)
MOONS: Final = ("moon-1", "moon-2", "moon-3")


def _in_two_namespaces(template: str, before: int, measured: int, **more: Any) -> Workload:
    first, second = Pods(template, before, "sched-0"), Pods(template, measured, "sched-1")
    return Workload(before=(first,), measured=second, **more)


def _in_many_namespaces(template: str, before: int, measured: int, **more: Any) -> Workload:
    """The affinity terms of these pods select namespaces by label."""
    first, second = Pods(template, before, "init-ns", 100), Pods(template, measured, "measure-ns-0")
    return Workload(before=(first,), measured=second, **more)


def _with_features(number: int) -> Workload:
    """All nodes declare ``number`` features, and the pods need one of them."""
    names = tuple(sorted([RESTART_ALL, *(f"Feature{i}" for i in range(1, number))]))

    def equip(node: Node, _: int) -> Node:
        return replace(node, status=replace(node.status, declared_features=names))

    pods = Pods("pod-with-pod-level-resources", 5_000)
    return Workload(before=(pods,), measured=pods, equip=equip)


AFFINITY: Final = (
    "pod-with-pod-affinity",
    "pod-with-pod-anti-affinity",
    "pod-with-preferred-pod-affinity",
    "pod-with-preferred-pod-anti-affinity",
)

WORKLOADS: Final[Mapping[str, Workload | Steps]] = {
    "SchedulingBasic": Workload(before=(Pods("pod-default", 1_000),), measured=Pods("pod-default", 10_000)),
    "SchedulingPodAntiAffinity": _in_two_namespaces("pod-with-pod-anti-affinity", 1_000, 2_000, room=0.4),
    "SchedulingPodMatchingAntiAffinity": Workload(
        before=(Pods("pod-with-pod-anti-affinity", 1_000, "sched-0"),),
        measured=Pods("pod-with-pod-anti-affinity-label", 5_000, "sched-1"),
    ),
    "SchedulingPodAffinity": _in_two_namespaces("pod-with-pod-affinity", 5_000, 5_000, zones=ONE_ZONE),
    "SchedulingPreferredPodAffinity": _in_two_namespaces("pod-with-preferred-pod-affinity", 5_000, 5_000),
    "SchedulingPreferredPodAntiAffinity": _in_two_namespaces(
        "pod-with-preferred-pod-anti-affinity", 5_000, 5_000
    ),
    "SchedulingNodeAffinity": Workload(
        before=(Pods("pod-with-node-affinity", 5_000),),
        measured=Pods("pod-with-node-affinity", 10_000),
        zones=ONE_ZONE,
    ),
    "MixedSchedulingBasePod": Workload(
        before=tuple(Pods(template, 2_000, "sched-0") for template in ("pod-default", *AFFINITY)),
        measured=Pods("pod-default", 5_000),
        zones=ONE_ZONE,
    ),
    "SchedulingRequiredPodAntiAffinityWithNSSelector": _in_many_namespaces(
        "pod-anti-affinity-ns-selector", 4_000, 1_000, room=0.2
    ),
    "SchedulingPreferredAntiAffinityWithNSSelector": _in_many_namespaces(
        "pod-preferred-anti-affinity-ns-selector", 4_000, 2_000
    ),
    "SchedulingRequiredPodAffinityWithNSSelector": _in_many_namespaces(
        "pod-affinity-ns-selector", 5_000, 2_000, zones=ONE_ZONE
    ),
    "SchedulingPreferredAffinityWithNSSelector": _in_many_namespaces(
        "pod-preferred-affinity-ns-selector", 5_000, 5_000
    ),
    "SchedulingGatedPodsWithPodAffinityImpactForThroughput": Workload(
        before=(Pods("gated-pod-with-pod-affinity", 10_000, stay_pending=True),),
        measured=Pods("pod-with-label", 20_000),
        named_node=True,
    ),
    "TopologySpreading": Workload(
        before=(Pods("pod-default", 5_000),),
        measured=Pods("pod-with-topology-spreading", 5_000),
        zones=MOONS,
    ),
    "PreferredTopologySpreading": Workload(
        before=(Pods("pod-default", 5_000),),
        measured=Pods("pod-with-preferred-topology-spreading", 5_000),
        zones=MOONS,
    ),
    "DefaultTopologySpreading": Workload(
        before=(Pods("pod-default", 5_000),),
        measured=Pods("pod-with-label", 10_000),
        zones=MOONS,
        has_service=True,
    ),
    "SchedulingWithNodeInclusionPolicy": Workload(
        measured=Pods("pod-with-node-inclusion-policy", 4_000), tainted=5
    ),
    "SchedulingSecrets": Workload(
        before=(Pods("pod-with-secret-volume", 1_000),), measured=Pods("pod-with-secret-volume", 10_000)
    ),
    "SchedulingDaemonset": Workload(measured=Pods("daemonset-pod", 10_000), named_node=True),
    "PreemptionBasic": Workload(
        before=(Pods("pod-low-priority", 20_000),), measured=Pods("pod-high-priority", 5_000), room=1
    ),
    "PreemptionAsync": Workload(
        before=(Pods("pod-low-priority", 20_000),),
        churn=Churn(("pod-high-priority",), 0.2),
        measured=Pods("pod-default", 5_000),
        room=3,
    ),
    "Unschedulable": Workload(
        before=(Pods("pod-default", 100),),
        churn=Churn(("pod-high-priority-large-cpu",), 0.2),
        measured=Pods("pod-default", 10_000),
    ),
    "SchedulingWithMixedChurn": Workload(
        churn=Churn(
            ("churn/node-default", "pod-high-priority-large-cpu", "churn/service-default"),
            1.0,
            recreates=True,
        ),
        measured=Pods("pod-default", 10_000),
    ),
    "SchedulingWhileGated": Workload(
        before=(
            Pods("gated-pod", 10_000, stay_pending=True),
            Pods("light-pod", 20_000, deleted_per_second=50),
        ),
        measured=Pods("light-pod", 20_000),
        named_node=True,
    ),
    "SchedulingDeletedPodsWithFinalizers": Workload(
        before=(Pods("pod-with-finalizer", 5_000, deleted_per_second=100),), measured=Pods("light-pod", 5_000)
    ),
    **{f"NodeDeclaredFeaturesEnabled/{number}": _with_features(number) for number in (20, 40, 100)},
    **WITH_VOLUMES,
    **WITH_DEVICES,
    **WITH_EXTENDED_RESOURCES,
    "PublishResourceSlices": PUBLISH_RESOURCE_SLICES,
    **POD_EVENTS,
    **NODE_EVENTS,
}
