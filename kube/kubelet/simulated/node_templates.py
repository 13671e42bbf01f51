"""Configures new simulated nodes to resemble existing ones. Does no I/O.

Semantics: cluster-autoscaler's simulator/node_info_utils.go.
"""

from collections import Counter
from collections.abc import Sequence
from typing import Final

from msgspec.structs import asdict, replace

from kube.api.helpers.nodes import HOSTNAME_LABEL, ZONE_LABEL, is_control_plane_node
from kube.api.types.core_v1 import Node
from kube.apimachinery import names, quantity
from kube.kubelet.config import KubeletConfig
from kube.kubelet.simulated.node_groups import NodeGroup, find_node_group

_TRANSIENT_TAINTS: Final = (
    "node.kubernetes.io/",
    "node.cloudprovider.kubernetes.io/",
    "ToBeDeletedByClusterAutoscaler",
    "DeletionCandidateOfClusterAutoscaler",
    "ignore-taint.cluster-autoscaler.kubernetes.io/",
    "startup-taint.cluster-autoscaler.kubernetes.io/",
    "status-taint.cluster-autoscaler.kubernetes.io/",
    "karpenter.sh/disrupt",
)
"""The prefixes of the taints that describe a node's state rather than its kind."""
_MEMORY_STEP: Final = 256 * 2**20 * quantity.NANO
"""Machines of one type report slightly different amounts of memory."""


def build_config_like(node: Node, name: str, zone: str, usual: KubeletConfig) -> KubeletConfig:
    """Returns the configuration of a new node with the size, labels and taints of ``node``."""
    labels, status = node.metadata.labels, node.status
    # Cloud providers and CSI drivers repeat the node's name and zone in labels of their own.
    renamed = {node.metadata.name: name, labels.get(HOSTNAME_LABEL): name, labels.get(ZONE_LABEL): zone}
    labels = {key: value and (renamed.get(value) or value) for key, value in labels.items()}
    # A support tool may have masked values, which a new Node can't register with.
    labels = {key: value for key, value in labels.items() if not names.check_label_value(value)}
    return replace(
        usual,
        node_name=name,
        capacity=status.capacity,
        reserved={
            resource: quantity.sub(amount, left)
            for resource, amount in status.capacity.items()
            if quantity.compare_quantities(left := status.allocatable.get(resource, amount), amount) < 0
        },
        labels={**labels, **({ZONE_LABEL: zone} if zone else {})},
        taints=tuple(each for each in node.spec.taints if not each.key.startswith(_TRANSIENT_TAINTS)),
        architecture=labels.get("kubernetes.io/arch", usual.architecture),
        operating_system=labels.get("kubernetes.io/os", usual.operating_system),
    )


class _ModelledNodeGroup(NodeGroup, frozen=True, kw_only=True):
    """A group whose new nodes resemble its adopted ones, except where the group's fields say otherwise."""

    samples: tuple[Node, ...]

    def config(self, name: str, zone: str, usual: KubeletConfig) -> KubeletConfig:
        sample = next((each for each in self.samples if _get_zone(each) == zone), self.samples[0])
        like, own = build_config_like(sample, name, zone, usual), NodeGroup.config(self, name, zone, usual)
        reserved = {key: amount for key, amount in like.reserved.items() if key not in own.capacity}
        return replace(
            like,
            capacity={**like.capacity, **own.capacity},
            reserved={**reserved, **own.reserved},
            labels={**like.labels, **own.labels},
            annotations=own.annotations,
            taints=own.taints or like.taints,
        )


def model_groups_on_adopted_nodes(
    groups: Sequence[NodeGroup], nodes: Sequence[Node]
) -> tuple[NodeGroup, ...]:
    """Returns the groups, of which each that adopts some of ``nodes`` now creates nodes of the commonest size
    among those, in their zones. A group that was modelled before stays as it is.
    """
    modelled = []
    for group in groups:
        own = []
        if group.adopt and not isinstance(group, _ModelledNodeGroup):
            own = [
                each
                for each in nodes
                if find_node_group(groups, each.metadata.name, each.metadata.labels) is group
            ]
        own = [each for each in own if not is_control_plane_node(each.metadata.labels)] or own
        if not own:
            modelled.append(group)
            continue
        sizes = Counter(map(_get_size, own))
        commonest = min(sizes, key=lambda size: (-sizes[size], size))
        fields = asdict(group)
        fields["zones"] = group.zones or tuple(sorted({*filter(None, map(_get_zone, own))}))
        samples = tuple(each for each in own if _get_size(each) == commonest)
        modelled.append(_ModelledNodeGroup(**fields, samples=samples))
    return tuple(modelled)


def _get_zone(node: Node) -> str:
    return node.metadata.labels.get(ZONE_LABEL, "")


def _get_size(node: Node) -> tuple[int, int]:
    cpu, memory = (quantity.parse_quantity(node.status.capacity.get(key, "0")) for key in ("cpu", "memory"))
    return cpu, round(memory / _MEMORY_STEP)
