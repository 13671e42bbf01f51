"""Computes a pod's phase from its container statuses. Does no I/O.

Semantics: ``getPhase`` of pkg/kubelet/kubelet_pods.go.
"""

from collections.abc import Mapping

from kube.api.helpers.pods import FAILED, PENDING, RUNNING, SUCCEEDED
from kube.api.helpers.restarts import should_restart
from kube.api.types.core_v1 import Container, ContainerStateTerminated, ContainerStatus, PodSpec
from kube.kubelet.container import RESTARTING_ALL_CONTAINERS, is_sidecar


def pod_phase(
    spec: PodSpec, statuses: Mapping[str, ContainerStatus], *, terminal: bool, initialized: bool
) -> str:
    """Returns the pod's phase. ``terminal`` is true if no container will restart. ``initialized`` is true if
    a regular container has started.
    """
    pending_init = False
    for container in spec.init_containers:
        status = statuses.get(container.name)
        if is_sidecar(container):
            pending_init |= not initialized and _is_pending_sidecar(status)
            continue
        ended = None if status is None else status.state.terminated
        if ended is None and status is not None and status.state.waiting is not None:
            ended = status.last_state.terminated
        if ended is None:
            pending_init = True
        elif ended.exit_code and not _will_restart(container, spec, ended):
            return FAILED
    if pending_init:
        return PENDING
    return _phase_from_regular_containers(spec, statuses, terminal=terminal)


def _will_restart(container: Container, spec: PodSpec, ended: ContainerStateTerminated) -> bool:
    return ended.reason == RESTARTING_ALL_CONTAINERS or should_restart(container, spec, ended.exit_code)


def _is_pending_sidecar(status: ContainerStatus | None) -> bool:
    if status is None:
        return False
    if status.state.running is not None:
        return not status.started
    return status.state.waiting is not None and status.last_state.terminated is None


def _phase_from_regular_containers(
    spec: PodSpec, statuses: Mapping[str, ContainerStatus], *, terminal: bool
) -> str:
    running = stopped = succeeded = restartable = unknown = 0
    for container in spec.init_containers:
        status = statuses.get(container.name)
        if is_sidecar(container) and status is not None and status.state.running is not None:
            running += 1
    for container in spec.containers:
        status = statuses.get(container.name)
        if status is None:
            unknown += 1
            continue
        state = status.state
        ended = state.terminated
        if state.running is not None:
            running += 1
            continue
        if ended is not None and ended.exit_code == 0:
            succeeded += 1
        if ended is None and state.waiting is not None:
            ended = status.last_state.terminated
            if ended is None:
                return PENDING
        if ended is None:
            unknown += 1
            continue
        stopped += 1
        restartable += _will_restart(container, spec, ended)
    if unknown or not (running or stopped):
        return PENDING
    if running or (restartable and not terminal):
        return RUNNING
    return SUCCEEDED if stopped == succeeded else FAILED
