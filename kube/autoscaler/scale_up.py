"""Decides which node group to grow and by how much, following cluster-autoscaler's estimator and expander packages."""

import random
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Final

from msgspec import Struct

from kube.api.helpers.resource_names import CPU, MEMORY
from kube.api.types.core_v1 import Node, Pod
from kube.apimachinery.meta.accessor import find_condition
from kube.apimachinery.quantity import parse_quantity
from kube.apimachinery.time import duration_nanoseconds, to_seconds
from kube.autoscaler.provider import build_template_node
from kube.autoscaler.snapshot import PlacementSnapshot, is_expendable_pod
from kube.kubelet.config import KubeletConfig
from kube.kubelet.simulated.node_groups import NodeGroup
from kube.scheduler.cache.pod_facts import to_scheduler_units

MAX_NODES_PER_SCALE_UP: Final = 1000
_DELAY_ANNOTATION: Final = "cluster-autoscaler.kubernetes.io/pod-scale-up-delay"
_BYTES_PER_MILLICORE: Final = 8_000_000
"""The number of bytes of memory that cost as much as one millicore of CPU, according to cluster-autoscaler's
GCE prices.
"""


class ScaleUpOption(Struct, frozen=True):
    """A way to make room for ``pods`` by adding nodes to ``group``.

    - ``zones``: the zone of each new node.
    - ``requested``: the CPU and memory requested on the new nodes.
    - ``capacity``: their total CPU and memory.
    """

    group: NodeGroup
    zones: Sequence[str]
    pods: Sequence[Pod]
    requested: Mapping[str, int]
    capacity: Mapping[str, int]


def is_unschedulable(pod: Pod) -> bool:
    """Whether the scheduler has found no node for the pod, and a new node may be added for it."""
    if pod.spec.node_name or pod.status.nominated_node_name or pod.metadata.deletion_timestamp:
        return False
    condition = find_condition(pod.status.conditions, "PodScheduled")
    return condition is not None and condition.reason == "Unschedulable" and not is_expendable_pod(pod)


def pod_age(pod: Pod, now: float) -> float:
    created = pod.metadata.creation_timestamp
    return now - to_seconds(created) if created else 0.0


def is_scale_up_delayed(pod: Pod, now: float) -> bool:
    with suppress(KeyError, ValueError):
        return pod_age(pod, now) <= duration_nanoseconds(pod.metadata.annotations[_DELAY_ANNOTATION]) / 1e9
    return False


def get_resource_amount(amounts: Mapping[str, str], resource: str) -> int:
    return to_scheduler_units(resource, parse_quantity(amounts.get(resource, "0")))


async def filter_out_schedulable(snapshot: PlacementSnapshot, pods: Iterable[Pod]) -> list[Pod]:
    """Places pods on existing or starting nodes in the snapshot, and returns the pods that did not fit."""

    def sort_key(pod: Pod) -> tuple[int, int]:
        return -(pod.spec.priority or 0), -_combined_cpu_and_memory_cost(snapshot.pod_requests(pod))

    return [pod for pod in sorted(pods, key=sort_key) if not await snapshot.schedule(pod)]


async def estimate_scale_up(
    snapshot: PlacementSnapshot, group: NodeGroup, zones: Counter[str], pods: Iterable[Pod]
) -> ScaleUpOption:
    """Bin-packs the pods onto new nodes of the group, largest pod first. ``zones`` holds the group's current
    node count per zone.
    """
    assert group.max is not None
    limit = min(group.max - zones.total(), MAX_NODES_PER_SCALE_UP)
    sample = _build_template_node(group, 0, "").status
    zones, added, helped = zones.copy(), dict[str, str](), list[Pod]()
    hopeless: set[object] = set()
    sizes = {resource: get_resource_amount(sample.allocatable, resource) or 1 for resource in (CPU, MEMORY)}

    def requested_node_fraction(pod: Pod) -> float:
        return sum(snapshot.pod_requests(pod).get(resource, 0) / size for resource, size in sizes.items())

    async def schedule_on_new_node(pod: Pod) -> bool:
        if len(added) >= limit:
            return False
        for zone in group.zones_by_fewest_nodes(zones):
            mark, node = snapshot.savepoint(), _build_template_node(group, len(added), zone)
            snapshot.add_node(node)
            if await snapshot.schedule(pod, (node.metadata.name,)):
                added[node.metadata.name] = zone
                zones[zone] += 1
                return True
            snapshot.revert_to_savepoint(mark)
        return False

    with snapshot.temporary_changes():
        for pod in sorted(pods, key=requested_node_fraction, reverse=True):
            if (signature := snapshot.pod_signature(pod)) in hopeless:
                continue
            if await snapshot.schedule(pod, added) or await schedule_on_new_node(pod):
                helped.append(pod)
            else:
                hopeless.add(signature)
    return ScaleUpOption(
        group,
        tuple(added.values()),
        helped,
        {resource: sum(snapshot.pod_requests(pod).get(resource, 0) for pod in helped) for resource in sizes},
        {resource: len(added) * get_resource_amount(sample.capacity, resource) for resource in sizes},
    )


def _build_template_node(group: NodeGroup, number: int, zone: str) -> Node:
    name = f"template-node-{number}"
    return build_template_node(group.config(name, zone, KubeletConfig(node_name=name)))


def _combined_cpu_and_memory_cost(requests: Mapping[str, int]) -> int:
    """Combines CPU and memory requests into one cost, expressed in bytes of memory."""
    return requests.get(CPU, 0) * _BYTES_PER_MILLICORE + requests.get(MEMORY, 0)


def _unused_capacity_fraction(option: ScaleUpOption) -> float:
    return sum(1 - option.requested[name] / total for name, total in option.capacity.items() if total)


_SCORER_BY_EXPANDER: Final[Mapping[str, Callable[[ScaleUpOption], float]]] = frozendict(
    {
        "random": lambda _: 0,
        "most-pods": lambda option: -len(option.pods),
        "least-waste": _unused_capacity_fraction,
        "least-nodes": lambda option: len(option.zones),
        "price": lambda option: (
            len(option.zones)
            * (option.group.price or 0)
            / (_combined_cpu_and_memory_cost(option.requested) or 1)
        ),
        "priority": lambda option: -option.group.priority,
    }
)
"""Maps each expander's name to a function that scores a scale-up option. The lowest score wins."""


def choose_best_option(
    options: Sequence[ScaleUpOption], expanders: Iterable[str], rng: random.Random
) -> ScaleUpOption:
    for score in map(_SCORER_BY_EXPANDER.__getitem__, expanders):
        best = min(map(score, options))
        options = [option for option in options if score(option) == best]
    return rng.choice(options)
