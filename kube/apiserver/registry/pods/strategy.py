# ruff: noqa: ARG002  # hooks share signatures, whether or not they read every argument
"""Pod strategies: server-set fields, graceful deletion, and the status, ephemeralcontainers and resize
subresources.

Source of the semantics: pkg/registry/core/pod/strategy.go; KEP-3521 (scheduling gates), KEP-277 (ephemeral
containers), KEP-1287 (resize in place), KEP-5067 (generation).
"""

from typing import Any, ClassVar, Final

from msgspec.structs import replace

from kube.api.defaults.pod import default_pod_level_resources
from kube.api.helpers.pods import FAILED, PENDING, POD_SCHEDULED, SUCCEEDED, with_condition
from kube.api.helpers.qos import compute_pod_qos_with_gates
from kube.api.resources import Resource
from kube.api.types.core_v1 import Container, Pod, PodCondition, PodSpec, PodStatus
from kube.api.validation_base.equality import semantic_equal
from kube.apimachinery.meta.v1 import DeleteOptions, ObjectMeta
from kube.apimachinery.time import time_from_unix_seconds
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.given_lists import EXPLICIT_EMPTY
from kube.apiserver.registry.pods.app_armor import with_app_armor_fields
from kube.apiserver.registry.pods.label_keys import with_label_keys_merged
from kube.apiserver.registry.strategy import RegistryStrategy, StatusStrategy, with_generation

_INITIAL_STATUS_BY_QOS: Final = frozendict(
    {qos: PodStatus(phase=PENDING, qos_class=qos) for qos in ("Guaranteed", "Burstable", "BestEffort")}
)
_SCHEDULING_GATED_CONDITION: Final = PodCondition(
    type=POD_SCHEDULED,
    status="False",
    reason="SchedulingGated",
    message="Scheduling is blocked due to non-empty scheduling gates",
)


class PodStrategy(RegistryStrategy):
    def __init__(self, resource: Resource, *, has_gangs: bool) -> None:
        """``has_gangs`` says whether the PodGroup API (gang scheduling) is enabled. If not, the
        `schedulingGroup` field is dropped from new pods.
        """
        super().__init__(resource)
        self._has_gangs = has_gangs

    def prepare_for_create(self, ctx: RequestContext, obj: Pod) -> Pod:
        if obj.spec.resources is not None:
            obj = replace(obj, spec=default_pod_level_resources(obj.spec, ctx.features))
        qos = obj.status.qos_class or compute_pod_qos_with_gates(obj.spec, ctx.features)
        status = _INITIAL_STATUS_BY_QOS.get(qos) or PodStatus(phase=PENDING, qos_class=qos)
        if obj.spec.scheduling_gates:
            status = with_condition(status, _SCHEDULING_GATED_CONDITION, time_from_unix_seconds(ctx.now))
        meta = obj.metadata if obj.metadata.generation == 1 else replace(obj.metadata, generation=1)
        obj = _fix_negative_grace_period(obj)
        spec = with_label_keys_merged(
            obj, in_constraints="MatchLabelKeysInPodTopologySpreadSelectorMerge" in ctx.features
        )
        if meta.annotations:
            spec = with_app_armor_fields(ctx, obj, spec)
        if spec.scheduling_group is not None and not self._has_gangs:
            spec = replace(spec, scheduling_group=None)
        return replace(obj, metadata=meta, spec=spec, status=status)

    def prepare_for_update(self, ctx: RequestContext, new: Pod, old: Pod) -> Pod:
        if new.status is not old.status:
            new = replace(new, status=old.status)
        # If the update omits spec.resources, as older clients do, keep the old value.
        is_omitted = new.spec.resources is None and old.spec.resources is not None
        if is_omitted and "PodLevelResourcesFixDefaulting" in ctx.features:
            new = replace(new, spec=replace(new.spec, resources=old.spec.resources))
        return _bump_generation_if_changed(_fix_negative_grace_period(new), old)

    def check_graceful_delete(self, ctx: RequestContext, obj: Pod, options: DeleteOptions) -> int | None:
        """Returns the grace period, which is 0 for a pod that is unscheduled or has finished."""
        if not obj.spec.node_name or obj.status.phase in (FAILED, SUCCEEDED):
            return 0
        period = options.grace_period_seconds
        if period is None:
            period = obj.spec.termination_grace_period_seconds
        if period is None:
            return 0
        return period if period >= 0 else 1


def _fix_negative_grace_period(pod: Pod) -> Pod:
    """Replaces a pod's negative grace period with one second. Pod templates are not adjusted."""
    period = pod.spec.termination_grace_period_seconds
    if period is None or period >= 0:
        return pod
    return replace(pod, spec=replace(pod.spec, termination_grace_period_seconds=1))


def _bump_generation_if_changed(new: Pod, old: Pod) -> Pod:
    """Returns ``new``, with its generation incremented if its spec has changed."""
    if semantic_equal(new.spec, old.spec):
        return new
    counted: Pod = with_generation(new, old.metadata.generation + 1)
    return counted


class PodStatusStrategy(StatusStrategy):
    def prepare_for_update(self, ctx: RequestContext, new: Pod, old: Pod) -> Pod:
        """Keeps the old owner references and deletion timestamp. Also keeps the QoS class, observed
        generations and, since 1.37, ResourceClaim statuses if the new status omits them.
        """
        meta = new.metadata
        if meta.owner_references != old.metadata.owner_references:
            meta = replace(meta, owner_references=old.metadata.owner_references)
        if meta.deletion_timestamp != old.metadata.deletion_timestamp:
            meta = replace(meta, deletion_timestamp=old.metadata.deletion_timestamp)
        status = _preserve_omitted_status(new.status, old.status, keeps_claims="1.37" in ctx.features)
        return replace(old, metadata=meta, status=status)


def _preserve_omitted_status(new: PodStatus, old: PodStatus, *, keeps_claims: bool) -> PodStatus:
    changes: dict[str, Any] = {}
    if not new.qos_class and old.qos_class:
        changes["qos_class"] = old.qos_class
    if not new.observed_generation and old.observed_generation:
        changes["observed_generation"] = old.observed_generation
    if new.resource_claim_statuses is EXPLICIT_EMPTY:
        changes["resource_claim_statuses"] = ()
    elif keeps_claims and old.resource_claim_statuses and not new.resource_claim_statuses:
        changes["resource_claim_statuses"] = old.resource_claim_statuses
    if (
        keeps_claims
        and old.extended_resource_claim_status is not None
        and new.extended_resource_claim_status is None
    ):
        changes["extended_resource_claim_status"] = old.extended_resource_claim_status
    conditions = _preserve_observed_generations(new.conditions, old.conditions)
    if conditions is not new.conditions:
        changes["conditions"] = conditions
    return replace(new, **changes) if changes else new


def _preserve_observed_generations(
    new: tuple[PodCondition, ...], old: tuple[PodCondition, ...]
) -> tuple[PodCondition, ...]:
    for condition in new:
        if not condition.observed_generation:
            break
    else:
        return new
    known: dict[str, list[int]] = {}
    for condition in old:
        known.setdefault(condition.type, []).append(condition.observed_generation)
    kept: list[PodCondition] = []
    changed = False
    for condition in new:
        before = known.get(condition.type)
        generation = before.pop(0) if before else 0
        if generation and not condition.observed_generation:
            condition = replace(condition, observed_generation=generation)  # noqa: PLW2901  # deliberately replaces the loop variable
            changed = True
        kept.append(condition)
    return tuple(kept) if changed else new


def _reset_metadata_for_status(new: ObjectMeta, old: ObjectMeta) -> ObjectMeta:
    """Returns the old metadata with only the name, UID, resourceVersion and managedFields taken from the
    update (upstream's ResetObjectMetaForStatus).
    """
    return replace(
        old,
        resource_version=new.resource_version,
        uid=new.uid,
        managed_fields=new.managed_fields,
        name=new.name,
    )


class EphemeralContainersStrategy(StatusStrategy):
    subresource: ClassVar[str] = "ephemeralcontainers"

    def prepare_for_update(self, ctx: RequestContext, new: Pod, old: Pod) -> Pod:
        spec = replace(old.spec, ephemeral_containers=new.spec.ephemeral_containers)
        return _bump_generation_if_changed(
            replace(old, metadata=_reset_metadata_for_status(new.metadata, old.metadata), spec=spec), old
        )


class ResizeStrategy(StatusStrategy):
    subresource: ClassVar[str] = "resize"

    def prepare_for_update(self, ctx: RequestContext, new: Pod, old: Pod) -> Pod:
        """Discards all changes except the resize. Added or removed containers are left for validation to reject."""
        spec = _apply_resize(new.spec, old.spec)
        if spec is None:
            return _bump_generation_if_changed(new, old)
        if "PodLevelResourcesFixDefaulting" in ctx.features:
            spec = default_pod_level_resources(replace(spec, resources=spec.resources or old.spec.resources))
        if "InPlacePodVerticalScalingMemoryBackedVolumes" in ctx.features:
            spec = replace(spec, volumes=new.spec.volumes)
        return _bump_generation_if_changed(
            replace(old, metadata=_reset_metadata_for_status(new.metadata, old.metadata), spec=spec), old
        )


def _apply_resize(new: PodSpec, old: PodSpec) -> PodSpec | None:
    if len(new.containers) != len(old.containers) or len(new.init_containers) != len(old.init_containers):
        return None
    return replace(
        old,
        containers=_copy_container_resources(new.containers, old.containers),
        init_containers=_copy_container_resources(new.init_containers, old.init_containers),
        resources=new.resources,
    )


def _copy_container_resources(
    new: tuple[Container, ...], old: tuple[Container, ...]
) -> tuple[Container, ...]:
    if any(after.name != before.name for after, before in zip(new, old, strict=True)):
        return new
    return tuple(
        replace(before, resources=after.resources, resize_policy=after.resize_policy)
        for after, before in zip(new, old, strict=True)
    )
