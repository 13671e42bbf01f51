"""Divides a workload's total CPU usage among its ready pods. Does no I/O."""

from bisect import bisect_right
from collections.abc import Sequence

from kube.api.helpers.resources import to_amounts
from kube.api.types.core_v1 import Pod
from kube.apimachinery.quantity import NANO

TimeSeries = Sequence[tuple[float, float]]
"""(seconds, CPUs) pairs sorted by time. Each value applies until the next entry. Before the first entry, the
first value applies.
"""


def total_usage_at(series: TimeSeries, now: float) -> float:
    return series[max(0, bisect_right(series, now, key=lambda row: row[0]) - 1)][1]


def compute_container_cpu_usage(pod: Pod, name: str, cpus: float) -> float:
    """Returns a container's CPU usage. Containers share the pod's usage in proportion to their requests, and
    each is capped at its limit.
    """
    containers = {each.name: each.resources for each in pod.spec.containers}
    if name not in containers:
        return 0.0
    requests = {each: to_amounts(resources.requests).get("cpu", 0) for each, resources in containers.items()}
    share = requests[name] / total if (total := sum(requests.values())) else 1 / len(containers)
    limit = to_amounts(containers[name].limits).get("cpu")
    return min(cpus * share, limit / NANO) if limit else cpus * share
