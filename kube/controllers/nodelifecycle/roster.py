"""The controller's last observed state of each node.

Few nodes change between two checks, so the controller examines only the changed nodes. The node counts per
zone are updated incrementally.
"""

from collections import Counter
from collections.abc import Container, Iterator, Sequence
from itertools import compress
from operator import attrgetter, is_not
from typing import Final, Self

from msgspec import Struct

from kube.api.helpers.nodes import NODE_READY, zone_key
from kube.api.types.coordination_v1 import Lease
from kube.api.types.core_v1 import Node, NodeCondition
from kube.apimachinery.meta.accessor import find_condition
from kube.client.skipped_renewals import SkippedRenewals
from kube.controllers.nodelifecycle.health import NodeHealth, update_health

EXCLUDE_DISRUPTION_LABEL: Final = "node.kubernetes.io/exclude-disruption"
_get_heartbeat_time: Final = attrgetter("health.probe")


class ObservedNode(Struct):
    """The last observed state of a node."""

    node: Node
    zone: str
    ready: NodeCondition | None
    is_ready: bool
    is_counted: bool
    """Whether the node counts towards the disruption state of its zone."""
    health: NodeHealth

    @classmethod
    def from_node(cls, node: Node, health: NodeHealth) -> Self:
        ready = find_condition(node.status.conditions, NODE_READY)
        is_ready = ready is not None and ready.status == "True"
        labels = node.metadata.labels
        return cls(node, zone_key(labels), ready, is_ready, EXCLUDE_DISRUPTION_LABEL not in labels, health)

    @property
    def zone_and_readiness_key(self) -> tuple[str, bool, bool]:
        """The key for grouping and counting nodes: (zone, whether the node counts toward the zone's health,
        whether it is ready).
        """
        return self.zone, self.is_counted, self.is_ready


class NodeTracker:
    def __init__(self, unmonitored: Container[str] = (), skipped: SkippedRenewals | None = None) -> None:
        self._skipped = skipped
        self._unmonitored = unmonitored
        self.nodes: dict[str, ObservedNode] = {}
        self.unsettled: dict[str, None] = {}
        """The nodes that are not ready, or whose taints may be out of date."""
        self.shares: Counter[tuple[str, bool, bool]] = Counter()
        """The number of nodes, keyed by (zone, whether the node affects the zone's state, whether it is ready)."""
        self._monitored: dict[str, ObservedNode] = {}
        self._listed: tuple[Node, ...] = ()

    def put(self, known: ObservedNode) -> None:
        """Adds or replaces a node."""
        name = known.node.metadata.name
        if name in self.nodes:
            self.remove(name)
        self.nodes[name] = known
        if name not in self._unmonitored:
            self._monitored[name] = known
        self.shares[known.zone_and_readiness_key] += 1
        self.unsettled[name] = None

    def remove(self, name: str) -> None:
        share = self.nodes.pop(name).zone_and_readiness_key
        self.unsettled.pop(name, None)
        self._monitored.pop(name, None)
        self.shares[share] -= 1
        if not self.shares[share]:
            del self.shares[share]

    def iter_changed_nodes(self, nodes: tuple[Node, ...]) -> Iterator[Node]:
        """Yields the nodes that were added or changed since the last complete iteration."""
        yield from _iter_changed_elements(nodes, self._listed)
        self._listed = nodes

    def record_heartbeat(
        self, name: str, ready: NodeCondition | None, lease: Lease | None, now: float
    ) -> None:
        """Records a heartbeat if the Ready condition or the Lease shows a new one."""
        if (known := self.nodes.get(name)) is not None:
            known.health = update_health(known.health, ready, lease, now)

    def record_lease_renewal(self, lease: Lease, now: float) -> None:
        known, renewed = self.nodes.get(lease.metadata.name), lease.spec.renew_time
        if known is not None and renewed and renewed != known.health.renew_time:
            known.health.renew_time = renewed
            if self._skipped is None or not self._skipped.is_written_late(lease):
                known.health.probe = now

    def record_skipped_renewals(self) -> None:
        if self._skipped is not None:
            for name, known in self._monitored.items():
                known.health.probe = max(known.health.probe, self._skipped.get_last_skipped_time(name))

    def oldest_heartbeat(self) -> float | None:
        """Returns the last heartbeat time of the node that has been silent longest, or None if no node is monitored."""
        return min(map(_get_heartbeat_time, self._monitored.values()), default=None)

    def find_nodes_silent_since(self, moment: float) -> list[ObservedNode]:
        """Returns the nodes whose last heartbeat was before ``moment``."""
        return [known for known in self._monitored.values() if known.health.probe < moment]


def _iter_changed_elements[T](now: Sequence[T], before: Sequence[T]) -> Iterator[T]:
    """Yields the elements of ``now`` that differ (by identity) from those at the same index in ``before``.
    Yields all elements if the lengths differ.
    """
    if len(now) != len(before):
        return iter(now)
    return compress(now, map(is_not, now, before))
