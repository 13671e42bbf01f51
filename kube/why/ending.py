"""Explains why a pod failed, and why a deleted pod is still terminating."""

from collections.abc import Iterator

from kube.api.helpers.pods import DISRUPTION_TARGET, FAILED, is_pod_terminal
from kube.api.helpers.simulated_exits import NEVER_EXITS, REMEDIES
from kube.api.printers.duration import human_duration
from kube.apimachinery.meta.accessor import find_condition
from kube.apimachinery.time import to_seconds
from kube.why.containers import explain_node_not_ready
from kube.why.ended import describe_termination
from kube.why.evidence import PodEvidence, WhyFinding


def explain_pod_failure(evidence: PodEvidence) -> Iterator[WhyFinding]:
    """Yields findings for disruptions such as eviction or preemption, and for the failed containers of a failed pod."""
    pod = evidence.pod
    disruption = find_condition(pod.status.conditions, DISRUPTION_TARGET)
    if disruption is not None and disruption.status == "True":
        yield WhyFinding(disruption.reason, f"The pod was disrupted: {disruption.message}")
    if pod.status.phase != FAILED or pod.metadata.deletion_timestamp is not None:
        return
    if pod.status.reason or pod.status.message:
        yield WhyFinding(
            pod.status.reason or FAILED, pod.status.message or f"The pod failed: {pod.status.reason}."
        )
        return  # the pod-level reason already explains why the containers stopped
    containers = {each.name: each for each in (*pod.spec.init_containers, *pod.spec.containers)}
    for status in (*pod.status.init_container_statuses, *pod.status.container_statuses):
        end = status.state.terminated
        if end is not None and end.exit_code and status.name in containers:
            text, advice = describe_termination(evidence, containers[status.name], end)
            lines = evidence.logs.get(status.name, ())
            yield WhyFinding(
                end.reason or "Error", f"The container {status.name} failed: {text}.", advice, lines
            )


def explain_endless_pod(evidence: PodEvidence) -> Iterator[WhyFinding]:
    pod = evidence.pod
    condition = find_condition(pod.status.conditions, NEVER_EXITS)
    if condition is not None and not is_pod_terminal(pod) and pod.metadata.deletion_timestamp is None:
        yield WhyFinding(condition.reason, condition.message, REMEDIES)


def explain_terminating_pod(evidence: PodEvidence) -> Iterator[WhyFinding]:
    """Yields findings for a terminating pod. Its ``deletionTimestamp`` marks the end of the grace period."""
    pod = evidence.pod
    meta = pod.metadata
    if meta.deletion_timestamp is None:
        return
    left = to_seconds(meta.deletion_timestamp) - evidence.now
    has_ended = is_pod_terminal(pod) or not pod.spec.node_name
    if not has_ended:
        yield from explain_node_not_ready(evidence)
        event = evidence.find_last_event("FailedKillPod", "FailedPreStopHook")
        if event is not None:
            yield WhyFinding(event.reason, event.message)
        if left >= 0:
            yield WhyFinding(
                "Terminating",
                f"The pod is being deleted. Its containers have {human_duration(left)} to exit.",
            )
        else:
            yield WhyFinding(
                "Terminating",
                f"The pod is being deleted. Its containers should have exited {human_duration(-left)} ago.",
            )
    if meta.finalizers:
        names = ", ".join(meta.finalizers)
        yield WhyFinding(
            "Finalizers",
            f"The pod is deleted when its finalizers are removed: {names}.",
            "The program that set a finalizer removes it from metadata.finalizers. Check that it runs.",
        )
