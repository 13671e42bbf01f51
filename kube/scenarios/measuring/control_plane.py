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
    """Requires one API server, and a majority of etcd's nodes or, if they are unknown, of the control plane's."""

    def __init__(self) -> None:
        self.lost_at: float | None = None
        """When the control plane was first lost."""
        self.lost: tuple[str, ...] = ()
        """The members that were down at that time."""
        self.has_quorum = True
        """Whether etcd still had its majority at that time."""
        self._size = 0
        self._servers: set[str] = set()
        self._members: set[str] = set()
        self._unready: set[str] = set()
        self._off: set[str] = set()

    def begin(self, nodes: Sequence[Node], pods: Sequence[Pod]) -> None:
        self._members = find_etcd_nodes(nodes, pods) or find_control_plane_nodes(nodes, pods)
        self._size = len(self._members)
        self._servers = {
            pod.spec.node_name
            for pod in pods
            if is_mirror_pod(pod) and pod.metadata.labels.get("component") == "kube-apiserver"
        } or {
            node.metadata.name
            for node in nodes
            if not {"control-plane", "controlplane", "master"}.isdisjoint(get_node_roles(node))
        }

    def on_node_change(self, now: float, old: Node | None, new: Node | None) -> None:
        node = new or old
        assert node is not None
        name = node.metadata.name
        if old is None and self._size and is_control_plane_node(node.metadata.labels):
            self._members.add(name)  # it replaces a member, so the size of the majority stays
            self._servers.add(name)
        self._update(now, self._unready, name, is_down=new is None or not is_node_ready(new))

    def record_power(self, now: float, name: str, *, is_off: bool) -> None:
        self._update(now, self._off, name, is_down=is_off)

    def _update(self, now: float, down: set[str], name: str, *, is_down: bool) -> None:
        (down.add if is_down else down.discard)(name)
        if not is_down or self.lost_at is not None:
            return
        gone = self._unready | self._off
        self.has_quorum = name not in self._members or 2 * len(self._members - gone) > self._size
        if not self.has_quorum or (name in self._servers and self._servers <= gone):
            self.lost_at = now
            self.lost = tuple(sorted(self._servers if self.has_quorum else self._members & gone))
