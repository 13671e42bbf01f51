"""Converts a runtime container status to an API container status. Does no I/O.

Semantics: ``convertToAPIContainerStatuses`` of pkg/kubelet/kubelet_pods.go.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from msgspec import Struct

from kube.api.types.core_v1 import (
    Container,
    ContainerStateRunning,
    ContainerStateTerminated,
    ContainerStateWaiting,
    ContainerUser,
    LinuxContainerUser,
    Pod,
    VolumeMount,
    VolumeMountStatus,
)
from kube.api.types.core_v1 import ContainerState as ApiState
from kube.api.types.core_v1 import ContainerStatus as ApiStatus
from kube.apimachinery.meta.struct import EMPTY_MAP
from kube.apimachinery.time import Time, time_from_unix_seconds
from kube.base.cache import memoize, memoize_recent_calls
from kube.cri.interface import ContainerState, ContainerStatus
from kube.cri.interface import PodStatus as RuntimeStatus
from kube.cri.linux import LinuxContainerUser as RuntimeUser
from kube.kubelet.container import RECURSIVE_READ_ONLY_MODES, RESTARTING_ALL_CONTAINERS
from kube.kubelet.containers.prober import ContainerProbes
from kube.kubelet.pods.resize import PendingPodResize

CONTAINER_STATUS_UNKNOWN: Final = "ContainerStatusUnknown"
CREATING: Final = ApiState(waiting=ContainerStateWaiting(reason="ContainerCreating"))
INITIALIZING: Final = ApiState(waiting=ContainerStateWaiting(reason="PodInitializing"))
LOST_CONTAINER_STATE: Final = ApiState(
    terminated=ContainerStateTerminated(
        reason=CONTAINER_STATUS_UNKNOWN,
        message="The container could not be located when the pod was terminated",
        exit_code=137,
    )
)
_LOST_ON_POD_DELETION_STATE: Final = ApiState(
    terminated=ContainerStateTerminated(
        reason=CONTAINER_STATUS_UNKNOWN,
        message="The container could not be located when the pod was deleted.  The container used to be Running",
        exit_code=137,
    )
)
_RESTART_ALL_MESSAGE: Final = "The container is removed because RestartAllContainers in place"
_RESTART_ALL_WAITING_STATE: Final = ApiState(
    waiting=ContainerStateWaiting(reason=RESTARTING_ALL_CONTAINERS, message=_RESTART_ALL_MESSAGE)
)
_RESTART_ALL_TERMINATED_STATE: Final = ApiState(
    terminated=ContainerStateTerminated(
        reason=RESTARTING_ALL_CONTAINERS, message=_RESTART_ALL_MESSAGE, exit_code=137
    )
)
_NO_STATE: Final = ApiState()

WaitingReasons = Mapping[str, tuple[str, str]]
"""Maps each waiting container's name to the reason and message (upstream's reason cache)."""


class PodStatusInputs(Struct, frozen=True):
    """The inputs to a pod's status, besides the pod itself."""

    runtime: RuntimeStatus
    runtime_name: str
    host_ip: str
    waiting: WaitingReasons
    probes: Mapping[str, ContainerProbes]
    recursive_read_only: bool = True
    """Whether the runtime supports recursive read-only mounts."""
    terminal: bool = False
    """Whether the pod's containers will never be started again."""
    ended: tuple[str, str, str] | None = None
    """Overrides the pod's (phase, reason, message), for example after its deadline."""
    resetting: bool = False
    """Whether all containers are being removed for RestartAllContainers."""
    removed: Mapping[str, int] = EMPTY_MAP
    """Maps the name of each container that RestartAllContainers removed to its last attempt number."""
    replaced: Mapping[str, str] = EMPTY_MAP
    """Maps container names to the IDs of instances that were killed because their image changed."""
    resize: PendingPodResize | None = None
    """The pod's unfinished resize, if any."""


def build_api_container_status(
    pod: Pod,
    container: Container,
    old: Sequence[ApiStatus],
    initial: ApiState,
    facts: PodStatusInputs,
    *,
    ends: bool = False,
) -> ApiStatus:
    """Builds a container's API status.

    Set ``ends`` for a regular (non-sidecar) init container, which is ready once it exits with code 0.
    """
    known = facts.runtime.find_container_status(container.name)
    before = next((status for status in old if status.name == container.name), None)
    waiting = facts.waiting.get(container.name)
    if known is None:
        return _status_for_unknown_container(pod, container, before, waiting, facts, initial=initial)
    replaced = facts.replaced and facts.replaced.get(known.name) == known.id
    if replaced and waiting is None and before is not None and not facts.terminal:
        return before  # keep the old status until the new container starts or fails
    return _convert_runtime_status(container, known, before, waiting, facts, initial=initial, ends=ends)


def _status_for_unknown_container(
    pod: Pod,
    container: Container,
    before: ApiStatus | None,
    waiting: tuple[str, str] | None,
    facts: PodStatusInputs,
    *,
    initial: ApiState,
) -> ApiStatus:
    """Builds the status of a container that the runtime doesn't know: it was never created, was lost, or was
    removed.
    """
    state, last, restarts = initial, _NO_STATE, 0
    removed = facts.removed.get(container.name)
    if removed is not None:
        state, last, restarts = _RESTART_ALL_WAITING_STATE, _RESTART_ALL_TERMINATED_STATE, removed + 1
    elif before is not None:
        last, restarts = before.last_state, before.restart_count
        if before.state.terminated is not None:
            if waiting is None:
                return before
            last = before.state
        elif before.state.running is not None and pod.metadata.deletion_timestamp is None:
            last, restarts = _LOST_ON_POD_DELETION_STATE, restarts + 1
    return ApiStatus(
        name=container.name,
        image=container.image,
        state=state if waiting is None else _waiting_state(waiting),
        last_state=last,
        restart_count=restarts,
        started=False,
        volume_mounts=_volume_mount_statuses(container.volume_mounts, facts.recursive_read_only),
    )


def _convert_runtime_status(
    container: Container,
    known: ContainerStatus,
    before: ApiStatus | None,
    waiting: tuple[str, str] | None,
    facts: PodStatusInputs,
    *,
    initial: ApiState,
    ends: bool,
) -> ApiStatus:
    container_id = f"{facts.runtime_name}://{known.id}"
    state = _to_api_container_state(known, container_id, initial)
    last = _last_termination_state(known, before, facts)
    if waiting is not None and state.terminated is not None and not facts.terminal:
        last, state = state, _waiting_state(waiting)
    elif waiting is not None and state.waiting is not None:  # created, but failed to start
        state = _waiting_state(waiting)
    running = state.running is not None
    probes = facts.probes.get(known.id) if running else None
    if ends:
        ready = known.state is ContainerState.EXITED and known.exit_code == 0
    else:
        ready = running and (probes is None or probes.ready)
    resources = container.resources
    return ApiStatus(
        name=container.name,
        state=state,
        last_state=last,
        ready=ready,
        restart_count=known.attempt,
        image=known.image,
        image_id=known.image_ref,
        container_id=container_id,
        started=running and (probes is None or probes.has_passed_startup_probe),
        allocated_resources=resources.requests,
        resources=resources
        if facts.resize is None
        else facts.resize.get_actuated_resources(container, known.id),
        volume_mounts=_volume_mount_statuses(container.volume_mounts, facts.recursive_read_only),
        user=None if known.user is None else _convert_user(known.user),
        stop_signal=None if container.lifecycle is None else container.lifecycle.stop_signal,
    )


@memoize(1024)
def _convert_user(user: RuntimeUser) -> ContainerUser:
    return ContainerUser(
        linux=LinuxContainerUser(uid=user.uid, gid=user.gid, supplemental_groups=user.supplemental_groups)
    )


def _to_api_container_state(known: ContainerStatus, container_id: str, initial: ApiState) -> ApiState:
    if known.state is ContainerState.RUNNING:
        return _running_state(time_from_unix_seconds(known.started_at))
    if known.state is ContainerState.EXITED:
        return ApiState(terminated=_terminated_state(known, container_id))
    return initial


@memoize(1024)
def _running_state(since: Time) -> ApiState:
    """Returns a running state. The result is cached so that containers that start together share it."""
    return ApiState(running=ContainerStateRunning(started_at=since))


def _terminated_state(known: ContainerStatus, container_id: str) -> ContainerStateTerminated:
    return ContainerStateTerminated(
        exit_code=known.exit_code,
        reason=known.reason,
        message=known.message,
        started_at=time_from_unix_seconds(
            known.started_at
        ),  # like upstream, this is 1970 if the container never ran
        finished_at=time_from_unix_seconds(known.finished_at),
        container_id=container_id,
    )


def _last_termination_state(
    known: ContainerStatus, before: ApiStatus | None, facts: PodStatusInputs
) -> ApiState:
    """Returns the container's last termination state. If the runtime has removed the previous instance, the
    state comes from the old API status.
    """
    if known.attempt and (previous := _find_previous_instance(facts.runtime, known)) is not None:
        return ApiState(terminated=_terminated_state(previous, f"{facts.runtime_name}://{previous.id}"))
    if facts.removed.get(known.name) == known.attempt - 1:
        return _RESTART_ALL_TERMINATED_STATE
    if before is None:
        return _NO_STATE
    # A different ID means that the old status describes an earlier instance of the container. Use
    # ``endswith``, because a pod copied from a real cluster has another ``runtime://`` prefix.
    if before.container_id and not before.container_id.endswith(known.id):
        if before.state.terminated is not None:
            return before.state
        if before.state.running is not None:
            return _LOST_ON_POD_DELETION_STATE
    return before.last_state


def _find_previous_instance(runtime: RuntimeStatus, known: ContainerStatus) -> ContainerStatus | None:
    for status in runtime.containers:
        if status.name == known.name and status is not known and status.state is ContainerState.EXITED:
            return status
    return None


def _waiting_state(waiting: tuple[str, str]) -> ApiState:
    return ApiState(waiting=ContainerStateWaiting(reason=waiting[0], message=waiting[1]))


@memoize_recent_calls
def _volume_mount_statuses(
    mounts: tuple[VolumeMount, ...], recursive_read_only: bool
) -> tuple[VolumeMountStatus, ...]:
    """Builds the volume mount statuses. The result is cached, so pods from the same template share it."""
    enabled = RECURSIVE_READ_ONLY_MODES if recursive_read_only else ()
    return tuple(
        VolumeMountStatus(
            name=mount.name,
            mount_path=mount.mount_path,
            read_only=mount.read_only,
            recursive_read_only=("Enabled" if mount.recursive_read_only in enabled else "Disabled")
            if mount.read_only
            else None,
        )
        for mount in mounts
    )
