"""Tracks the volumes that kubelets report as mounted, which must not be detached."""

from collections.abc import Callable
from typing import Final

from kube.api.helpers.nodes import is_node_ready
from kube.api.helpers.taints import OUT_OF_SERVICE
from kube.api.types.core_v1 import Node
from kube.client.cache.lister import Lister

MAX_WAIT_FOR_UNMOUNT: Final = 360.0
"""The seconds after which a volume is force-detached from a node that is not ready or was deleted."""


class NodeMountedVolumeTracker:
    def __init__(self, nodes: Lister[Node]) -> None:
        self._nodes = nodes
        self._of_deleted: dict[str, tuple[str, ...]] = {}
        """The volumes that each deleted node had mounted, by node name."""

    def record_deleted_node(self, node: Node) -> None:
        self._of_deleted.pop(node.metadata.name, None)  # drop the entry of an earlier node with this name
        if node.status.volumes_in_use:
            self._of_deleted[node.metadata.name] = node.status.volumes_in_use

    def prune_deleted_nodes(self, is_free: Callable[[str], bool]) -> None:
        """Forgets each deleted node that has no attached volumes left, as reported by ``is_free(node name)``."""
        for name in [name for name in self._of_deleted if is_free(name)]:
            del self._of_deleted[name]

    def must_stay_attached(self, volume: str, node_name: str, since: float, now: float) -> bool:
        """Returns whether the volume must stay attached to the node. ``volume`` is the unique volume name,
        and ``since`` is the time when the last pod that used the volume on this node terminated.
        """
        is_late = now >= since + MAX_WAIT_FOR_UNMOUNT
        node = self._nodes.get("", node_name)
        if node is None:
            return not is_late and volume in self._of_deleted.get(node_name, ())
        if volume not in node.status.volumes_in_use or (is_late and not is_node_ready(node)):
            return False
        return all(taint.key != OUT_OF_SERVICE for taint in node.spec.taints)
