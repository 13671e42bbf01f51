"""Validates StatefulSets and ControllerRevisions.

Each entry of ``volumeClaimTemplates`` is validated as a volume of the pod template, replacing any volume of
the same name. Updates skip the service name and the PVC templates, because those are immutable.

Source of the semantics: pkg/apis/apps/validation, pkg/registry/apps/statefulset/strategy.go, KEP-961,
KEP-1847, KEP-3335.
"""

from typing import Final

import msgspec
from msgspec.structs import replace

from kube.api.types import apps_v1
from kube.api.types.core_v1 import PersistentVolumeClaimVolumeSource, PodTemplateSpec, Volume
from kube.api.validation import int_or_percent, workload
from kube.api.validation.persistent_volume_claim import validate_claim_spec
from kube.api.validation_base.equality import semantic_equal
from kube.api.validation_base.field import IMMUTABLE, Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names

_EMPTY_SELECTOR: Final = "empty selector is invalid for statefulset"
_POLICIES: Final = ("OrderedReady", "Parallel")
_PVC_RETENTION_POLICIES: Final = ("Retain", "Delete")
_MUTABLE_SPEC_FIELDS: Final = (
    "replicas",
    "ordinals",
    "template",
    "update_strategy",
    "revision_history_limit",
    "persistent_volume_claim_retention_policy",
    "min_ready_seconds",
)
_IMMUTABLE_SPEC_MESSAGE: Final = (
    "updates to statefulset spec for fields other than 'replicas', 'ordinals', 'template', 'updateStrategy', "
    "'revisionHistoryLimit', 'persistentVolumeClaimRetentionPolicy' and 'minReadySeconds' are forbidden"
)


def validate_stateful_set(stateful_set: apps_v1.StatefulSet, field: Field) -> None:
    validate_object_meta(stateful_set.metadata, True, names.name_is_dns_label, field)
    _validate_spec(stateful_set.spec, None, field.child("spec"))


def validate_stateful_set_update(new: apps_v1.StatefulSet, old: apps_v1.StatefulSet, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    _validate_spec(new.spec, old.spec, field.child("spec"))
    kept = replace(new.spec, **{name: getattr(old.spec, name) for name in _MUTABLE_SPEC_FIELDS})
    if not semantic_equal(kept, old.spec):
        field.child("spec").forbidden(_IMMUTABLE_SPEC_MESSAGE)


def _validate_spec(spec: apps_v1.StatefulSetSpec, old: apps_v1.StatefulSetSpec | None, field: Field) -> None:
    policy, at = spec.pod_management_policy, field.child("podManagementPolicy")
    if not policy:
        at.required()
    elif policy not in _POLICIES:
        at.report_invalid(policy, "must be 'OrderedReady' or 'Parallel'", named=True)
    may_recreate = "StatefulSetRecreateStrategy" in field.features or (
        old is not None and old.update_strategy.type == "Recreate"
    )
    _validate_strategy(spec.update_strategy, may_recreate, field.child("updateStrategy"))
    for at, retention in field.non_null_attributes_with_paths(
        spec, "persistent_volume_claim_retention_policy"
    ):
        at.check_enum_attributes(
            retention, when_deleted=_PVC_RETENTION_POLICIES, when_scaled=_PVC_RETENTION_POLICIES
        )
    field.check_non_negative_attributes(spec, "replicas", "min_ready_seconds")
    if spec.ordinals is not None:
        field.child("ordinals.start").check_non_negative(spec.ordinals.start)
    if old is None:
        field.check_attributes_if_set(spec, service_name=names.check_dns1123_label)
        claims = spec.volume_claim_templates if "1.34" in field.features else ()
        for at, claim in field.child("volumeClaimTemplates").iter_items(claims):
            validate_claim_spec(claim.spec, at.child("spec"))
    workload.validate_workload_selector(spec.selector, field.child("selector"), _EMPTY_SELECTOR)
    _validate_selector_and_template(spec, old, field)


def _validate_selector_and_template(
    spec: apps_v1.StatefulSetSpec, old: apps_v1.StatefulSetSpec | None, field: Field
) -> None:
    selects = workload.try_parse_selector(spec.selector)
    if selects is None:
        field.child("selector").report_invalid(spec.selector, "")
    else:
        workload.validate_template_labels(spec.template, selects, field.child("template"))
        if "1.34" in field.features:
            accepted = None if old is None else template_with_pvc_volumes(old)
            workload.validate_template(template_with_pvc_volumes(spec), accepted, field.child("template"))
    workload.validate_long_running_template(spec.template, "StatefulSet", field.child("template"))


def template_with_pvc_volumes(spec: apps_v1.StatefulSetSpec) -> PodTemplateSpec:
    """Returns the pod template with a volume added for each entry of ``volumeClaimTemplates``."""
    if not spec.volume_claim_templates:
        return spec.template
    claimed = {
        claim.metadata.name: Volume(
            name=claim.metadata.name,
            persistent_volume_claim=PersistentVolumeClaimVolumeSource(claim_name=claim.metadata.name),
        )
        for claim in spec.volume_claim_templates
    }
    pod = spec.template.spec
    own = tuple(volume for volume in pod.volumes if volume.name not in claimed)
    return replace(spec.template, spec=replace(pod, volumes=(*own, *claimed.values())))


def _validate_strategy(strategy: apps_v1.StatefulSetUpdateStrategy, may_recreate: bool, field: Field) -> None:
    rolling, at = strategy.rolling_update, field.child("rollingUpdate")
    # Treat an unset partition as 0, as Kubernetes does.
    if rolling is not None and rolling.partition is None:
        rolling = replace(rolling, partition=0)
        strategy = replace(strategy, rolling_update=rolling)
    match strategy.type:
        case "":
            field.required()
        case "OnDelete" | "Recreate" if may_recreate or strategy.type == "OnDelete":
            if rolling is not None:
                at.report_invalid(rolling, "only allowed for updateStrategy 'RollingUpdate'")
        case "RollingUpdate":
            if rolling is not None:
                _validate_rolling_update(rolling, at)
        case _ if may_recreate:
            field.report_invalid(strategy, "must be 'RollingUpdate', 'OnDelete', or 'Recreate'")
        case _:
            field.report_invalid(strategy, "must be 'RollingUpdate' or 'OnDelete'")


def _validate_rolling_update(rolling: apps_v1.RollingUpdateStatefulSetStrategy, field: Field) -> None:
    field.child("partition").check_non_negative(rolling.partition or 0)
    unavailable, at = rolling.max_unavailable, field.child("maxUnavailable")
    if unavailable is not None:
        int_or_percent.validate_positive_int_or_percent(unavailable, at)
        if int_or_percent.int_or_percent_value(unavailable) == 0:
            at.report_invalid(unavailable, "cannot be 0")
        int_or_percent.validate_not_more_than_100_percent(unavailable, at)


def validate_stateful_set_status_update(
    new: apps_v1.StatefulSet, old: apps_v1.StatefulSet, field: Field
) -> None:
    status, at = new.status, field.child("status")
    shares = ("ready_replicas", "current_replicas", "updated_replicas", "available_replicas")
    at.check_non_negative_attributes(status, "replicas", *shares, "observed_generation", "collision_count")
    workload.validate_replica_counts(status, at, *shares, ready="status.readyReplicas")
    validate_object_meta_update(new.metadata, old.metadata, field)
    workload.validate_collision_count(status.collision_count, old.status.collision_count, at)


def validate_controller_revision(revision: apps_v1.ControllerRevision, field: Field) -> None:
    validate_object_meta(revision.metadata, True, names.name_is_dns_subdomain, field)
    field.child("revision").check_non_negative(revision.revision)


def validate_new_controller_revision(revision: apps_v1.ControllerRevision, field: Field) -> None:
    validate_controller_revision(revision, field)
    data = bytes(revision.data).strip()
    if data in (b"", b"null"):
        field.child("data").required("data is mandatory")
    elif data[:1] != b"{":
        field.child("data").required("data must be a valid JSON object")


def validate_controller_revision_update(
    new: apps_v1.ControllerRevision, old: apps_v1.ControllerRevision, field: Field
) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    validate_controller_revision(new, field)
    if msgspec.json.decode(new.data) != msgspec.json.decode(old.data):
        field.child("data").report_invalid(new.data, IMMUTABLE)
