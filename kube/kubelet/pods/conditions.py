"""Computes the pod conditions that the kubelet owns. Does no I/O.

Semantics: pkg/kubelet/status/generate.go, KEP-580 (readiness gates), KEP-3085 (PodReadyToStartContainers),
KEP-5067 (observedGeneration).
"""

from collections.abc import Mapping, Sequence
from typing import Final

from kube.api.helpers.pods import (
    CONTAINERS_READY,
    FAILED,
    POD_INITIALIZED,
    POD_READY,
    POD_READY_TO_START_CONTAINERS,
    POD_SCHEDULED,
    SUCCEEDED,
)
from kube.api.helpers.restarts import has_restart_all_containers_rule
from kube.api.helpers.simulated_exits import NEVER_EXITS
from kube.api.types.core_v1 import ContainerStatus, Pod, PodCondition, PodSpec
from kube.apimachinery.time import Time
from kube.base.cache import memoize
from kube.kubelet.container import is_sidecar

POD_COMPLETED: Final = "PodCompleted"
POD_FAILED: Final = "PodFailed"
CONTAINERS_NOT_READY: Final = "ContainersNotReady"
CONTAINERS_NOT_INITIALIZED: Final = "ContainersNotInitialized"
READINESS_GATES_NOT_READY: Final = "ReadinessGatesNotReady"

ALL_CONTAINERS_RESTARTING: Final = "AllContainersRestarting"
RESIZE_PENDING: Final = "PodResizePending"
RESIZE_IN_PROGRESS: Final = "PodResizeInProgress"

KUBELET_CONDITIONS: Final = (
    POD_READY_TO_START_CONTAINERS,
    POD_INITIALIZED,
    POD_READY,
    CONTAINERS_READY,
    POD_SCHEDULED,
    ALL_CONTAINERS_RESTARTING,
    RESIZE_PENDING,
    RESIZE_IN_PROGRESS,
    NEVER_EXITS,
)
"""The pod conditions that the kubelet owns. AllContainersRestarting is set only on pods with a
RestartAllContainers rule.
"""

ConditionState = tuple[bool, str, str]
"""A condition's (status, reason, message)."""

CONDITION_TRUE: Final[ConditionState] = (True, "", "")
NO_SANDBOX: Final[ConditionState] = (False, "PodSandboxNotReady", "no pod sandbox exists")
STOPPED_SANDBOX: Final[ConditionState] = (False, "PodSandboxNotReady", "pod sandbox is not ready")


def build_pod_conditions(
    pod: Pod,
    statuses: Mapping[str, ContainerStatus],
    phase: str,
    old: Sequence[PodCondition],
    now: Time,
    *,
    sandbox: ConditionState,
    initialized: bool,
    resetting: bool = False,
    resizing: tuple[PodCondition, ...] = (),
) -> tuple[PodCondition, ...]:
    """Returns the pod's existing conditions from other components, followed by the kubelet's conditions."""
    foreign = tuple(each for each in pod.status.conditions if each.type not in KUBELET_CONDITIONS)
    containers_ready = _containers_ready_condition(pod.spec, statuses, phase)
    verdicts: tuple[ConditionState, ...] = (
        sandbox,
        _initialized_condition(pod.spec, statuses, phase, initialized=initialized),
        _pod_ready_condition(pod.spec, foreign, containers_ready)
        if containers_ready[0]
        else containers_ready,
        containers_ready,
        CONDITION_TRUE,
    )
    if has_restart_all_containers_rule(pod.spec):
        verdicts = (*verdicts, _containers_restarting_condition(phase, resetting=resetting))
    before = tuple(each for each in old if each.type in KUBELET_CONDITIONS)
    own = _build_kubelet_conditions(verdicts, before, pod.metadata.generation, now)
    return (*foreign, *resizing, *own) if foreign or resizing else own


@memoize(256)
def _build_kubelet_conditions(
    verdicts: tuple[ConditionState, ...], old: tuple[PodCondition, ...], generation: int, now: Time
) -> tuple[PodCondition, ...]:
    """Builds the kubelet's conditions. The result is cached so that pods that start together share it."""
    before = {each.type: each for each in old}
    return tuple(
        _build_condition(type_, verdict, before.get(type_), generation, now)
        for type_, verdict in zip(KUBELET_CONDITIONS, verdicts, strict=False)
    )


def _containers_restarting_condition(phase: str, *, resetting: bool) -> ConditionState:
    if phase in (SUCCEEDED, FAILED):
        return False, POD_COMPLETED if phase == SUCCEEDED else POD_FAILED, ""
    if resetting:
        return True, "RestartAllContainersStarted", "container exited with restart policy rule"
    return False, "", ""


def _build_condition(
    type_: str, verdict: ConditionState, old: PodCondition | None, generation: int, now: Time
) -> PodCondition:
    status = "True" if verdict[0] else "False"
    since = old.last_transition_time if old is not None and old.status == status else None
    return PodCondition(
        type=type_,
        observed_generation=generation,
        status=status,
        last_transition_time=since or now,
        reason=verdict[1],
        message=verdict[2],
    )


def _containers_ready_condition(
    spec: PodSpec, statuses: Mapping[str, ContainerStatus], phase: str
) -> ConditionState:
    if phase == FAILED:
        return False, POD_FAILED, ""
    wanted = [each.name for each in spec.init_containers if is_sidecar(each)]
    wanted += [each.name for each in spec.containers]
    unknown = [name for name in wanted if name not in statuses]
    if phase == SUCCEEDED and not unknown:
        return False, POD_COMPLETED, ""
    unready = [name for name in wanted if name in statuses and not statuses[name].ready]
    message = _format_containers_by_status(("unknown", unknown), ("unready", unready))
    return (False, CONTAINERS_NOT_READY, message) if message else CONDITION_TRUE


def _pod_ready_condition(
    spec: PodSpec, conditions: Sequence[PodCondition], otherwise: ConditionState
) -> ConditionState:
    if not spec.readiness_gates:
        return otherwise
    known = {each.type: each for each in conditions}
    complaints = []
    for gate in spec.readiness_gates:
        condition = known.get(gate.condition_type)
        if condition is None:
            complaints.append(
                f'corresponding condition of pod readiness gate "{gate.condition_type}" does not exist.'
            )
        elif condition.status != "True":
            complaints.append(
                f'the status of pod readiness gate "{gate.condition_type}" is not "True", but {condition.status}'
            )
    return (False, READINESS_GATES_NOT_READY, ", ".join(complaints)) if complaints else otherwise


def _initialized_condition(
    spec: PodSpec, statuses: Mapping[str, ContainerStatus], phase: str, *, initialized: bool
) -> ConditionState:
    unknown = [each.name for each in spec.init_containers if each.name not in statuses]
    if phase == SUCCEEDED and not unknown:
        return True, POD_COMPLETED, ""
    if initialized or not spec.init_containers:
        return CONDITION_TRUE
    incomplete = []
    for container in spec.init_containers:
        status = statuses.get(container.name)
        if status is not None and not (status.started if is_sidecar(container) else status.ready):
            incomplete.append(container.name)
    message = _format_containers_by_status(("unknown", unknown), ("incomplete", incomplete))
    return (False, CONTAINERS_NOT_INITIALIZED, message) if message else CONDITION_TRUE


def _format_containers_by_status(*kinds: tuple[str, Sequence[str]]) -> str:
    return ", ".join(f"containers with {kind} status: [{' '.join(names)}]" for kind, names in kinds if names)
