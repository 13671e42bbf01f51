"""Restores a pod's containers in a simulated runtime from the pod's API status, so that the pods of a copied
cluster keep running. Does no I/O.
"""

from collections.abc import Iterator, Mapping

from kube.api.helpers.pods import is_phase_terminal
from kube.api.types.core_v1 import Container, Pod
from kube.api.types.core_v1 import ContainerState as ApiState
from kube.api.types.core_v1 import ContainerStatus as ApiStatus
from kube.api.validation.checks import normalize_ips
from kube.apimachinery.time import Time, to_seconds
from kube.cri.interface import (
    CONTAINER_TYPE,
    RESTART_POLICY,
    ContainerConfig,
    ContainerState,
    ContainerStatus,
    PodSandboxConfig,
    PodSandboxStatus,
    SandboxState,
)
from kube.cri.linux import DEFAULT_CONTAINER, LinuxContainerConfig
from kube.cri.simulated.runtime import SimulatedRuntime
from kube.kubelet.container import all_containers, ephemeral_containers, find_container_status, is_sidecar
from kube.kubelet.containers.linux_resources import build_linux_container_resources
from kube.kubelet.node.runtime_helper import iter_simulated_mounts, iter_statically_known_env_vars


def resume_pod(runtime: SimulatedRuntime, pod: Pod, script: Mapping[str, str]) -> None:
    """Restores the pod's sandbox and containers in the runtime, unless the pod has not started yet."""
    metadata, has_ended = pod.metadata, is_phase_terminal(pod.status.phase)
    containers = [
        (_build_container_config(pod, container, type_, script), run)
        for container, type_, status in containers_with_status(pod)
        for run in _current_and_previous_statuses(metadata.uid, container, status)
    ]
    ips = () if pod.spec.host_network or has_ended else normalize_ips(each.ip for each in pod.status.pod_ips)
    if not containers and not ips:
        return
    state = SandboxState.NOT_READY if has_ended else SandboxState.READY
    sandbox = PodSandboxStatus(
        metadata.uid, metadata.uid, 0, state, _unix_seconds_or_zero(pod.status.start_time), ips
    )
    names = tuple(each.name for each in all_containers(pod.spec))
    config = PodSandboxConfig(
        metadata.name, metadata.uid, metadata.namespace, annotations=script, container_names=names
    )
    runtime.restore_pod(sandbox, config, containers)


def containers_with_status(pod: Pod) -> Iterator[tuple[Container, str, ApiStatus]]:
    """Yields (container, type, status) for each container that has a status. The type is a CONTAINER_TYPE value."""
    spec, status = pod.spec, pod.status
    for containers, type_, statuses in (
        (spec.init_containers, "init", status.init_container_statuses),
        (spec.containers, "regular", status.container_statuses),
        (ephemeral_containers(spec), "ephemeral", status.ephemeral_container_statuses),
    ):
        for each in containers:
            if (found := find_container_status(statuses, each.name)) is not None:
                yield each, "sidecar" if type_ == "init" and is_sidecar(each) else type_, found


def _build_container_config(
    pod: Pod, container: Container, type_: str, script: Mapping[str, str]
) -> ContainerConfig:
    return ContainerConfig(
        name=container.name,
        image=container.image,
        image_ref="",
        command=container.command,
        args=container.args,
        envs=tuple(iter_statically_known_env_vars(pod, container)),
        mounts=tuple(iter_simulated_mounts(pod, container)),
        annotations={CONTAINER_TYPE: type_, RESTART_POLICY: pod.spec.restart_policy},
        linux=LinuxContainerConfig(build_linux_container_resources(pod, container, 0))
        if script
        else DEFAULT_CONTAINER,
    )


def _current_and_previous_statuses(
    uid: str, container: Container, status: ApiStatus
) -> Iterator[ContainerStatus]:
    """Yields the runtime statuses of the container's latest run and the run before it. While a container
    waits to restart, its latest run is in ``lastState``.
    """
    attempt = status.restart_count
    for state in (status.state, status.last_state):
        own = status.container_id or f"{uid}-{container.name}"  # pods managed by KWOK have no container IDs
        id_ = own if state.terminated is None else state.terminated.container_id
        if id_ and attempt >= 0 and (state.running or state.terminated):
            yield _to_runtime_status(container, status, state, id_.rpartition("://")[2], attempt)
            attempt -= 1


def _to_runtime_status(
    container: Container, status: ApiStatus, state: ApiState, id_: str, attempt: int
) -> ContainerStatus:
    ended, either = state.terminated, state.terminated or state.running
    assert either is not None
    return ContainerStatus(
        id=id_,
        name=container.name,
        attempt=attempt,
        state=ContainerState.RUNNING if ended is None else ContainerState.EXITED,
        created_at=_unix_seconds_or_zero(either.started_at),
        image=status.image,
        image_ref=status.image_id,
        started_at=_unix_seconds_or_zero(either.started_at),
        finished_at=0.0 if ended is None else _unix_seconds_or_zero(ended.finished_at),
        exit_code=0 if ended is None else ended.exit_code,
        reason="" if ended is None else ended.reason,
        message="" if ended is None else ended.message,
        user_specified_image=container.image,
    )


def _unix_seconds_or_zero(time: Time | None) -> float:
    return 0.0 if time is None else to_seconds(time)
