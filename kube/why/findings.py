"""Collects the reasons for a pod's state, root cause first."""

from collections.abc import Callable, Iterator
from typing import Final

from kube.why.containers import not_ready, restarted
from kube.why.ending import failed, terminating
from kube.why.evidence import Evidence, Finding
from kube.why.unscheduled import unscheduled

_PARTS: Final[tuple[Callable[[Evidence], Iterator[Finding]], ...]] = (
    failed,
    terminating,
    unscheduled,
    not_ready,
    restarted,
)


def findings(evidence: Evidence) -> tuple[Finding, ...]:
    """Returns the findings for a pod. The result is empty for a healthy running pod and for a pod that has
    succeeded.
    """
    return tuple(finding for part in _PARTS for finding in part(evidence))
