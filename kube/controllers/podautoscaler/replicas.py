"""Computes the replica count for a metric. All amounts are in milli-units. Modelled on
pkg/controller/podautoscaler/replica_calculator.go.
"""

from collections.abc import Iterable, Mapping, Sequence
from math import ceil
from typing import Final

from msgspec import Struct

from kube.api.helpers.pods import POD_READY, is_pod_ready
from kube.api.helpers.resources import is_pod_level_requests_set, is_restartable_init_container, pod_requests
from kube.api.types.core_v1 import Pod, PodCondition
from kube.apimachinery.meta.accessor import find_condition
from kube.apimachinery.time import to_seconds
from kube.controllers.podautoscaler.metrics import (
    MetricError,
    PodMetricSample,
    nano_to_milli,
    quantity_to_milli,
)

CPU_INITIALIZATION_SECONDS: Final = 300.0
"""For this many seconds after a pod starts, its CPU usage counts only if it was measured while the pod was ready."""
READINESS_DELAY: Final = 30.0
"""A pod that became unready within this many seconds of starting is assumed never to have been ready."""
MAX_REPLICAS: Final = 2**31 - 1
_NO_PODS_MESSAGE: Final = "no pods returned by selector while calculating replica count"


class MetricTargetWithTolerance(Struct, frozen=True):
    """The target value of a metric: a ``utilization`` in percent of requests, or an ``average`` per pod.
    ``resource`` is empty for non-resource metrics.

    ``down`` and ``up`` are the tolerances for scaling down and up, as fractions of the target.
    """

    resource: str = ""
    container: str = ""
    utilization: int | None = None
    average: int = 0
    down: float = 0.1
    up: float = 0.1

    def is_within_tolerance(self, ratio: float) -> bool:
        return 1 - self.down <= ratio <= 1 + self.up


class ReplicaProposal(Struct, frozen=True):
    replicas: int
    average: int
    utilization: int | None = None


class _PodsByReadiness(Struct):
    """Pods grouped by readiness. ``used`` maps the name of each ready pod to its usage."""

    used: dict[str, int]
    unready: list[str]
    missing: list[str]


def _is_cpu_sample_from_startup(pod: Pod, usage: PodMetricSample, now: float) -> bool:
    """Returns whether the pod is still starting, so that its CPU usage must be ignored."""
    condition, started = find_condition(pod.status.conditions, POD_READY), pod.status.start_time
    if condition is None or started is None:
        return True
    if to_seconds(started) + CPU_INITIALIZATION_SECONDS > now:
        return condition.status == "False" or usage.time < _get_transition_time(condition) + usage.window
    return condition.status == "False" and to_seconds(started) + READINESS_DELAY > _get_transition_time(
        condition
    )


def _get_transition_time(condition: PodCondition) -> float:
    return 0.0 if condition.last_transition_time is None else to_seconds(condition.last_transition_time)


def _group_pods_by_readiness(
    pods: Iterable[Pod], usages: Mapping[str, PodMetricSample], resource: str, now: float
) -> _PodsByReadiness:
    groups = _PodsByReadiness({}, [], [])
    for pod in pods:
        name = pod.metadata.name
        if pod.metadata.deletion_timestamp is not None or pod.status.phase == "Failed":
            continue
        if pod.status.phase == "Pending":
            groups.unready.append(name)
        elif name not in usages:
            groups.missing.append(name)
        elif resource == "cpu" and _is_cpu_sample_from_startup(pod, usages[name], now):
            groups.unready.append(name)
        else:
            groups.used[name] = usages[name].value
    return groups


def get_resource_request(pod: Pod, target: MetricTargetWithTolerance) -> int:
    """Returns the resource request of the pod, or of the target container. Raises MetricError if a request is
    missing.
    """
    name = pod.metadata.name
    if not target.container and is_pod_level_requests_set(pod.spec):
        whole = pod_requests(pod).get(target.resource)
        if whole is None:
            raise MetricError(f"missing pod-level request for {target.resource} in Pod {name}")
        return nano_to_milli(whole)
    sidecars = [each for each in pod.spec.init_containers if is_restartable_init_container(each)]
    containers = [each for each in (*pod.spec.containers, *sidecars) if target.container in ("", each.name)]
    if not containers:
        raise MetricError(f"container {target.container} not found in Pod {name}")
    total = 0
    for each in containers:
        amount = each.resources.requests.get(target.resource)
        if amount is None:
            raise MetricError(f"missing request for {target.resource} in container {each.name} of Pod {name}")
        total += quantity_to_milli(amount)
    return total


def propose_replicas(
    pods: Sequence[Pod],
    usages: Mapping[str, PodMetricSample],
    current: int,
    target: MetricTargetWithTolerance,
    now: float,
) -> ReplicaProposal:
    """Computes the replica count from per-pod usage. Pods without metrics count as idle when scaling up, and
    as busy when scaling down. Raises MetricError.
    """
    if not pods:
        raise MetricError(_NO_PODS_MESSAGE)
    groups = _group_pods_by_readiness(pods, usages, target.resource, now)
    if not groups.used:
        raise MetricError("did not receive metrics for targeted pods (pods might be unready)")
    requested = (
        {}
        if target.utilization is None
        else {pod.metadata.name: get_resource_request(pod, target) for pod in pods}
    )

    def compute_usage_ratio(used: Mapping[str, int]) -> tuple[float, int, int | None]:
        """Returns (ratio of usage to target, average usage, utilization in percent)."""
        total = sum(used.values())
        average = total // len(used)
        if target.utilization is None:
            return average / target.average, average, None
        whole = sum(requested[name] for name in used)
        if not whole:
            raise MetricError("no metrics returned matched known pods")
        utilization = total * 100 // whole
        return utilization / target.utilization, average, utilization

    ratio, average, utilization = compute_usage_ratio(groups.used)
    grows_beside_unready = bool(groups.unready) and ratio > 1
    if not grows_beside_unready and not groups.missing:
        replicas = current if target.is_within_tolerance(ratio) else ceil(ratio * len(groups.used))
        return ReplicaProposal(replicas, average, utilization)
    used = dict(groups.used)
    for name in groups.missing:
        if ratio < 1:
            full = target.average
            if target.utilization is not None:
                full = requested[name] * max(100, target.utilization) // 100
            used[name] = full
        elif ratio > 1:
            used[name] = 0
    if grows_beside_unready:
        used |= dict.fromkeys(groups.unready, 0)
    damped, _, _ = compute_usage_ratio(used)
    replicas = ceil(damped * len(used))
    turns = (ratio < 1 < damped) or (damped < 1 < ratio)
    goes_back = (damped < 1 and replicas > current) or (damped > 1 and replicas < current)
    if target.is_within_tolerance(damped) or turns or goes_back:
        replicas = current
    return ReplicaProposal(replicas, average, utilization)


def replicas_for_value_target(
    pods: Sequence[Pod], value: int, whole: int, current: int, target: MetricTargetWithTolerance
) -> int:
    """Returns the replica count for a metric with a target of type Value. ``value`` is the metric's current
    value, and ``whole`` is the desired value. Raises MetricError.
    """
    ratio = value / whole
    if not current:
        return min(ceil(ratio), MAX_REPLICAS)
    if target.is_within_tolerance(ratio):
        return current
    if not pods:
        raise MetricError(f"unable to calculate ready pods: {_NO_PODS_MESSAGE}")
    ready = sum(pod.status.phase == "Running" and is_pod_ready(pod) for pod in pods)
    return min(ceil(ratio * ready), MAX_REPLICAS)


def replicas_for_average_target(
    value: int, existing: int, target: MetricTargetWithTolerance
) -> ReplicaProposal:
    """Computes the replica count for a total ``value`` that is averaged over ``existing`` pods."""
    replicas = existing
    if not existing or not target.is_within_tolerance(value / (target.average * existing)):
        replicas = min(ceil(value / target.average), MAX_REPLICAS)
    return ReplicaProposal(replicas, ceil(value / existing) if existing else value)
