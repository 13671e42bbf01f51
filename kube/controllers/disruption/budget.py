"""Computes a PodDisruptionBudget's status. Modelled on pkg/controller/disruption and KEP-85."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kube.api.helpers.pods import is_pod_ready
from kube.api.types.core_v1 import Pod
from kube.api.types.policy_v1 import PodDisruptionBudget, PodDisruptionBudgetStatus
from kube.apimachinery.meta.accessor import set_condition
from kube.apimachinery.meta.v1 import Condition, LabelSelector
from kube.apimachinery.time import Time, time_from_unix_seconds, to_seconds
from kube.controllers.framework.scaled import resolve_int_or_percent

DELETION_TIMEOUT: Final = 120.0
"""The seconds after which an evicted pod that was never deleted counts as healthy again."""
DISRUPTION_ALLOWED: Final = "DisruptionAllowed"


class DisruptedPods(Struct, frozen=True):
    """The pods whose eviction was granted but that still exist.

    - ``pods``: the eviction times, by pod name.
    - ``wait``: the seconds until the next pod reaches ``DELETION_TIMEOUT``.
    - ``late``: the pods that have already reached that timeout.
    """

    pods: Mapping[str, Time | None]
    wait: float | None
    late: tuple[Pod, ...]


def needs_expected_pod_count(budget: PodDisruptionBudget) -> bool:
    """Returns whether the PodDisruptionBudget uses maxUnavailable or a percentage, both of which depend on
    the total number of replicas.
    """
    return budget.spec.max_unavailable is not None or isinstance(budget.spec.min_available, str)


def desired_healthy_pod_count(budget: PodDisruptionBudget, expected: int) -> int:
    """Returns the required number of healthy pods out of ``expected``. Percentages are rounded up."""
    spec = budget.spec
    if spec.max_unavailable is not None:
        return max(0, expected - resolve_int_or_percent(spec.max_unavailable, expected, round_up=True))
    return (
        0
        if spec.min_available is None
        else resolve_int_or_percent(spec.min_available, expected, round_up=True)
    )


def find_disrupted_pods(budget: PodDisruptionBudget, pods: Iterable[Pod], now: float) -> DisruptedPods:
    held = budget.status.disrupted_pods
    found: dict[str, Time | None] = {}
    waits: list[float] = []
    late: list[Pod] = []
    if held:
        for pod in pods:
            since = held.get(pod.metadata.name)
            if since is None or pod.metadata.deletion_timestamp is not None:
                continue
            left = to_seconds(since) + DELETION_TIMEOUT - now
            if left <= 0:
                late.append(pod)
            else:
                found[pod.metadata.name] = since
                waits.append(left)
    return DisruptedPods(found, min(waits, default=None), tuple(late))


def calculate_status(
    budget: PodDisruptionBudget,
    pods: Sequence[Pod],
    expected: int,
    evicted: Mapping[str, Time | None],
    now: float,
) -> PodDisruptionBudgetStatus:
    staying = [
        pod for pod in pods if pod.metadata.deletion_timestamp is None and pod.metadata.name not in evicted
    ]
    healthy = sum(map(is_pod_ready, staying))
    desired = desired_healthy_pod_count(budget, expected)
    allowed = max(0, healthy - desired) if expected > 0 else 0
    generation = budget.metadata.generation
    condition = Condition(
        type=DISRUPTION_ALLOWED,
        status="True" if allowed else "False",
        reason="SufficientPods" if allowed else "InsufficientPods",
        observed_generation=generation,
    )
    return PodDisruptionBudgetStatus(
        observed_generation=generation,
        disrupted_pods=evicted,
        disruptions_allowed=allowed,
        current_healthy=healthy,
        desired_healthy=desired,
        expected_pods=expected,
        conditions=set_condition(budget.status.conditions, condition, time_from_unix_seconds(now)),
    )


def build_fail_safe_status(
    budget: PodDisruptionBudget, error: Exception, now: float
) -> PodDisruptionBudgetStatus:
    """Returns a status that allows no disruptions, for use when the real counts are unknown."""
    status = budget.status
    condition = Condition(
        type=DISRUPTION_ALLOWED,
        status="False",
        reason="SyncFailed",
        message=str(error),
        observed_generation=status.observed_generation,
    )
    conditions = set_condition(status.conditions, condition, time_from_unix_seconds(now))
    return replace(status, disruptions_allowed=0, conditions=conditions)


def format_selector_like_go(selector: LabelSelector | None) -> str:
    """Formats the selector as Go prints it in upstream's messages."""
    if selector is None:
        return "nil"
    labels = "".join(f"{key}: {value}," for key, value in sorted(selector.match_labels.items()))
    expressions = "".join(
        f"LabelSelectorRequirement{{Key:{each.key},Operator:{each.operator},Values:[{' '.join(each.values)}],}},"
        for each in selector.match_expressions
    )
    return (
        f"&LabelSelector{{MatchLabels:map[string]string{{{labels}}},"
        f"MatchExpressions:[]LabelSelectorRequirement{{{expressions}}},}}"
    )
