"""Tracks the node count of each group over time, along with node-hours and cost. Does no I/O."""

from collections import defaultdict
from collections.abc import Callable
from typing import Final

from kube.api.types.core_v1 import Node
from kube.scenarios.measuring.periods import TimeWeightedGauge

_HOUR: Final = 3600


class NodeCostTracker:
    """Tracks node counts and cost. A node is billed for as long as its Node object exists, even if it is not ready."""

    def __init__(self, length: float, classify: Callable[[Node], tuple[str, float | None]]) -> None:
        """``classify`` takes a node and returns (node group, hourly price). The price is None if it is unknown."""
        self.groups: dict[str, TimeWeightedGauge] = defaultdict(lambda: TimeWeightedGauge(length))
        self.unpriced: dict[str, None] = {}
        """The names of the nodes without a price."""
        self.is_priced = False
        """Whether any node has a price."""
        self.initial_cost_per_hour: float | None = None
        self._classify = classify
        self._nodes = TimeWeightedGauge(length)
        self._spending = TimeWeightedGauge(length)
        self._present: dict[str, tuple[str, float]] = {}

    def on_node_change(self, now: float, old: Node | None, new: Node | None) -> None:
        if old is None and new is not None:
            group, price = self._classify(new)
            if price is None:
                self.unpriced[new.metadata.name] = None
            self.is_priced |= price is not None
            self._present[new.metadata.name] = group, price or 0.0
            self._adjust_node_count_and_cost(now, group, price or 0.0, 1)
        elif old is not None and new is None:
            self._adjust_node_count_and_cost(now, *self._present.pop(old.metadata.name), -1)

    def _adjust_node_count_and_cost(self, now: float, group: str, price: float, sign: int) -> None:
        self.groups[group].add(now, sign)
        self._nodes.add(now, sign)
        self._spending.add(now, sign * price)

    @property
    def cost_per_hour(self) -> float | None:
        return round(sum(price for _, price in self._present.values()), 4) if self.is_priced else None

    def node_hours(self, now: float) -> float:
        return self._nodes.time_integral_until(now) / _HOUR

    def total_cost(self, now: float) -> float | None:
        return self._spending.time_integral_until(now) / _HOUR if self.is_priced else None
