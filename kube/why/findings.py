"""Collects the reasons for a pod's state, root cause first."""

from collections.abc import Callable, Iterator
from typing import Final

from kube.why.containers import explain_not_ready, explain_process_warnings, explain_restarts
from kube.why.ending import explain_endless_pod, explain_pod_failure, explain_terminating_pod
from kube.why.evidence import PodEvidence, WhyFinding
from kube.why.unscheduled import explain_unscheduled

_EXPLAINERS: Final[tuple[Callable[[PodEvidence], Iterator[WhyFinding]], ...]] = (
    explain_pod_failure,
    explain_terminating_pod,
    explain_unscheduled,
    explain_not_ready,
    explain_restarts,
    explain_endless_pod,
    explain_process_warnings,
)


def collect_findings(evidence: PodEvidence) -> tuple[WhyFinding, ...]:
    """Returns the findings for a pod. The result is empty for a healthy running pod and for a pod that has
    succeeded.
    """
    return tuple(finding for part in _EXPLAINERS for finding in part(evidence))
