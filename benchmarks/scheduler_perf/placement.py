"""Checks pod placement: a scheduler must not overcommit a node or violate a spread constraint."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence

from kube.api.helpers.resource_names import PODS
from kube.api.helpers.resources import add_amounts, pod_requests, to_amounts
from kube.api.types.core_v1 import Node, Pod, TopologySpreadConstraint
from kube.api.types.resource_v1 import ResourceClaim


def faults(nodes: Sequence[Node], pods: Sequence[Pod]) -> Iterator[str]:
    """Yields a message for each overcommitted node, and for zones or nodes that differ by more than ``maxSkew``."""
    used: defaultdict[str, dict[str, int]] = defaultdict(dict)
    constraints: list[tuple[str, TopologySpreadConstraint]] = []
    for pod in pods:
        add_amounts(used[pod.spec.node_name], {**pod_requests(pod), **to_amounts({PODS: "1"})})
        for constraint in pod.spec.topology_spread_constraints:
            wanted = pod.metadata.namespace, constraint
            if constraint.when_unsatisfiable == "DoNotSchedule" and wanted not in constraints:
                constraints.append(wanted)
    for node in nodes:
        room = to_amounts(node.status.allocatable)
        for name, amount in used[node.metadata.name].items():
            if amount > room.get(name, amount):  # a node doesn't list resources that are devices
                yield f"{node.metadata.name} has pods for {amount / 1e9:g} {name}, and room for {room[name] / 1e9:g}"
    for namespace, constraint in constraints:
        found = _spread(constraint, nodes, (pod for pod in pods if pod.metadata.namespace == namespace))
        if found and max(found.values()) - min(found.values()) > constraint.max_skew:
            yield f"a skew above {constraint.max_skew} in {constraint.topology_key}: {found.most_common(1)}"


def faults_of_devices(claims: Iterable[ResourceClaim]) -> Iterator[str]:
    """Yields a message for each device that is allocated to several ResourceClaims but can't be shared."""
    found = Counter(
        f"{device.driver}/{device.pool}/{device.device}"
        for claim in claims
        if claim.status.allocation is not None
        for device in claim.status.allocation.devices.results
        if device.share_id is None
    )
    for device, holders in found.items():
        if holders > 1:
            yield f"{holders} claims have the device {device}"


def _spread(constraint: TopologySpreadConstraint, nodes: Iterable[Node], pods: Iterable[Pod]) -> Counter[str]:
    """Counts the pods that match the constraint's labels in each domain."""
    avoids_taints = constraint.node_taints_policy == "Honor"
    domain_of = {
        node.metadata.name: node.metadata.labels[constraint.topology_key]
        for node in nodes
        if constraint.topology_key in node.metadata.labels and not (avoids_taints and node.spec.taints)
    }
    found = Counter(dict.fromkeys(domain_of.values(), 0))
    wanted = {} if constraint.label_selector is None else constraint.label_selector.match_labels
    for pod in pods:
        if wanted.items() <= pod.metadata.labels.items() and pod.spec.node_name in domain_of:
            found[domain_of[pod.spec.node_name]] += 1
    return found
