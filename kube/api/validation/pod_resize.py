"""Validates the pods/resize subresource, which changes the CPU and memory of running containers and pods.

Source of the semantics: pkg/apis/core/validation, KEP-1287, KEP-5419 (pod level).
"""

from collections.abc import Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from kube.api.helpers.pods import is_mirror_pod
from kube.api.helpers.qos import compute_pod_qos_with_gates, get_pod_qos_class
from kube.api.helpers.resources import is_restartable_init_container
from kube.api.types import core_v1 as v1
from kube.api.validation.pod import validate_metadata_and_spec
from kube.api.validation_base.equality import semantic_equal
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta_update
from kube.apimachinery.quantity import Quantity, parse_quantity

_RESIZABLE: Final = ("cpu", "memory")
_ONLY_CPU_MEMORY_MESSAGE: Final = "only cpu and memory resources are mutable"
_ONLY_CPU_MEMORY_INIT_MESSAGE: Final = (
    "only cpu and memory resources for init or sidecar containers are mutable"
)
_POD_LEVEL_DISABLED_MESSAGE: Final = "resize of pods with pod-level resources is forbidden when InPlacePodLevelResourcesVerticalScalingEnabled feature gate is disabled"
_INIT_RESTART_POLICY_MESSAGE: Final = (
    "non-sidecar init containers with a resize policy of RestartContainer cannot be resized"
)


def validate_pod_resize(new: v1.Pod, old: v1.Pod, field: Field) -> None:
    if refusal := _resize_forbidden_reason(old):
        field.forbidden(refusal)
        return
    if "InPlacePodLevelResourcesVerticalScaling" not in field.features and (
        _has_pod_level_resources(old.spec) or _has_pod_level_resources(new.spec)
    ):
        field.forbidden(
            _POD_LEVEL_DISABLED_MESSAGE
            if "1.35" in field.features
            else "pods with pod-level resources cannot be resized"
        )
        return
    validate_object_meta_update(new.metadata, old.metadata, field)
    validate_metadata_and_spec(new, field)
    if get_pod_qos_class(old) != compute_pod_qos_with_gates(new.spec, field.features):
        detail = "Pod QOS Class may not change as a result of resizing"
        field.child("spec").report_invalid(new.status.qos_class, detail)
    if not _node_supports_resize(old):
        field.child("spec").forbidden("Pod running on node without support for resize")
    after, before = new.spec, old.spec
    resources = after.resources
    if _has_pod_level_resources(before) or _has_pod_level_resources(after):
        resources = _mask_pod_level_resources(after.resources, before.resources, field.child("spec"))
    known = len(field.errors)
    _validate_container_order("containers", after.containers, before.containers, field.child("spec"))
    _validate_container_order(
        "initContainers", after.init_containers, before.init_containers, field.child("spec")
    )
    if len(field.errors) > known:
        return
    masked = replace(
        after,
        resources=resources,
        containers=tuple(map(_reset_container_cpu_and_memory, after.containers, before.containers)),
        init_containers=tuple(
            map(_reset_container_cpu_and_memory, after.init_containers, before.init_containers)
        ),
    )
    _validate_containers(after, before, masked, field.child("spec"))
    if "InPlacePodVerticalScalingMemoryBackedVolumes" in field.features:
        _validate_volumes(after.volumes, before.volumes, field.child("spec", "volumes"))
        masked = replace(masked, volumes=before.volumes)
    if not field.errors and not semantic_equal(masked, before):
        field.child("spec").forbidden(_ONLY_CPU_MEMORY_MESSAGE)


def _resize_forbidden_reason(pod: v1.Pod) -> str:
    if is_mirror_pod(pod):
        return "static pods cannot be resized"
    if pod.spec.os is not None and pod.spec.os.name == "windows":
        return "windows pods cannot be resized"
    return ""


def _node_supports_resize(pod: v1.Pod) -> bool:
    """Returns whether the pod's node supports resizing. Such a node reports the resources of running
    containers in the pod's status.
    """
    for status in pod.status.container_statuses:
        if status.state.running is not None:
            return status.resources is not None
    return True


def _has_pod_level_resources(spec: v1.PodSpec) -> bool:
    return spec.resources is not None and bool(spec.resources.requests or spec.resources.limits)


def _validate_container_order(
    name: str, new: Sequence[v1.Container], old: Sequence[v1.Container], field: Field
) -> None:
    path = field.child(name)
    if len(new) != len(old):
        path.forbidden(f"{name} may not be added or removed on resize")
        return
    for i, (after, before) in enumerate(zip(new, old, strict=True)):
        if after.name != before.name:
            path.index(i).child("name").forbidden(f"{name} may not be renamed or reordered on resize")


def _validate_containers(new: v1.PodSpec, old: v1.PodSpec, masked: v1.PodSpec, field: Field) -> None:
    """Checks that a resize changes only the CPU and memory of containers. ``masked`` is the new spec with CPU
    and memory reset to the old values.
    """
    for name, afters, befores in (
        ("initContainers", new.init_containers, old.init_containers),
        ("containers", new.containers, old.containers),
    ):
        for i, (after, before) in enumerate(zip(afters, befores, strict=True)):
            at = field.child(name).index(i).child("resources")
            _forbid_resource_removal(after.resources, before.resources, "resource", at)
            if "1.34" not in field.features:
                _forbid_lower_memory_limit(after, before, at.child("limits").key("memory"))
    for rest, before in zip(masked.containers, old.containers, strict=True):
        if not semantic_equal(rest, before):
            field.forbidden(_ONLY_CPU_MEMORY_MESSAGE)
    for i, before in enumerate(old.init_containers):
        at, after = field.child("initContainers").index(i), new.init_containers[i]
        if not semantic_equal(masked.init_containers[i], before):
            at.forbidden(_ONLY_CPU_MEMORY_INIT_MESSAGE)
        if not is_restartable_init_container(after) and not semantic_equal(after, before):
            if "InPlacePodVerticalScalingInitContainers" not in field.features:
                field.forbidden("resources for non-sidecar init containers are immutable")
                continue
            for policy in after.resize_policy:
                if policy.restart_policy == "RestartContainer":
                    at.forbidden(_INIT_RESTART_POLICY_MESSAGE)


def _forbid_lower_memory_limit(new: v1.Container, old: v1.Container, field: Field) -> None:
    policies = {each.resource_name: each.restart_policy for each in new.resize_policy}
    after, before = new.resources.limits.get("memory"), old.resources.limits.get("memory")
    if after is None or policies.get("memory") == "RestartContainer":
        return
    if before is None:
        field.forbidden("memory limits cannot be added unless resizePolicy is RestartContainer")
    elif parse_quantity(after) < parse_quantity(before):
        field.forbidden("memory limits cannot be decreased unless resizePolicy is RestartContainer")


def _validate_volumes(new: Sequence[v1.Volume], old: Sequence[v1.Volume], field: Field) -> None:
    """Only the size limit of a memory-backed emptyDir may change."""
    if len(new) != len(old):
        field.forbidden("volumes may not be added or removed on resize")
        return
    for (at, after), before in zip(field.iter_items(new), old, strict=True):
        given, held, masked = after.empty_dir, before.empty_dir, after
        if given is not None and held is not None:
            masked = replace(after, empty_dir=replace(given, size_limit=held.size_limit))
        if after.name != before.name:
            at.child("name").forbidden("volumes may not be renamed or reordered on resize")
        elif not semantic_equal(masked, before):
            at.forbidden("only sizeLimit of memory-backed emptyDir volumes is mutable on resize")
        elif given is not None and held is not None:
            wanted, present = (parse_quantity(each.size_limit or Quantity("0")) for each in (given, held))
            limit = at.child("emptyDir", "sizeLimit")
            if bool(wanted) != bool(present):
                limit.forbidden("adding or removing sizeLimit on an existing volume is not allowed")
            elif wanted != present and given.medium != "Memory":
                limit.forbidden("sizeLimit is only mutable for memory-backed emptyDir volumes")


def _forbid_resource_removal(
    new: v1.ResourceRequirements, old: v1.ResourceRequirements, what: str, field: Field
) -> None:
    for name, after, before in (
        ("requests", new.requests, old.requests),
        ("limits", new.limits, old.limits),
    ):
        if any(resource not in after for resource in before):
            field.child(name).forbidden(f"{what} {name} cannot be removed")


def _mask_pod_level_resources(
    new: v1.ResourceRequirements | None, old: v1.ResourceRequirements | None, field: Field
) -> v1.ResourceRequirements | None:
    """Validates a resize of pod-level resources, and returns ``new`` with CPU and memory reset to ``old``."""
    at = field.child("resources")
    if new is None:
        at.forbidden("pod-level resources cannot be removed")
        return None
    if old is not None:
        _forbid_resource_removal(new, old, "pod-level resource", at)
    masked = _revert_cpu_memory_requirements(new, old or v1.ResourceRequirements())
    # The resize only added CPU or memory, so undoing it leaves no pod-level resources.
    if old is None and not (masked.requests or masked.limits or masked.claims):
        return None
    if not semantic_equal(masked, old):
        field.forbidden(f"{_ONLY_CPU_MEMORY_MESSAGE} at pod-level")
    return masked


def _reset_container_cpu_and_memory(new: v1.Container, old: v1.Container) -> v1.Container:
    return replace(new, resources=_revert_cpu_memory_requirements(new.resources, old.resources))


def _revert_cpu_memory_requirements(
    new: v1.ResourceRequirements, old: v1.ResourceRequirements
) -> v1.ResourceRequirements:
    return v1.ResourceRequirements(
        limits=_reset_cpu_and_memory(new.limits, old.limits),
        requests=_reset_cpu_and_memory(new.requests, old.requests),
        claims=new.claims,
    )


def _reset_cpu_and_memory(new: Mapping[str, Quantity], old: Mapping[str, Quantity]) -> Mapping[str, Quantity]:
    """Returns the new resource list with CPU and memory reset to the old values."""
    kept = {name: quantity for name, quantity in new.items() if name not in _RESIZABLE}
    return {**kept, **{name: old[name] for name in _RESIZABLE if name in old}}
