"""The nodes as the controller saw them last.

Only a few nodes change between two passes. So a pass checks only these,
and the totals of the zones are updated incrementally.
"""

from collections import Counter
from collections.abc import Container, Iterator, Sequence
from itertools import compress
from operator import attrgetter, is_not
from typing import Final, Self, TypeVar

from msgspec import Struct

from kube.api.helpers.nodes import NODE_READY, zone_key
from kube.api.types.coordination_v1 import Lease
from kube.api.types.core_v1 import Node, NodeCondition
from kube.apimachinery.meta.accessor import find_condition
from kube.controllers.nodelifecycle.health import Health, observe

EXCLUDED: Final = "node.kubernetes.io/exclude-disruption"
_PROBE: Final = attrgetter("health.probe")

T = TypeVar("T")


class Known(Struct):
    """A node as the controller saw it last."""

    node: Node
    zone: str
    ready: NodeCondition | None
    is_ready: bool
    is_counted: bool
    """Whether the state of the zone depends on the node."""
    health: Health

    @classmethod
    def of(cls, node: Node, health: Health) -> Self:
        ready = find_condition(node.status.conditions, NODE_READY)
        is_ready = ready is not None and ready.status == "True"
        labels = node.metadata.labels
        return cls(node, zone_key(labels), ready, is_ready, EXCLUDED not in labels, health)

    @property
    def share(self) -> tuple[str, bool, bool]:
        """What the node contributes to the state of its zone."""
        return self.zone, self.is_counted, self.is_ready


class Roster:
    def __init__(self, unmonitored: Container[str] = ()) -> None:
        self._unmonitored = unmonitored
        self.nodes: dict[str, Known] = {}
        self.unsettled: dict[str, None] = {}
        """The nodes that are not ready, or may not have the right taints."""
        self.shares: Counter[tuple[str, bool, bool]] = Counter()
        """How many nodes contribute the same to the state of their zones."""
        self._monitored: dict[str, Known] = {}
        self._listed: tuple[Node, ...] = ()

    def put(self, known: Known) -> None:
        """Add a node, or replace it."""
        name = known.node.metadata.name
        if name in self.nodes:
            self.remove(name)
        self.nodes[name] = known
        if name not in self._unmonitored:
            self._monitored[name] = known
        self.shares[known.share] += 1
        self.unsettled[name] = None

    def remove(self, name: str) -> None:
        share = self.nodes.pop(name).share
        self.unsettled.pop(name, None)
        self._monitored.pop(name, None)
        self.shares[share] -= 1
        if not self.shares[share]:
            del self.shares[share]

    def changed(self, nodes: tuple[Node, ...]) -> Iterator[Node]:
        """The nodes that were added or changed since the last call whose result was read to its end."""
        yield from _others(nodes, self._listed)
        self._listed = nodes

    def observe(self, name: str, ready: NodeCondition | None, lease: Lease | None, now: float) -> None:
        """Record a heartbeat, if the condition or the Lease has one."""
        if (known := self.nodes.get(name)) is not None:
            known.health = observe(known.health, ready, lease, now)

    def renew(self, lease: Lease, now: float) -> None:
        known, renewed = self.nodes.get(lease.metadata.name), lease.spec.renew_time
        if known is not None and renewed and renewed != known.health.renew_time:
            known.health.renew_time, known.health.probe = renewed, now

    def oldest_heartbeat(self) -> float | None:
        """None if no node is monitored."""
        return min(map(_PROBE, self._monitored.values()), default=None)

    def silent_since(self, moment: float) -> list[Known]:
        """The nodes whose last heartbeat was before this moment."""
        return [known for known in self._monitored.values() if known.health.probe < moment]


def _others(now: Sequence[T], before: Sequence[T]) -> Iterator[T]:
    """The elements that are new, or not where they were before."""
    if len(now) != len(before):
        return iter(now)
    return compress(now, map(is_not, now, before))
