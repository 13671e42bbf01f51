"""Functions that read pods: conditions, readiness, phase and ports.

Source of the semantics: pkg/api/v1/pod, the API page "Pod Lifecycle".
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from msgspec.structs import replace

from kube.api.types import core_v1 as v1
from kube.apimachinery.meta.accessor import find_condition, set_condition
from kube.apimachinery.time import Time, elapsed_seconds, to_seconds

PENDING: Final = "Pending"
RUNNING: Final = "Running"
SUCCEEDED: Final = "Succeeded"
FAILED: Final = "Failed"
UNKNOWN: Final = "Unknown"

POD_SCHEDULED: Final = "PodScheduled"
POD_READY: Final = "Ready"
POD_INITIALIZED: Final = "Initialized"
CONTAINERS_READY: Final = "ContainersReady"
POD_READY_TO_START_CONTAINERS: Final = "PodReadyToStartContainers"
AUTOSCALER_DAEMONSET_POD: Final = "cluster-autoscaler.kubernetes.io/daemonset-pod"
"""The annotation that makes the node autoscaler treat a pod as that of a DaemonSet."""
DISRUPTION_TARGET: Final = "DisruptionTarget"

MIRROR_POD_ANNOTATION: Final = "kubernetes.io/config.mirror"
CONFIG_SOURCE_ANNOTATION: Final = "kubernetes.io/config.source"
IN_PROCESS_SOURCE: Final = "kube-actors"
"""The config source of a mirror pod that stands for a component of the cluster's own process."""
DELETION_COST_ANNOTATION: Final = "controller.kubernetes.io/pod-deletion-cost"

_DELETION_COST_PATTERN: Final = re.compile("-[0-9]+|[1-9][0-9]*|0", re.ASCII)


def with_condition(status: v1.PodStatus, condition: v1.PodCondition, now: Time) -> v1.PodStatus:
    """Returns the status with the condition set, or the same object if nothing changes."""
    conditions = set_condition(status.conditions, condition, now)
    return status if conditions is status.conditions else replace(status, conditions=conditions)


def is_pod_ready(pod: v1.Pod) -> bool:
    # `has_condition` is inlined, because controllers ask this about every pod in each reconcile.
    for condition in pod.status.conditions:
        if condition.type == POD_READY:
            return condition.status == "True"
    return False


def pod_ready_since(pod: v1.Pod) -> Time | None:
    """The time at which the pod became ready, or None if it is not ready."""
    condition = find_condition(pod.status.conditions, POD_READY)
    return condition.last_transition_time if condition is not None and condition.status == "True" else None


def is_pod_available(pod: v1.Pod, min_ready_seconds: int, now: float) -> bool:
    """Whether the pod has been ready for ``min_ready_seconds``; ``now`` in seconds since the epoch."""
    if min_ready_seconds == 0:
        return is_pod_ready(pod)
    since = pod_ready_since(pod)
    return since is not None and elapsed_seconds(to_seconds(since), now) >= min_ready_seconds


def is_phase_terminal(phase: str) -> bool:
    return phase in (SUCCEEDED, FAILED)


def is_pod_terminal(pod: v1.Pod) -> bool:
    return pod.status.phase in (SUCCEEDED, FAILED)


def is_pod_terminating(pod: v1.Pod) -> bool:
    """Returns whether the pod is being deleted and is not yet in a terminal phase."""
    return pod.metadata.deletion_timestamp is not None and not is_pod_terminal(pod)


def is_pod_active(pod: v1.Pod) -> bool:
    """Returns whether the pod is neither in a terminal phase nor being deleted."""
    return not is_pod_terminal(pod) and pod.metadata.deletion_timestamp is None


def active_pods(pods: Iterable[v1.Pod]) -> list[v1.Pod]:
    """Returns the active pods. ``is_pod_active`` is inlined for speed, because there may be thousands of pods."""
    return [
        pod
        for pod in pods
        if pod.status.phase not in (SUCCEEDED, FAILED) and pod.metadata.deletion_timestamp is None
    ]


def is_mirror_pod(pod: v1.Pod) -> bool:
    """Whether the pod represents a static pod of a node."""
    return MIRROR_POD_ANNOTATION in pod.metadata.annotations


def is_in_process_component(pod: v1.Pod) -> bool:
    return pod.metadata.annotations.get(CONFIG_SOURCE_ANNOTATION) == IN_PROCESS_SOURCE and is_mirror_pod(pod)


def is_static_pod(pod: v1.Pod) -> bool:
    """Returns whether the pod is a static pod or the mirror pod of one."""
    return pod.metadata.annotations.get(CONFIG_SOURCE_ANNOTATION, "api") != "api"


def deletion_cost(annotations: Mapping[str, str]) -> int | None:
    """Returns the pod deletion cost, which orders ReplicaSet scale-down (KEP-2255), or None if it is malformed."""
    text = annotations.get(DELETION_COST_ANNOTATION)
    if text is None:
        return 0
    if not _DELETION_COST_PATTERN.fullmatch(text) or not -(2**31) <= int(text) < 2**31:
        return None
    return int(text)


def iter_all_containers(spec: v1.PodSpec) -> Iterator[tuple[str, int, v1.Container | v1.EphemeralContainer]]:
    """Yields (list field name, index, container) for every container, in upstream's visiting order."""
    for i, container in enumerate(spec.init_containers):
        yield "initContainers", i, container
    for i, container in enumerate(spec.containers):
        yield "containers", i, container
    for i, ephemeral in enumerate(spec.ephemeral_containers):
        yield "ephemeralContainers", i, ephemeral


def host_ports(spec: v1.PodSpec) -> list[v1.ContainerPort]:
    """Returns the ports of the pod's containers and sidecars that set a hostPort."""
    return [
        port for container in _containers_and_sidecars(spec) for port in container.ports if port.host_port > 0
    ]


def _containers_and_sidecars(spec: v1.PodSpec) -> tuple[v1.Container, ...]:
    return (*spec.containers, *(each for each in spec.init_containers if each.restart_policy == "Always"))


def find_port(pod: v1.Pod, port: int | str, protocol: str = "TCP") -> int | None:
    """Resolves a target port to a number. A named port is looked up in the containers and sidecars."""
    if isinstance(port, int):
        return port
    for container in _containers_and_sidecars(pod.spec):
        for candidate in container.ports:
            if candidate.name == port and candidate.protocol == protocol:
                return candidate.container_port
    return None


def pod_group_key(pod: v1.Pod) -> str | None:
    """Returns the ``namespace/name`` of the pod's PodGroup, or None if the pod is not in a group."""
    group = pod.spec.scheduling_group
    if group is None or not group.pod_group_name:
        return None
    return f"{pod.metadata.namespace}/{group.pod_group_name}"


def has_ephemeral_volume(pod: v1.Pod) -> bool:
    for volume in pod.spec.volumes:  # noqa: SIM110  # `any` takes twice as long, and there are many pods
        if volume.ephemeral is not None:
            return True
    return False


def running_since(pod: v1.Pod, container: str) -> Time | None:
    """Returns when the container has started, or None if it is not running."""
    for each in (*pod.status.container_statuses, *pod.status.init_container_statuses):
        if each.name == container:
            return None if each.state.running is None else each.state.running.started_at
    return None
