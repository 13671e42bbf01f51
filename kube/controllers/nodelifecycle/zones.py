"""Rate-limits the tainting of unhealthy nodes per zone. This protects pods during a network partition, in
which many nodes seem to fail together. Modelled on handleDisruption and RateLimitedTimedQueue in
pkg/controller/nodelifecycle, and on the eviction rate limits in the "Nodes" documentation.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from msgspec import Struct

INITIAL: Final = "Initial"
NORMAL: Final = "Normal"
PARTIAL: Final = "PartialDisruption"
FULL: Final = "FullDisruption"
MAX_TOLERATED_UNHEALTHY: Final = 2
"""A zone can be partially disrupted only if it has more than this many unhealthy nodes."""


class EvictionRates(Struct, frozen=True):
    """Eviction rates in nodes per second. A partially disrupted zone uses the secondary rate if it is large,
    and stops evicting if it is small.
    """

    normal: float = 0.1
    secondary: float = 0.01
    large_zone: int = 50
    unhealthy_threshold: float = 0.55

    def rate_for_zone(self, state: str, size: int) -> float:
        if state == PARTIAL:
            return self.secondary if size > self.large_zone else 0.0
        return self.normal


def compute_zone_disruption_state(ready: Sequence[bool], rates: EvictionRates) -> str:
    """Returns a zone's disruption state, given the readiness of each of its nodes."""
    healthy = sum(ready)
    unhealthy = len(ready) - healthy
    if not healthy and unhealthy:
        return FULL
    if unhealthy > MAX_TOLERATED_UNHEALTHY and unhealthy / len(ready) >= rates.unhealthy_threshold:
        return PARTIAL
    return NORMAL


class TokenBucket:
    """A token bucket rate limiter with a burst of one."""

    def __init__(self, rate: float, now: float) -> None:
        self.rate = rate
        self._tokens = 1.0
        self._at = now

    def set_rate(self, rate: float, now: float) -> None:
        """Changes the rate without refilling the bucket."""
        self._refill(now)
        self.rate = rate

    def try_acquire(self, now: float) -> bool:
        self._refill(now)
        if self.rate <= 0 or self._tokens < 1 - 1e-9:
            return False
        self._tokens = max(self._tokens - 1, 0.0)
        return True

    def seconds_until_token(self, now: float) -> float | None:
        """Returns the seconds until the next token is available, or None if the rate is 0."""
        self._refill(now)
        return None if self.rate <= 0 else max(0.0, (1 - self._tokens) / self.rate)

    def _refill(self, now: float) -> None:
        self._tokens = min(1.0, self._tokens + (now - self._at) * self.rate)
        self._at = now


class ZoneHealthTracker:
    """A zone's disruption state and its queue of nodes to taint."""

    def __init__(self, rates: EvictionRates, now: float) -> None:
        self.state = INITIAL
        self.limiter = TokenBucket(rates.normal, now)
        self._waiting: dict[str, None] = {}
        self._done: dict[str, None] = {}

    def __iter__(self) -> Iterator[str]:
        """Iterates over the queued and the already tainted nodes."""
        return iter((*self._waiting, *self._done))

    def enqueue_node(self, node: str) -> bool:
        """Queues a node for tainting, and returns whether it was added. A node is queued only once, unless
        ``remove_node`` is called in between.
        """
        if node in self._waiting or node in self._done:
            return False
        self._waiting[node] = None
        return True

    def remove_node(self, node: str) -> None:
        self._waiting.pop(node, None)
        self._done.pop(node, None)

    def pop_node_if_allowed(self, now: float) -> str | None:
        """Dequeues the next node if the rate limit allows it, and otherwise returns None."""
        if not self._waiting or not self.limiter.try_acquire(now):
            return None
        node = next(iter(self._waiting))
        del self._waiting[node]
        self._done[node] = None
        return node

    def seconds_until_next_node(self, now: float) -> float | None:
        """Returns the seconds until the rate limit allows the next node to be tainted. Returns None if no
        node is waiting or the eviction rate is 0.
        """
        return self.limiter.seconds_until_token(now) if self._waiting else None


class FullDisruptionTransition(Struct, frozen=True):
    """Says whether the cluster has just entered or left full disruption. In that state, all nodes are
    unhealthy and tainting stops.
    """

    entered_full: bool = False
    left_full: bool = False


def update_zone_states_and_rates(
    zones: Mapping[str, ZoneHealthTracker],
    ready: Mapping[str, Sequence[bool]],
    rates: EvictionRates,
    now: float,
) -> FullDisruptionTransition:
    """Sets each zone's state and eviction rate from the readiness of its nodes."""
    states = {name: compute_zone_disruption_state(nodes, rates) for name, nodes in ready.items()}
    all_are = all(state == FULL for state in states.values())
    all_were = all(zones[name].state == FULL for name in states)
    if all_are and all_were:
        return FullDisruptionTransition()
    for name, state in states.items():
        zone = zones[name]
        if all_are:
            zone.limiter.set_rate(0.0, now)
        elif all_were or zone.state != state:
            zone.limiter.set_rate(rates.rate_for_zone(state, len(ready[name])), now)
        zone.state = state
    return FullDisruptionTransition(entered_full=all_are, left_full=all_were)
