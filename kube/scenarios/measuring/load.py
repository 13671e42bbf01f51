"""Measures a workload's CPU load against what its ready pods can serve, and how long autoscalers stay at their
maximum. Does no I/O.
"""

from collections import defaultdict
from collections.abc import Sequence
from math import inf

from kube.api.helpers.resources import to_amounts
from kube.api.types.autoscaling_v2 import HorizontalPodAutoscaler
from kube.api.types.core_v1 import Pod
from kube.apimachinery.meta.accessor import find_condition
from kube.apimachinery.quantity import NANO
from kube.controllers.podautoscaler.controller import LIMITED
from kube.controllers.podautoscaler.rules import TOO_MANY_REPLICAS
from kube.scenarios.measuring.periods import TimeWeightedGauge


class LoadTracker:
    """All amounts are in CPUs. The load counts from the moment at which the first replica is ready."""

    def __init__(self, series: Sequence[tuple[float, float]], length: float) -> None:
        """``series`` has (seconds, CPUs) pairs. Each value applies until the next."""
        self.load, self.capacity, self.unserved = (TimeWeightedGauge(length) for _ in range(3))
        self.load.set(0.0, series[0][1])
        self._upcoming = list(reversed(series))
        self._pods: dict[str, dict[str, float]] = defaultdict(dict)
        """The capacity of each ready pod, by node and UID."""
        self._nodes: dict[str, float] = {}

    def record_readiness(self, now: float, pod: Pod, node_cpus: float, *, is_ready: bool) -> None:
        """``node_cpus`` is the allocatable CPU of the pod's node, which bounds pods that have no limit."""
        self.advance(now)
        pods = self._pods[pod.spec.node_name]
        if is_ready:
            pods[pod.metadata.uid] = _compute_pod_capacity(pod)
        else:
            pods.pop(pod.metadata.uid, None)
        self._nodes[pod.spec.node_name] = min(node_cpus, sum(pods.values()))
        self.capacity.set(now, sum(self._nodes.values()))
        self._update_unserved(now)

    def advance(self, now: float) -> None:
        while self._upcoming and self._upcoming[-1][0] <= now:
            at, cpus = self._upcoming.pop()
            self.load.set(at, cpus)
            self._update_unserved(at)

    def _update_unserved(self, now: float) -> None:
        if self.capacity.highest:
            self.unserved.set(now, max(0.0, round(self.load.value - self.capacity.value, 6)))


def _compute_pod_capacity(pod: Pod) -> float:
    """Returns the load at which the first container reaches its limit. Containers share the load in
    proportion to their requests.
    """
    resources = [each.resources for each in pod.spec.containers]
    requests = [to_amounts(each.requests).get("cpu", 0) for each in resources]
    shares = requests if any(requests) else [1] * len(requests)
    limits = (to_amounts(each.limits).get("cpu") or inf for each in resources)
    return min(
        limit / NANO * sum(shares) / share for limit, share in zip(limits, shares, strict=True) if share
    )


def is_held_at_maximum(autoscaler: HorizontalPodAutoscaler) -> bool:
    """Returns whether the autoscaler wants more replicas than ``maxReplicas`` allows."""
    limited = find_condition(autoscaler.status.conditions, LIMITED)
    return limited is not None and (limited.status, limited.reason) == ("True", TOO_MANY_REPLICAS[0])
