"""Tracks the in-place resize of a running pod (KEP-1287). Does no I/O.

Semantics: pkg/kubelet/allocation, the resize conditions of pkg/kubelet/status, and the messages of
pkg/kubelet/events.

A pod keeps its old resources until the new resources fit on its node.
"""

from collections.abc import Collection, Mapping
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from kube.api.types.core_v1 import Container, Pod, PodCondition, ResourceRequirements
from kube.apimachinery.meta.accessor import find_condition
from kube.apimachinery.time import time_from_unix_seconds
from kube.cri.interface import ContainerState, PodStatus
from kube.kubelet.pods.conditions import RESIZE_IN_PROGRESS, RESIZE_PENDING

DEFERRED: Final = "Deferred"
INFEASIBLE: Final = "Infeasible"
_POD_LEVEL_KEY: Final = ""

ResourcesByContainer = Mapping[str, ResourceRequirements | None]
"""Maps each container name to its resources. Pod-level resources are stored under the empty string."""


def resources_by_container(pod: Pod) -> ResourcesByContainer:
    spec = pod.spec
    return {
        _POD_LEVEL_KEY: spec.resources,
        **{each.name: each.resources for each in _resizable_containers(pod)},
    }


def replace_container_resources(pod: Pod, wanted: ResourcesByContainer) -> Pod:
    """Returns a copy of the pod with the resources in ``wanted``."""

    def resize_containers(containers: Collection[Container]) -> tuple[Container, ...]:
        return tuple(replace(each, resources=wanted.get(each.name) or each.resources) for each in containers)

    spec = pod.spec
    changed = replace(
        spec,
        resources=wanted.get(_POD_LEVEL_KEY),
        containers=resize_containers(spec.containers),
        init_containers=resize_containers(spec.init_containers),
    )
    return replace(pod, spec=changed)


def restore_allocated_resources(pod: Pod) -> ResourcesByContainer | None:
    """Returns the resources that were allocated to the pod before the kubelet restarted, or None if the pod
    has no pending resize.
    """
    if find_condition(pod.status.conditions, RESIZE_PENDING) is None:
        return None
    status = pod.status
    known = {each.name: each for each in (*status.init_container_statuses, *status.container_statuses)}
    found: dict[str, ResourceRequirements | None] = {_POD_LEVEL_KEY: pod.spec.resources}
    for container in _resizable_containers(pod):
        seen = known.get(container.name)
        if seen is not None and seen.resources is not None:
            found[container.name] = replace(seen.resources, requests=seen.allocated_resources)
    return found


class _RunningResources(NamedTuple):
    """A running container's resources, without and with the limits that it inherits from its pod."""

    own: ResourceRequirements
    effective: ResourceRequirements


class PendingPodResize:
    """One pod's unfinished in-place resize. ``granted`` holds the resources that the node has currently
    allocated to the pod's containers.
    """

    def __init__(self, granted: ResourcesByContainer) -> None:
        self.granted = granted
        self.actuated = granted
        """The resources that the pod had before the resize in progress."""
        self._former: dict[str, _RunningResources] = {}
        """The old resources of running containers that have not been resized yet, by container ID."""
        self._conditions: dict[str, PodCondition] = {}

    @property
    def conditions(self) -> tuple[PodCondition, ...]:
        return tuple(self._conditions.values())

    @property
    def is_pending(self) -> bool:
        return RESIZE_PENDING in self._conditions

    def get_actuated_resources(self, container: Container, container_id: str) -> ResourceRequirements:
        """Returns the resources with which this instance of the container runs."""
        former = self._former.get(container_id)
        return container.resources if former is None else former.own

    def mark_pending(self, pod: Pod, reason: str, why: str, now: float) -> bool:
        """Marks the resize as DEFERRED or INFEASIBLE. Returns whether an event should be recorded."""
        old = self._conditions.get(RESIZE_PENDING)
        self._set_condition(RESIZE_PENDING, pod.metadata.generation, reason, why, now)
        return old is None or (old.reason, old.observed_generation) != (reason, pod.metadata.generation)

    def mark_in_progress(self, pod: Pod, status: PodStatus, now: float) -> None:
        """Marks the resize as in progress. Call this once the new resources fit on the node. ``status`` is
        used to find the containers that still run with their old resources.
        """
        for container in _resizable_containers(pod):
            known, before = status.find_container_status(container.name), self.granted.get(container.name)
            if known is None or known.state is not ContainerState.RUNNING or before is None:
                continue
            former = self._former.setdefault(known.id, _inherit_limits(before, self.granted[_POD_LEVEL_KEY]))
            if former == _inherit_limits(container.resources, pod.spec.resources):
                del self._former[known.id]
        self.granted = resources_by_container(pod)
        self._conditions.clear()
        self._set_condition(RESIZE_IN_PROGRESS, pod.metadata.generation, "", "", now)

    def clear_pending_condition(self) -> None:
        """Removes the PodResizePending condition. Call this when the pod's spec was changed back to the
        resources that are already allocated.
        """
        self._conditions.pop(RESIZE_PENDING, None)

    def mark_failed(self, why: str, now: float) -> bool:
        """Records a failed resize in the PodResizeInProgress condition. Returns True if the error is new, so
        that the caller should record an event.
        """
        old = self._conditions.get(RESIZE_IN_PROGRESS)
        generation = 0 if old is None else old.observed_generation
        self._set_condition(RESIZE_IN_PROGRESS, generation, "Error", why, now)
        return old is None or old.message != why

    def containers_to_restart(self, pod: Pod, status: PodStatus) -> frozenset[str]:
        """Returns the IDs of the containers whose resizePolicy requires a restart for this resize."""
        found = []
        for container in _resizable_containers(pod):
            known = status.find_container_status(container.name)
            if known is not None and known.id in self._former and known.state is ContainerState.RUNNING:
                wanted = _inherit_limits(container.resources, pod.spec.resources)
                changed = _changed_resource_names(self._former[known.id].effective, wanted.effective)
                if any(
                    policy.restart_policy == "RestartContainer" and policy.resource_name in changed
                    for policy in container.resize_policy
                ):
                    found.append(known.id)
        return frozenset(found)

    def mark_containers_resized(self, left: Collection[str]) -> int | None:
        """Marks all containers as resized, except those whose IDs are in ``left``. If that completes the
        resize, returns the pod generation that requested it. Otherwise returns None.
        """
        self._former = {key: value for key, value in self._former.items() if key in left}
        if self._former or RESIZE_IN_PROGRESS not in self._conditions:
            return None
        self.actuated = self.granted
        return self._conditions.pop(RESIZE_IN_PROGRESS).observed_generation

    def _set_condition(self, type_: str, generation: int, reason: str, message: str, now: float) -> None:
        moment, old = time_from_unix_seconds(now), self._conditions.get(type_)
        self._conditions[type_] = PodCondition(
            type=type_,
            status="True",
            observed_generation=generation,
            last_probe_time=moment,
            last_transition_time=moment if old is None or old.reason != reason else old.last_transition_time,
            reason=reason,
            message=message,
        )


def format_resize_event_message(what: str, pod: Pod, generation: int, error: str = "") -> str:
    """Returns ``what`` followed by the containers' resources as JSON."""

    def summarize_containers(containers: Collection[Container]) -> list[object]:
        return [{"name": each.name, "resources": each.resources} for each in containers]

    summary = {
        "initContainers": summarize_containers(pod.spec.init_containers),
        "containers": summarize_containers(pod.spec.containers),
        "generation": generation,
        "error": error,
    }
    text = msgspec.json.encode({key: value for key, value in summary.items() if value}, enc_hook=dict)
    return f"{what}: {text.decode()}"


def _resizable_containers(pod: Pod) -> tuple[Container, ...]:
    return (*pod.spec.init_containers, *pod.spec.containers)


def _inherit_limits(own: ResourceRequirements, of_pod: ResourceRequirements | None) -> _RunningResources:
    return _RunningResources(
        own, own if of_pod is None else replace(own, limits={**of_pod.limits, **own.limits})
    )


def _changed_resource_names(old: ResourceRequirements, new: ResourceRequirements) -> frozenset[str]:
    pairs = ((old.limits, new.limits), (old.requests, new.requests))
    return frozenset(
        name for before, after in pairs for name in {*before, *after} if before.get(name) != after.get(name)
    )
