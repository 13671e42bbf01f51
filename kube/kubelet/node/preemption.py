"""Chooses the pods to preempt so that a critical pod fits on the node. Does no I/O.

Semantics: pkg/kubelet/preemption. BestEffort pods are preempted first, then Burstable pods. Within each QoS
class, the smallest set that frees enough resources is chosen.
"""

from collections.abc import Iterable
from typing import Final

from kube.api.helpers.qos import get_pod_qos_class
from kube.api.helpers.resources import Amounts, pod_requests
from kube.api.types.core_v1 import Pod
from kube.kubelet.containers.linux_resources import is_critical_pod
from kube.kubelet.node.admission import nanounits_per_display_unit

PREEMPTION_MESSAGE: Final = "Preempted in order to admit critical pod"
DISRUPTION_MESSAGE: Final = "Pod was preempted by Kubelet to accommodate a critical pod."
UNEXPECTED_ADMISSION_ERROR: Final = "UnexpectedAdmissionError"
PREEMPTION_FAILED_MESSAGE: Final = (
    "Unexpected error while attempting to recover from admission failure: "
    "preemption: error finding a set of pods to preempt"
)
_QOS_CLASSES: Final = ("BestEffort", "Burstable", "Guaranteed")


class NoVictimsError(Exception):
    """Raised when preempting all other pods would still not free enough resources."""


def select_victims(pod: Pod, others: Iterable[Pod], lacking: Amounts) -> list[Pod]:
    """Returns the pods to preempt in order to free the amounts in ``lacking``. Raises NoVictimsError."""
    classes: dict[str, list[Pod]] = {name: [] for name in _QOS_CLASSES}
    for other in others:
        if _is_preemptable(pod, other):
            classes[get_pod_qos_class(other)].append(other)
    best_effort, burstable, guaranteed = classes.values()
    if missing := _remaining_shortfall(lacking, (*best_effort, *burstable, *guaranteed)):
        shown = "".join(
            f"(res: {name}, q: {-(-amount // nanounits_per_display_unit(name))}), "
            for name, amount in missing.items()
        )
        raise NoVictimsError(f"no set of running pods found to reclaim resources: [{shown}]")
    of_guaranteed = _select_victims_greedily(
        guaranteed, _remaining_shortfall(lacking, (*best_effort, *burstable))
    )
    of_burstable = _select_victims_greedily(
        burstable, _remaining_shortfall(lacking, (*best_effort, *of_guaranteed))
    )
    return [
        *_select_victims_greedily(
            best_effort, _remaining_shortfall(lacking, (*of_burstable, *of_guaranteed))
        ),
        *of_burstable,
        *of_guaranteed,
    ]


def _is_preemptable(pod: Pod, other: Pod) -> bool:
    return not is_critical_pod(other) or (pod.spec.priority or 0) > (other.spec.priority or 0)


def _requested_amount(pod: Pod, name: str) -> int:
    return nanounits_per_display_unit(name) if name == "pods" else pod_requests(pod).get(name, 0)


def _remaining_shortfall(lacking: Amounts, pods: Iterable[Pod]) -> Amounts:
    """Returns the resources that would still be lacking after ``pods`` have terminated."""
    gone = tuple(pods)
    left = {
        name: amount - sum(_requested_amount(pod, name) for pod in gone) for name, amount in lacking.items()
    }
    return {name: amount for name, amount in left.items() if amount > 0}


def _select_victims_greedily(pods: Iterable[Pod], lacking: Amounts) -> list[Pod]:
    """Greedily selects pods until enough resources are freed. Each iteration picks the pod that comes closest
    to covering the remaining need. Ties go to the smallest pod.
    """
    left, chosen = list(pods), []

    def distance_key(pod: Pod) -> tuple[float, int, int]:
        rest = ((amount - _requested_amount(pod, name)) / amount for name, amount in lacking.items())
        return (
            sum(max(each, 0.0) ** 2 for each in rest),
            _requested_amount(pod, "memory"),
            _requested_amount(pod, "cpu"),
        )

    while lacking:
        best = min(left, key=distance_key)
        left.remove(best)
        chosen.append(best)
        lacking = _remaining_shortfall(lacking, (best,))
    return chosen
