"""Divides the total CPU usage of a workload among its ready pods. Pure."""

from bisect import bisect_right
from collections.abc import Sequence

from kube.api.helpers.resources import amounts
from kube.api.types.core_v1 import Pod
from kube.apimachinery.quantity import NANO

TimeSeries = Sequence[tuple[float, float]]
"""Seconds and CPUs, in the order of time. A value holds until the next one, and the first one also before its time."""


def total_at(series: TimeSeries, now: float) -> float:
    return series[max(0, bisect_right(series, now, key=lambda row: row[0]) - 1)][1]


def container_usage(pod: Pod, name: str, cpus: float) -> float:
    """The containers share the pod's CPUs in proportion to their requests, and each is throttled at its limit."""
    containers = {each.name: each.resources for each in pod.spec.containers}
    if name not in containers:
        return 0.0
    requests = {each: amounts(resources.requests).get("cpu", 0) for each, resources in containers.items()}
    share = requests[name] / total if (total := sum(requests.values())) else 1 / len(containers)
    limit = amounts(containers[name].limits).get("cpu")
    return min(cpus * share, limit / NANO) if limit else cpus * share
