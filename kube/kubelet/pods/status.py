"""Converts a pod's runtime status to its API status. Does no I/O.

Semantics: ``generateAPIPodStatus`` of pkg/kubelet/kubelet_pods.go, ``TerminatePod`` of
pkg/kubelet/status/status_manager.go.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from kube.api.helpers.pods import FAILED, PENDING, is_phase_terminal
from kube.api.helpers.qos import get_pod_qos_class
from kube.api.helpers.resources import derive_missing_pod_limits, pod_requests, to_amounts, to_quantities
from kube.api.helpers.restarts import should_restart
from kube.api.types.core_v1 import (
    Container,
    HostIP,
    NodeAllocatableResourceClaimStatus,
    Pod,
    PodIP,
    PodSpec,
    PodStatus,
    ResourceRequirements,
)
from kube.api.types.core_v1 import ContainerState as ApiState
from kube.api.types.core_v1 import ContainerStatus as ApiStatus
from kube.apimachinery.quantity import Quantity
from kube.apimachinery.time import time_from_unix_seconds
from kube.base.cache import memoize, memoize_recent_calls
from kube.cri.interface import SandboxState
from kube.kubelet.container import ephemeral_containers, is_sidecar
from kube.kubelet.pods.conditions import (
    CONDITION_TRUE,
    NO_SANDBOX,
    STOPPED_SANDBOX,
    ConditionState,
    build_pod_conditions,
)
from kube.kubelet.pods.container_status import (
    CREATING,
    INITIALIZING,
    LOST_CONTAINER_STATE,
    PodStatusInputs,
    build_api_container_status,
)
from kube.kubelet.pods.phase import pod_phase
from kube.kubelet.pods.resize import replace_container_resources

_NO_RESOURCES: Final = ResourceRequirements()


def generate_pod_status(pod: Pod, old: PodStatus, facts: PodStatusInputs, now: float) -> PodStatus:
    """Builds the pod's API status. ``old`` is the status that the kubelet last wrote, or else the pod's
    current status. Fields owned by other components are copied from the pod.
    """
    moment = time_from_unix_seconds(now)
    spec = pod.spec
    initial = INITIALIZING if spec.init_containers else CREATING
    regular = [
        build_api_container_status(pod, each, old.container_statuses, initial, facts)
        for each in spec.containers
    ]
    init: list[ApiStatus] = []
    by_name = {each.name: each for each in regular}
    initialized = _any_container_started(regular)
    if spec.init_containers:
        init = [
            build_api_container_status(
                pod, each, old.init_container_statuses, initial, facts, ends=not is_sidecar(each)
            )
            for each in spec.init_containers
        ]
        by_name.update({each.name: each for each in init})
    if len(regular) > 1:
        regular.sort(key=_container_name)
    phase, reason, message = _resolve_phase_reason_and_message(
        pod, old, facts, pod_phase(spec, by_name, terminal=facts.terminal, initialized=initialized)
    )
    ip, ips = _pod_ips(pod, old, facts)
    allocated = actuated = _pod_level_resources_for_status(pod)
    if facts.resize is not None:
        actuated = _pod_level_resources_for_status(replace_container_resources(pod, facts.resize.actuated))
    return replace(
        pod.status,
        observed_generation=pod.metadata.generation,
        phase=phase,
        reason=reason,
        message=message,
        conditions=build_pod_conditions(
            pod,
            by_name,
            phase,
            old.conditions,
            moment,
            sandbox=_build_sandbox_ready_condition(facts),
            initialized=initialized,
            resetting=facts.resetting,
            resizing=() if facts.resize is None or facts.terminal else facts.resize.conditions,
        ),
        host_ip=facts.host_ip,
        host_ips=_host_ips(facts.host_ip),
        pod_ip=ip,
        pod_ips=ips,
        start_time=old.start_time or pod.status.start_time or moment,
        init_container_statuses=tuple(init),
        container_statuses=tuple(regular),
        ephemeral_container_statuses=_ephemeral_container_statuses(pod, old, initial, facts),
        qos_class=get_pod_qos_class(pod),
        allocated_resources=allocated.requests,
        resources=actuated,
    )


def _pod_level_resources_for_status(pod: Pod) -> ResourceRequirements:
    """Returns the pod-level resources for the status (KEP-5419). Container limits add up to a pod limit only
    if every container limits that resource.
    """
    spec, claims = pod.spec, pod.status.node_allocatable_resource_claim_statuses
    return _compute_pod_resources(
        spec.containers, spec.init_containers, spec.resources, spec.overhead, claims
    )


@memoize_recent_calls
def _compute_pod_resources(
    containers: tuple[Container, ...],
    init_containers: tuple[Container, ...],
    resources: ResourceRequirements | None,
    overhead: Mapping[str, Quantity],
    claims: tuple[NodeAllocatableResourceClaimStatus, ...],
) -> ResourceRequirements:
    """Computes the pod-level resources for the status. The result is cached, so pods from the same template
    share it.
    """
    spec = PodSpec(
        containers=containers, init_containers=init_containers, resources=resources, overhead=overhead
    )
    pod = Pod(spec=spec, status=PodStatus(node_allocatable_resource_claim_statuses=claims))
    if spec.resources is None and not spec.overhead:
        for container in (*spec.containers, *spec.init_containers):
            if container.resources.requests or container.resources.limits:
                break
        else:
            return _NO_RESOURCES
    limits = derive_missing_pod_limits(spec) | to_amounts(
        {} if spec.resources is None else spec.resources.limits
    )
    return _cached_resource_requirements(tuple(pod_requests(pod).items()), tuple(limits.items()))


@memoize(1024)
def _cached_resource_requirements(
    requests: tuple[tuple[str, int], ...], limits: tuple[tuple[str, int], ...]
) -> ResourceRequirements:
    """Builds the resource requirements. The result is cached so that identical pods share it."""
    return ResourceRequirements(requests=to_quantities(dict(requests)), limits=to_quantities(dict(limits)))


def _ephemeral_container_statuses(
    pod: Pod, old: PodStatus, initial: ApiState, facts: PodStatusInputs
) -> tuple[ApiStatus, ...]:
    """Returns the statuses of the ephemeral containers. They are never ready, and don't affect the pod's phase."""
    if not pod.spec.ephemeral_containers:
        return ()
    found = [
        build_api_container_status(pod, each, old.ephemeral_container_statuses, initial, facts)
        for each in ephemeral_containers(pod.spec)
    ]
    return tuple(replace(each, ready=False, started=None) for each in sorted(found, key=_container_name))


def _container_name(status: ApiStatus) -> str:
    return status.name


@memoize(1024)
def _host_ips(address: str) -> tuple[HostIP, ...]:
    return (HostIP(ip=address),)


def build_rejected_pod_status(pod: Pod, reason: str, message: str, now: float) -> PodStatus:
    """The status of a pod that the node does not admit."""
    return replace(
        pod.status,
        observed_generation=pod.metadata.generation,
        phase=FAILED,
        reason=reason,
        message=f"Pod was rejected: {message}",
        start_time=pod.status.start_time or time_from_unix_seconds(now),
        qos_class=get_pod_qos_class(pod),
    )


def build_terminal_pod_status(status: PodStatus) -> PodStatus:
    """Returns the final status of a pod whose containers have stopped. Containers for which the runtime has
    no result are reported as terminated with the reason ContainerStatusUnknown.
    """
    containers, init = status.container_statuses, status.init_container_statuses
    if _any_container_started(containers):
        containers = tuple(_mark_terminated(each) for each in containers)
        init = tuple(_mark_terminated(each) for each in init)
    elif init:
        reached = max((i for i, each in enumerate(init) if _has_container_run(each)), default=-1)
        init = tuple(_mark_terminated(each) if i <= reached else each for i, each in enumerate(init))
    phase = status.phase if is_phase_terminal(status.phase) else FAILED
    return replace(status, container_statuses=containers, init_container_statuses=init, phase=phase)


def build_stopped_pod_status(pod: Pod, status: PodStatus) -> PodStatus:
    """Returns the status of a pod that has stopped with its node, and is Pending until the node starts it again."""
    specs = {each.name: each for each in pod.spec.containers}

    def await_restart(old: ApiStatus) -> ApiStatus:
        ended = old.state.terminated
        if ended is None or not should_restart(specs[old.name], pod.spec, ended.exit_code):
            return old
        restarts = old.restart_count + 1
        return replace(old, state=CREATING, last_state=old.state, container_id="", restart_count=restarts)

    containers = tuple(map(await_restart, status.container_statuses))
    return replace(status, phase=PENDING, container_statuses=containers)


def _mark_terminated(status: ApiStatus) -> ApiStatus:
    if status.state.terminated is not None:
        return status
    return replace(status, state=LOST_CONTAINER_STATE, ready=False, started=False)


def _has_container_run(status: ApiStatus) -> bool:
    state = status.state
    return (
        state.running is not None or state.terminated is not None or status.last_state.terminated is not None
    )


def _any_container_started(statuses: Sequence[ApiStatus]) -> bool:
    return any(_has_container_run(status) for status in statuses)


def _build_sandbox_ready_condition(facts: PodStatusInputs) -> ConditionState:
    sandbox = facts.runtime.sandbox
    if sandbox is None:
        return NO_SANDBOX
    return CONDITION_TRUE if sandbox.state is SandboxState.READY else STOPPED_SANDBOX


def _resolve_phase_reason_and_message(
    pod: Pod, old: PodStatus, facts: PodStatusInputs, computed: str
) -> tuple[str, str, str]:
    """Returns the pod's (phase, reason, message). A terminal phase never changes. The old reason and message
    are kept as long as the phase stays the same.
    """
    if facts.ended is not None:
        return facts.ended
    phase = computed
    for earlier in (pod.status, old):
        if is_phase_terminal(earlier.phase):
            phase = earlier.phase
            break
    if phase == old.phase:
        return phase, old.reason or pod.status.reason, old.message or pod.status.message
    return phase, "", ""


def _pod_ips(pod: Pod, old: PodStatus, facts: PodStatusInputs) -> tuple[str, tuple[PodIP, ...]]:
    if pod.spec.host_network:
        return facts.host_ip, (PodIP(ip=facts.host_ip),)
    sandbox = facts.runtime.sandbox
    if sandbox is not None and sandbox.ips:
        return sandbox.ips[0], tuple(PodIP(ip=ip) for ip in sandbox.ips)
    if facts.terminal:
        return old.pod_ip, old.pod_ips
    return "", ()
