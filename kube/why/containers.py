"""Explains why a scheduled pod is not ready, and why its containers restarted."""

import re
from collections.abc import Iterator
from typing import Final

from kube.api.broken_pods import find_broken_containers
from kube.api.helpers.images import parse_image_name
from kube.api.helpers.nodes import is_node_ready, is_simulated
from kube.api.helpers.pods import is_pod_ready, is_pod_terminal
from kube.api.helpers.resources import is_restartable_init_container
from kube.api.printers.columns import format_time_since
from kube.api.types.core_v1 import Container, ContainerStateWaiting, ContainerStatus, Pod, Probe
from kube.apimachinery.meta.accessor import find_condition, has_condition
from kube.cri.simulated.behaviour import NO_PROGRAM, has_readiness_annotation
from kube.why.ended import describe_termination
from kube.why.evidence import PodEvidence, WhyFinding

_MISSING_OBJECT_PATTERN: Final = re.compile(
    r'(secret|configmap|persistentvolumeclaim) "([^"]+)" not found', re.IGNORECASE
)
_KIND_BY_LOWERCASE_NAME: Final = frozendict(
    {
        "secret": "Secret",
        "configmap": "ConfigMap",
        "persistentvolumeclaim": "PersistentVolumeClaim",
    }
)
SETUP_FAILURE_REASONS: Final = (
    "FailedMount",
    "FailedAttachVolume",
    "FailedPrepareDynamicResources",
    "FailedCreatePodSandBox",
    "NetworkNotReady",
    "FailedSync",
)
"""Event reasons that explain why a pod's containers can't be created yet."""
_ADVICE_BY_WAITING_REASON: Final = frozendict({
    "ErrImageNeverPull": "Bring the image to the node, or allow pulls with imagePullPolicy: IfNotPresent.",
    "InvalidImageName": "Correct the name of the image.",
    "ErrImagePull": "Check the name and the tag of the image, and the credentials for its registry.",
    "ImagePullBackOff": "Check the name and the tag of the image, and the credentials for its registry.",
})  # fmt: skip


def explain_not_ready(evidence: PodEvidence) -> Iterator[WhyFinding]:
    pod = evidence.pod
    if not pod.spec.node_name or is_pod_terminal(pod) or is_pod_ready(pod):
        return
    if pod.metadata.deletion_timestamp is not None:
        return
    yield from explain_node_not_ready(evidence)
    is_blocked, waiting = False, ""
    for container, status in _containers_with_status(pod):
        if status is None:
            continue
        finding = _explain_unready_container(evidence, container, status)
        if finding is not None:
            is_blocked = True
            yield finding
            if container in pod.spec.init_containers:
                return  # the remaining containers are waiting for this init container
        elif status.state.waiting is not None:
            waiting = waiting or container.name
    if is_blocked:
        return
    if waiting:
        yield _explain_container_creating(evidence, f"The container {waiting} is being created.")
    elif not pod.status.container_statuses:
        yield _explain_container_creating(
            evidence, f"The kubelet of {pod.spec.node_name} has not started it yet."
        )
    yield from _explain_readiness_gates(pod)


def explain_restarts(evidence: PodEvidence) -> Iterator[WhyFinding]:
    """Yields findings for running containers that have restarted. ``explain_not_ready`` covers containers
    that are not running.
    """
    if is_pod_terminal(evidence.pod):
        return
    for container, status in _containers_with_status(evidence.pod):
        if status is None or status.state.running is None:
            continue
        end = status.last_state.terminated
        if status.restart_count and end is not None:
            text, advice = describe_termination(evidence, container, end)
            when = _format_repeat_count(status.restart_count)
            if end.finished_at:
                when += f", the last time {format_time_since(end.finished_at, evidence.now)} ago"
            yield WhyFinding(
                "Restarted",
                f"The container {container.name} has restarted {when}: {text}.",
                advice,
                evidence.logs.get(container.name, ()),
            )


def explain_process_warnings(evidence: PodEvidence) -> Iterator[WhyFinding]:
    """A process may not need a port or an address, so these are possible causes only if it does not work."""
    for container, status in _containers_with_status(evidence.pod):
        if status is None or status.ready or evidence.pod.status.phase == "Succeeded":
            continue
        in_use = evidence.find_last_event("PortInUse", container=container.name)
        skipped = evidence.find_last_event("Rewritten", container=container.name, text="Not rewritten")
        for event in filter(None, (in_use, skipped)):
            age = format_time_since(event.last_timestamp, evidence.now)
            yield WhyFinding(
                event.reason, f"The container {container.name} got a warning {age} ago: {event.message}"
            )


def explain_node_not_ready(evidence: PodEvidence) -> Iterator[WhyFinding]:
    """Yields a finding if the pod's node is not ready."""
    name, node = evidence.pod.spec.node_name, evidence.node
    if node is not None and not is_node_ready(node):
        condition = find_condition(node.status.conditions, "Ready")
        why = f": {condition.message}" if condition is not None and condition.message else "."
        yield WhyFinding(
            "NodeNotReady",
            f"Its node {name} is not ready{why}",
            f"If the machine is gone for good, run: kubectl delete node {name}",
        )


def _containers_with_status(pod: Pod) -> Iterator[tuple[Container, ContainerStatus | None]]:
    statuses = {
        status.name: status
        for status in (*pod.status.init_container_statuses, *pod.status.container_statuses)
    }
    for container in (*pod.spec.init_containers, *pod.spec.containers):
        yield container, statuses.get(container.name)


def _explain_unready_container(
    evidence: PodEvidence, container: Container, status: ContainerStatus
) -> WhyFinding | None:
    """Returns why the container keeps the pod from being ready, or None if it does not."""
    state, name = status.state, container.name
    is_init = container in evidence.pod.spec.init_containers
    if state.waiting is not None:
        if state.waiting.reason == "PodInitializing":
            return None
        return _explain_waiting_container(evidence, container, status, state.waiting)
    if state.terminated is not None:
        if is_init and not state.terminated.exit_code:
            return None
        text, advice = describe_termination(evidence, container, state.terminated)
        reason = state.terminated.reason or "Error"
        return WhyFinding(
            reason, f"The container {name} does not run: {text}.", advice, evidence.logs.get(name, ())
        )
    if is_init and not is_restartable_init_container(container):
        started = state.running.started_at if state.running is not None else None
        return WhyFinding(
            "PodInitializing",
            f"The init container {name} has been running for {format_time_since(started, evidence.now)}. The others start after "
            "it.",
        )
    if container.startup_probe is not None and not status.started:
        return _explain_probe_failure(evidence, container, "startup", container.startup_probe)
    if not status.ready and container.readiness_probe is not None:
        return _explain_probe_failure(evidence, container, "readiness", container.readiness_probe)
    if status.ready or is_init:
        return None
    is_scripted = has_readiness_annotation(evidence.pod.metadata.annotations, name)
    why = ": the annotations of the simulated pod say so." if is_scripted else "."
    return WhyFinding("NotReady", f"The container {name} is not ready{why}")


def _explain_waiting_container(
    evidence: PodEvidence, container: Container, status: ContainerStatus, waiting: ContainerStateWaiting
) -> WhyFinding:
    name, reason = container.name, waiting.reason
    end = status.last_state.terminated
    if reason == "CrashLoopBackOff" and end is not None:
        text, advice = describe_termination(evidence, container, end)
        text = f"The container {name} has restarted {_format_repeat_count(status.restart_count)} and exits each time. Last time, {text}."
        return WhyFinding(reason, text, advice, evidence.logs.get(name, ()))
    if status not in find_broken_containers(evidence.pod):
        return _explain_container_creating(evidence, f"The container {name} is being created.")
    said = waiting.message.strip() or reason
    text = f"The container {name} can't start: {_ensure_trailing_period(said)}"
    advice = _missing_object_advice(said) or _ADVICE_BY_WAITING_REASON.get(reason, "")
    if NO_PROGRAM in said:  # no registry was asked
        return WhyFinding(reason, text)
    if reason in ("ErrImagePull", "ImagePullBackOff") and container.image_pull_policy == "Always":
        if _node_has_image(evidence, container.image):
            text += (
                " The node has the image, but imagePullPolicy: Always asks the registry at each start. That is the"
                " default for the tag latest and for no tag."
            )
            advice = "To run the node's image, create the pod again with imagePullPolicy: IfNotPresent."
        else:  # the node may have the image anyway, because node.status.images is incomplete and can be stale
            advice += " An image that was imported to the node needs imagePullPolicy: IfNotPresent."
    return WhyFinding(reason, text, advice)


def _node_has_image(evidence: PodEvidence, image: str) -> bool:
    name = parse_image_name(image)
    if name is None or evidence.node is None:
        return False
    whole = f"{name.repository}@{name.digest}" if name.digest else f"{name.repository}:{name.tag}"
    return any(whole in each.names for each in evidence.node.status.images)


def _explain_container_creating(evidence: PodEvidence, otherwise: str) -> WhyFinding:
    """Returns why the pod's containers have not been created yet."""
    event = evidence.find_last_event(*SETUP_FAILURE_REASONS, "Pulling", "Pulled")
    if event is None or event.reason == "Pulled":
        return WhyFinding("ContainerCreating", otherwise)
    # pulling starts after volume and sandbox setup, so earlier failures are over
    if event.reason == "Pulling":
        return WhyFinding("ContainerCreating", f"{otherwise} {event.message}.")
    said = event.message.strip()
    return WhyFinding(
        event.reason, f"The pod can't start: {_ensure_trailing_period(said)}", _missing_object_advice(said)
    )


def _ensure_trailing_period(message: str) -> str:
    return message if message.endswith((".", "?")) else f"{message}."


def _missing_object_advice(message: str) -> str:
    found = _MISSING_OBJECT_PATTERN.search(message)
    if found is None:
        return ""
    return f"Create the {_KIND_BY_LOWERCASE_NAME[found[1].lower()]} {found[2]}. The pod then starts automatically."


def _explain_probe_failure(
    evidence: PodEvidence, container: Container, kind: str, probe: Probe
) -> WhyFinding:
    event = evidence.find_last_event("Unhealthy", container=container.name, text=f"{kind.capitalize()} probe")
    does = "has not succeeded yet." if event is None else f"fails: {event.message.strip()}"
    is_real = evidence.node is not None and not is_simulated(evidence.node)
    is_refused = is_real and probe.exec is None and "connection refused" in does
    return WhyFinding(
        "Unhealthy",
        f"The container {container.name} runs, but its {kind} probe ({_describe_probe(probe)}) {does}",
        "If its server listens only on 127.0.0.1, let it listen on 0.0.0.0." if is_refused else "",
    )


def _describe_probe(probe: Probe) -> str:
    if probe.http_get is not None:
        return f"httpGet :{probe.http_get.port}{probe.http_get.path}"
    if probe.tcp_socket is not None:
        return f"tcpSocket :{probe.tcp_socket.port}"
    if probe.grpc is not None:
        return f"grpc :{probe.grpc.port}"
    return f"exec {' '.join(probe.exec.command)}" if probe.exec is not None else "none"


def _explain_readiness_gates(pod: Pod) -> Iterator[WhyFinding]:
    for gate in pod.spec.readiness_gates:
        if not has_condition(pod.status.conditions, gate.condition_type):
            yield WhyFinding(
                "ReadinessGatesNotReady",
                f"Its readiness gate waits for the condition {gate.condition_type}, which another program sets.",
            )


def _format_repeat_count(number: int) -> str:
    return "once" if number == 1 else f"{number} times"
