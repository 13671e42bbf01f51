"""Validates Pods, PodTemplates, Bindings and PodLogOptions.

Source of the semantics: pkg/apis/core/validation; KEP-277 (ephemeral containers), KEP-3838 (gated pods).
"""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from kube.api.helpers.pods import is_mirror_pod
from kube.api.releases.features import EnabledFeatureGates
from kube.api.types import core_v1 as v1
from kube.api.validation.checks import MAX_INT32
from kube.api.validation.containers import validate_image_whitespace
from kube.api.validation.diff import format_object_diff
from kube.api.validation.pod_annotations import validate_pod_annotations, validate_pod_annotations_update
from kube.api.validation.pod_spec import validate_pod_spec, validate_pod_template_spec
from kube.api.validation.scheduling import (
    validate_node_affinity_mutation,
    validate_node_selector_mutation,
    validate_only_added_tolerations,
    validate_only_deleted_scheduling_gates,
)
from kube.api.validation.security_context import validate_annotations_match_fields
from kube.api.validation_base.equality import semantic_equal
from kube.api.validation_base.field import Field, passes_validation
from kube.api.validation_base.metadata import (
    validate_annotations,
    validate_labels,
    validate_object_meta,
    validate_object_meta_update,
)
from kube.apimachinery import names
from kube.apimachinery.gofmt import quote
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.base.cache import memoize_recent_calls

_NO_METADATA: Final = ObjectMeta()
_MUTABLE_FIELD_DESCRIPTIONS: Final = (
    "`spec.containers[*].image`",
    "`spec.initContainers[*].image`",
    "`spec.activeDeadlineSeconds`",
    "`spec.tolerations` (only additions to existing tolerations)",
    "`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was previously negative)",
)


def validate_metadata_and_spec(pod: v1.Pod, field: Field) -> None:
    """Runs the checks common to creating and updating a pod."""
    metadata, spec = pod.metadata, pod.spec
    validate_object_meta(metadata, True, names.name_is_dns_subdomain, field)
    if metadata.annotations:
        validate_pod_annotations(metadata.annotations, spec, field.child("metadata", "annotations"))
    if spec.node_name or not _is_valid_spec(spec, field.features):
        _validate_spec(spec, metadata, field.child("spec"))


def _validate_spec(spec: v1.PodSpec, metadata: ObjectMeta, field: Field) -> None:
    validate_pod_spec(spec, metadata, field)
    if spec.volumes and not spec.service_account_name:
        _forbid_token_projections(spec, field.child("volumes"))
    field.child("containers").validate_each(spec.containers, validate_image_whitespace)
    if spec.init_containers:
        field.child("initContainers").validate_each(spec.init_containers, validate_image_whitespace)


@memoize_recent_calls
def _is_valid_spec(spec: v1.PodSpec, features: EnabledFeatureGates) -> bool:
    """Returns True if the spec is valid whatever the pod's name is."""
    # The name of an ephemeral volume's PVC depends on the pod's name.
    if any(volume.ephemeral is not None for volume in spec.volumes):
        return False
    return passes_validation(_validate_spec, spec, _NO_METADATA, features=features)


def _forbid_token_projections(spec: v1.PodSpec, field: Field) -> None:
    for volume_field, volume in field.iter_items(spec.volumes):
        for j, source in enumerate(volume.projected.sources if volume.projected is not None else ()):
            if source.service_account_token is not None:
                at = volume_field.child("projected", "sources").index(j).child("serviceAccountToken")
                at.forbidden("must not be specified when serviceAccountName is not set")


def validate_pod(pod: v1.Pod, field: Field) -> None:
    validate_metadata_and_spec(pod, field)
    spec = pod.spec
    if spec.ephemeral_containers:
        field.child("spec", "ephemeralContainers").forbidden("cannot be set on create")
    if spec.node_name and spec.scheduling_gates:
        field.child("spec", "nodeName").forbidden("cannot be set until all schedulingGates have been cleared")
    if pod.metadata.annotations:
        validate_annotations_match_fields(pod.metadata.annotations, spec, field.child("spec"))


def validate_pod_update(new: v1.Pod, old: v1.Pod, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    validate_metadata_and_spec(new, field)
    validate_pod_annotations_update(new, old, field.child("metadata", "annotations"))
    if not (
        _validate_images(new.spec.containers, old.spec.containers, field.child("spec", "containers"))
        and _validate_images(
            new.spec.init_containers, old.spec.init_containers, field.child("spec", "initContainers")
        )
        and _validate_active_deadline_update(new.spec, old.spec, field.child("spec", "activeDeadlineSeconds"))
    ):
        return
    at = field.child("spec", "tolerations")
    validate_only_added_tolerations(new.spec.tolerations, old.spec.tolerations, at)
    at = field.child("spec", "schedulingGates")
    validate_only_deleted_scheduling_gates(new.spec.scheduling_gates, old.spec.scheduling_gates, at)
    if semantic_equal(new.spec, old.spec):
        return
    masked = _mask_mutable_fields(new.spec, old.spec)
    if old.spec.scheduling_gates:
        masked = _check_and_revert_node_selection(masked, old.spec, field.child("spec"))
    if not semantic_equal(masked, old.spec):
        allowed = ",".join(_MUTABLE_FIELD_DESCRIPTIONS)
        detail = (
            f"pod updates may not change fields other than {allowed}\n{format_object_diff(old.spec, masked)}"
        )
        field.child("spec").forbidden(detail)


def _validate_images(new: Sequence[v1.Container], old: Sequence[v1.Container], field: Field) -> bool:
    """Validates the updated images. Returns False if containers were added or removed."""
    if len(new) != len(old):
        field.forbidden("pod updates may not add or remove containers")
        return False
    for at, container in field.iter_items(new):
        if not container.image:
            at.child("image").required()
        validate_image_whitespace(container, at)
    return True


def _validate_active_deadline_update(new: v1.PodSpec, old: v1.PodSpec, field: Field) -> bool:
    """Validates a change of activeDeadlineSeconds, which may be set once and then only be shortened."""
    given, was = new.active_deadline_seconds, old.active_deadline_seconds
    if given is None:
        if was is not None:
            field.report_invalid(None, "must not update from a positive integer to nil value")
        return True
    if not 0 <= given <= MAX_INT32:
        field.report_invalid(given, names.range_error(0, MAX_INT32))
        return False
    if was is not None and was < given:
        field.report_invalid(given, "must be less than or equal to previous value")
        return False
    return True


def _mask_mutable_fields(new: v1.PodSpec, old: v1.PodSpec) -> v1.PodSpec:
    """Returns the new spec with its mutable fields reset to the old values."""
    seconds = new.termination_grace_period_seconds
    if (old.termination_grace_period_seconds or 0) < 0 and seconds == 1:
        seconds = old.termination_grace_period_seconds
    return replace(
        new,
        containers=_with_old_container_images(new.containers, old.containers),
        init_containers=_with_old_container_images(new.init_containers, old.init_containers),
        active_deadline_seconds=old.active_deadline_seconds,
        scheduling_gates=old.scheduling_gates,
        tolerations=old.tolerations,
        termination_grace_period_seconds=seconds,
    )


def _with_old_container_images(
    new: Sequence[v1.Container], old: Sequence[v1.Container]
) -> tuple[v1.Container, ...]:
    return tuple(replace(a, image=b.image) for a, b in zip(new, old, strict=True))


def _check_and_revert_node_selection(masked: v1.PodSpec, old: v1.PodSpec, field: Field) -> v1.PodSpec:
    """Validates changes to the node selector and node affinity, which may become stricter while a pod has
    scheduling gates. Returns the spec with those fields reset to the old values.
    """
    if masked.node_selector != old.node_selector:
        validate_node_selector_mutation(masked.node_selector, old.node_selector, field.child("nodeSelector"))
        masked = replace(masked, node_selector=old.node_selector)
    before = old.affinity.node_affinity if old.affinity is not None else None
    after = masked.affinity.node_affinity if masked.affinity is not None else None
    if before == after:
        return masked
    validate_node_affinity_mutation(after, before, field.child("affinity", "nodeAffinity"))
    affinity = replace(masked.affinity or v1.Affinity(), node_affinity=before)
    if old.affinity is None and affinity == v1.Affinity():
        return replace(masked, affinity=None)
    return replace(masked, affinity=affinity)


def validate_ephemeral_containers_update(new: v1.Pod, old: v1.Pod, field: Field) -> None:
    """Validates an update of the ephemeralcontainers subresource, which may only add containers."""
    if is_mirror_pod(old):
        field.forbidden("static pods do not support ephemeral containers")
        return
    validate_object_meta_update(new.metadata, old.metadata, field)
    validate_metadata_and_spec(new, field)
    validate_pod_annotations_update(new, old, field.child("metadata", "annotations"))
    at = field.child("spec", "ephemeralContainers")
    given = {container.name: container for container in new.spec.ephemeral_containers}
    for container in old.spec.ephemeral_containers:
        changed = given.get(container.name)
        name = quote(container.name)
        if changed is None:
            at.forbidden(f"existing ephemeral containers {name} may not be removed\n")
        elif not semantic_equal(changed, container):
            detail = f"existing ephemeral containers {name} may not be changed\n{format_object_diff(container, changed)}"
            at.forbidden(detail)


def validate_binding(binding: v1.Binding, field: Field) -> None:
    target = field.child("target")
    if binding.target.kind not in ("", "Node"):
        target.child("kind").add_not_supported_error(binding.target.kind, ("Node", "<empty>"), named=False)
    elif binding.target.name and (complaints := names.check_dns1123_subdomain(binding.target.name)):
        target.child("name").report_invalid(binding.target.name, *complaints)
    if not binding.target.name:
        target.child("name").required()
    metadata = binding.metadata  # A Binding's annotations and labels are copied to the pod.
    if metadata.annotations:
        validate_annotations(metadata.annotations, field.child("metadata", "annotations"))
    if metadata.labels:
        validate_labels(metadata.labels, field.child("metadata", "labels"))


def validate_pod_template(template: v1.PodTemplate, field: Field) -> None:
    validate_object_meta(template.metadata, True, names.name_is_dns_subdomain, field)
    validate_pod_template_spec(template.template, field.child("template"))


def validate_pod_template_update(new: v1.PodTemplate, old: v1.PodTemplate, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    validate_pod_template_spec(new.template, field.child("template"))


_STREAMS: Final = ("All", "Stderr", "Stdout")


def validate_pod_log_options(options: v1.PodLogOptions, field: Field) -> None:
    for name, number, least, detail in (
        ("tailLines", options.tail_lines, 0, "must be greater than or equal to 0"),
        ("limitBytes", options.limit_bytes, 1, "must be greater than 0"),
    ):
        if number is not None and number < least:
            field.child(name).report_invalid(number, detail)
    seconds = options.since_seconds
    if seconds is not None and options.since_time is not None:
        field.forbidden("at most one of `sinceTime` or `sinceSeconds` may be specified")
    elif seconds is not None and seconds < 1:
        field.child("sinceSeconds").report_invalid(seconds, "must be greater than 0")
    if options.stream is None:
        field.child("stream").required("must be specified")
        return
    field.check_enum_attributes(options, named=False, stream=_STREAMS)
    if options.stream != "All" and options.tail_lines is not None:
        field.forbidden("`tailLines` and specific `stream` are mutually exclusive for now")
