"""Candidates for preemption: which pods are the victims, and which node is the best.

Semantics: pkg/scheduler/framework/preemption.
"""

from collections.abc import Iterable, Sequence
from typing import Final

from msgspec import Struct

from kube.api.helpers.pods import DISRUPTION_TARGET
from kube.api.types.core_v1 import Pod
from kube.api.types.policy_v1 import PodDisruptionBudget
from kube.apimachinery.labels import matches_without_validation, parse_selector_or_match_nothing
from kube.apimachinery.meta.accessor import find_condition
from kube.scheduler.framework.status import unresolvable

REASON_PREEMPTION_BY_SCHEDULER: Final = "PreemptionByScheduler"
"""The reason of the condition DisruptionTarget of a preempted pod."""
POLICY_NEVER_MESSAGE: Final = "not eligible due to preemptionPolicy=Never."
VICTIM_TERMINATING_MESSAGE: Final = "not eligible due to a terminating pod on the nominated node."
NO_VICTIMS: Final = unresolvable("No preemption victims found for incoming pod")


class PreemptionCandidate(Struct, frozen=True):
    """A node and its victims, most important first. ``violations`` is the number of victims whose eviction
    violates a PodDisruptionBudget.
    """

    node: str
    victims: tuple[Pod, ...]
    violations: int


def priority_of(pod: Pod) -> int:
    return pod.spec.priority or 0


def start_time_sort_key(pod: Pod) -> str:
    """Returns the pod's start time as a sort key. A pod that has not started sorts as the youngest."""
    return pod.status.start_time or "~"


def sort_pods_by_importance(pods: Iterable[Pod]) -> list[Pod]:
    return sorted(pods, key=lambda pod: (-priority_of(pod), start_time_sort_key(pod)))


def split_by_pdb_violation(
    pods: Sequence[Pod], budgets: Sequence[PodDisruptionBudget]
) -> tuple[list[Pod], list[Pod]]:
    """Splits pods into those whose eviction would violate a PodDisruptionBudget, and the rest."""
    allowed = [budget.status.disruptions_allowed for budget in budgets]
    violating: list[Pod] = []
    others: list[Pod] = []
    for pod in pods:
        violates = False
        for number, budget in enumerate(budgets):
            if _pdb_covers_pod(budget, pod):
                allowed[number] -= 1
                violates |= allowed[number] < 0
        (violating if violates else others).append(pod)
    return violating, others


def _pdb_covers_pod(budget: PodDisruptionBudget, pod: Pod) -> bool:
    """Returns whether evicting the pod counts against the PodDisruptionBudget. Pods already listed as
    disrupted don't count. An empty or invalid selector matches no pod.
    """
    metadata = pod.metadata
    if budget.metadata.namespace != metadata.namespace or metadata.name in budget.status.disrupted_pods:
        return False
    if not matches_without_validation(budget.spec.selector, metadata.labels):
        return False
    selector = parse_selector_or_match_nothing(budget.spec.selector)
    return not selector.empty and bool(metadata.labels) and selector.matches(metadata.labels)


def pick_best_candidate(candidates: Iterable[PreemptionCandidate]) -> PreemptionCandidate:
    """Picks the best node for preemption. The criteria are, in order:
    - the fewest PodDisruptionBudget violations
    - the lowest priority of the most important victim
    - the lowest sum of the victims' priorities
    - the fewest victims
    - the latest start time of the most important victim
    """
    candidates = list(candidates)

    def candidate_cost(candidate: PreemptionCandidate) -> tuple[int, int, int, int]:
        priorities = [priority_of(pod) for pod in candidate.victims]
        return candidate.violations, priorities[0], sum(priorities) + len(priorities) * 2**31, len(priorities)

    least = min(map(candidate_cost, candidates))
    return max(
        (candidate for candidate in candidates if candidate_cost(candidate) == least),
        key=lambda candidate: start_time_sort_key(candidate.victims[0]),
    )


def is_preempted(pod: Pod) -> bool:
    """Returns whether the pod is terminating because the scheduler preempted it."""
    condition = find_condition(pod.status.conditions, DISRUPTION_TARGET)
    return (
        pod.metadata.deletion_timestamp is not None
        and condition is not None
        and (condition.status, condition.reason) == ("True", REASON_PREEMPTION_BY_SCHEDULER)
    )
