"""Detects the loss of the control plane's majority. Does no I/O.

The simulated API server runs on no node, so it carries on when a real one would stop.
"""

from collections.abc import Iterable, Sequence

from kube.api.helpers.nodes import get_node_roles, is_control_plane_node, is_node_ready
from kube.api.helpers.pods import is_mirror_pod
from kube.api.types.core_v1 import Node, Pod


def find_etcd_nodes(nodes: Iterable[Node], pods: Iterable[Pod]) -> set[str]:
    """Returns the nodes that have the role etcd, or a static pod of etcd."""
    static = (pod for pod in pods if is_mirror_pod(pod))
    return {node.metadata.name for node in nodes if "etcd" in get_node_roles(node)} | {
        pod.spec.node_name
        for pod in static
        if "etcd" in map(pod.metadata.labels.get, ("component", "app", "k8s-app"))
    }


def find_control_plane_nodes(nodes: Sequence[Node], pods: Sequence[Pod]) -> set[str]:
    labelled = {node.metadata.name for node in nodes if is_control_plane_node(node.metadata.labels)}
    return labelled | find_etcd_nodes(nodes, pods)


class QuorumTracker:
    """Counts the voting nodes that are up: those of etcd if they are known, or else of the control plane."""

    def __init__(self) -> None:
        self.lost_at: float | None = None
        """When the majority was first lost."""
        self.lost: tuple[str, ...] = ()
        """The members that were down at that time."""
        self._size = 0
        self._members: set[str] = set()
        self._unready: set[str] = set()
        self._off: set[str] = set()

    def begin(self, nodes: Sequence[Node], pods: Sequence[Pod]) -> None:
        self._members = find_etcd_nodes(nodes, pods) or find_control_plane_nodes(nodes, pods)
        self._size = len(self._members)

    def on_node_change(self, now: float, old: Node | None, new: Node | None) -> None:
        node = new or old
        assert node is not None
        name = node.metadata.name
        if old is None and self._size and is_control_plane_node(node.metadata.labels):
            self._members.add(name)  # it replaces a member, so the size of the majority stays
        self._update(now, self._unready, name, is_down=new is None or not is_node_ready(new))

    def record_power(self, now: float, name: str, *, is_off: bool) -> None:
        self._update(now, self._off, name, is_down=is_off)

    def _update(self, now: float, down: set[str], name: str, *, is_down: bool) -> None:
        (down.add if is_down else down.discard)(name)
        if is_down and name in self._members and self.lost_at is None:
            up = self._members - self._unready - self._off
            if 2 * len(up) <= self._size:
                self.lost_at, self.lost = now, tuple(sorted(self._members - up))
