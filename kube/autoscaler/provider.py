"""The cloud provider interface of the autoscaler."""

from collections.abc import Sequence
from typing import Protocol

from msgspec import Struct

from kube.api.types.core_v1 import Node
from kube.kubelet.config import KubeletConfig
from kube.kubelet.node.status import build_initial_node
from kube.kubelet.simulated.node_groups import NodeGroup


class UpcomingNode(Struct, frozen=True):
    """A machine whose Node is not Ready yet. ``since`` is the monotonic time at which it was requested."""

    node: Node
    since: float


class CloudProvider(Protocol):
    upcoming: dict[str, UpcomingNode]
    """The starting machines, by node name. The autoscaler removes an entry when its Node is Ready."""

    def create(self, group: NodeGroup, zones: Sequence[str]) -> None:
        """Start one machine in each of the zones."""

    async def delete(self, name: str) -> None:
        """Stops a machine permanently. Its Node object is not deleted."""


def build_template_node(config: KubeletConfig) -> Node:
    """Returns the Node that a machine with this configuration will register."""
    return build_initial_node(config, "", 0.0)
