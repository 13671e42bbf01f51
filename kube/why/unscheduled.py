"""Explains why a pod has not been scheduled yet."""

from collections.abc import Iterator
from typing import Final

from kube.api.helpers.pods import POD_SCHEDULED, is_pod_terminal
from kube.api.helpers.volumes import SELECTED_NODE
from kube.api.printers.duration import human_duration
from kube.api.types.core_v1 import PersistentVolumeClaim
from kube.apimachinery.meta.accessor import find_condition
from kube.apimachinery.time import to_seconds
from kube.controllers.daemonset.placement import get_target_node_name
from kube.scheduler.plugins.gang_scheduling import POD_GROUP_SCHEDULED_CONDITION
from kube.why.evidence import PodEvidence, WhyFinding

SCHEDULER_GRACE_SECONDS: Final = 3.0
"""If a pod gets no scheduling attempt within this many seconds, the scheduler is assumed to be down."""
_WAIT_FOR_FIRST_CONSUMER_REASON: Final = "WaitForFirstConsumer"
_PROVISIONING_EVENT_REASONS: Final = (
    "ProvisioningFailed",
    "FailedBinding",
    "ExternalProvisioning",
    _WAIT_FOR_FIRST_CONSUMER_REASON,
)


def explain_unscheduled(evidence: PodEvidence) -> Iterator[WhyFinding]:
    pod = evidence.pod
    spec, meta = pod.spec, pod.metadata
    if spec.node_name or is_pod_terminal(pod) or meta.deletion_timestamp is not None:
        return
    if gates := ", ".join(gate.name for gate in spec.scheduling_gates):
        yield WhyFinding(
            "SchedulingGated",
            f"The pod waits until its scheduling gates are removed: {gates}.",
            "The program that set a gate removes it from spec.schedulingGates.",
        )
        return
    condition = find_condition(pod.status.conditions, POD_SCHEDULED)
    if condition is None and evidence.held_back:
        event = evidence.find_last_event("FailedResourceClaimCreation")
        why = evidence.held_back if event is None else event.message
        yield WhyFinding("NotScheduled", f"The scheduler does not consider the pod yet: {why}.")
        return
    node = pod.status.nominated_node_name
    if node and (condition is None or _is_node_selected_by_unbound_pvc(evidence, node)):
        for name, claim in evidence.claims.items():
            yield from _explain_pvc(evidence, name, claim)
        yield WhyFinding(
            "Nominated",
            f"The scheduler has chosen {node}, and waits until the pod's volumes and devices are ready there.",
        )
        return
    if condition is None:
        created = to_seconds(meta.creation_timestamp) if meta.creation_timestamp else evidence.now
        yield _explain_no_scheduling_attempt(evidence.now - created, spec.scheduler_name)
        return
    for name, claim in evidence.claims.items():
        yield from _explain_pvc(evidence, name, claim)
    if node:
        yield WhyFinding(
            "Nominated", f"Pods of lower priority are being preempted on {node} to make room for it."
        )
    if only := get_target_node_name(pod):
        yield WhyFinding(
            "OneNode", f"The pod is for {only} only, as those of DaemonSets are each for one node."
        )
    group = evidence.group
    together = (
        None if group is None else find_condition(group.status.conditions, POD_GROUP_SCHEDULED_CONDITION)
    )
    if group is not None and together is not None and together.status == "False":
        yield WhyFinding(
            together.reason,
            f"The pods of the PodGroup {group.metadata.name} wait together: {together.message}",
        )
        if together.message in condition.message:
            return
    yield WhyFinding(condition.reason, condition.message)


def _is_node_selected_by_unbound_pvc(evidence: PodEvidence, node: str) -> bool:
    """Returns whether this node is the selected node of one of the pod's unbound PVCs."""
    return any(
        claim is not None
        and claim.status.phase != "Bound"
        and claim.metadata.annotations.get(SELECTED_NODE) == node
        for claim in evidence.claims.values()
    )


def _explain_no_scheduling_attempt(seconds: float, scheduler: str) -> WhyFinding:
    if seconds < SCHEDULER_GRACE_SECONDS:
        return WhyFinding(
            "NotScheduled", "The pod was created just now, and no scheduler has looked at it yet."
        )
    return WhyFinding(
        "NotScheduled",
        f"No scheduler has looked at the pod for {human_duration(seconds)}. It asks for the scheduler {scheduler}.",
        f"Start the scheduler {scheduler}, or create the pod again with the schedulerName of one that runs.",
    )


def _explain_pvc(
    evidence: PodEvidence, name: str, claim: PersistentVolumeClaim | None
) -> Iterator[WhyFinding]:
    if claim is None:
        yield WhyFinding(
            "ClaimNotFound", f"Its PersistentVolumeClaim {name} does not exist.", f"Create the PVC {name}."
        )
    elif claim.status.phase != "Bound":
        event = evidence.find_last_event(*_PROVISIONING_EVENT_REASONS, about=name)
        if event is not None and event.reason == _WAIT_FOR_FIRST_CONSUMER_REASON:
            return  # not a problem: the PVC gets its volume once the pod fits on a node
        why = f": {event.message}" if event is not None else "."
        yield WhyFinding(
            f"Claim{claim.status.phase or 'Pending'}", f"Its PersistentVolumeClaim {name} has no volume{why}"
        )
