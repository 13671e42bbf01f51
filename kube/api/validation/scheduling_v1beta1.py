"""Validates PodGroups and Workloads.

Source of the semantics: the validation tags in k8s.io/api/scheduling/v1beta1; KEP-4671 (gang scheduling).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from kube.api.types import scheduling_v1beta1 as v1beta1
from kube.api.validation.conditions import validate_conditions
from kube.api.validation.rules import KindValidators
from kube.api.validation.scheduling_v1 import HIGHEST_USER_PRIORITY
from kube.api.validation_base.field import IMMUTABLE, Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names

_MAX_TEMPLATES: Final = 8
_MAX_CLAIMS: Final = 4
_IMMUTABLE_FIELDS: Final = ("resource_claims", "disruption_mode", "priority_class_name", "priority")
"""The immutable fields of a PodGroup and of a PodGroup template."""
_SET: Final = "field cannot be set once created"
_UNSET: Final = "field cannot be cleared once set"


def _require_exactly_one_union_member(field: Field, **members: object) -> None:
    """Requires that exactly one of the members is set."""
    choices, given = ", ".join(f"`{name}`" for name in members), [name for name in members if members[name]]
    if not given:
        field.report_invalid("", f"must specify one of: {choices}")
    elif len(given) > 1:
        field.report_invalid("{" + ", ".join(given) + "}", f"must specify exactly one of: {choices}")


def _validate_policy(policy: v1beta1.PodGroupSchedulingPolicy, field: Field) -> None:
    _require_exactly_one_union_member(field, basic=policy.basic is not None, gang=policy.gang is not None)
    if policy.gang is not None:
        at, count = field.child("gang", "minCount"), policy.gang.min_count
        if not count:
            at.required()
        elif count < 1:
            at.report_invalid(count, "must be greater than or equal to 1")


def _validate_claims(claims: Sequence[v1beta1.PodGroupResourceClaim], field: Field) -> None:
    field.check_max_items(claims, _MAX_CLAIMS)
    known = set[str]()
    for at, claim in field.iter_items(claims):
        at.check_unique(claim.name, known)
        at.child("name").check_required(claim.name, names.check_dns1123_label)
        sources = {
            "resourceClaimName": claim.resource_claim_name,
            "resourceClaimTemplateName": claim.resource_claim_template_name,
        }
        _require_exactly_one_union_member(at, **{key: name is not None for key, name in sources.items()})
        for key, name in sources.items():
            if name is not None:
                at.child(key).check(name, names.check_dns1123_subdomain)


def _validate_group(group: v1beta1.PodGroupSpec | v1beta1.PodGroupTemplate, field: Field) -> None:
    """Validates the fields that PodGroups and their templates have in common."""
    _validate_policy(group.scheduling_policy, field.child("schedulingPolicy"))
    _validate_claims(group.resource_claims, field.child("resourceClaims"))
    mode = group.disruption_mode
    if mode is not None:
        _require_exactly_one_union_member(
            field.child("disruptionMode"), single=mode.single is not None, all=mode.all is not None
        )
    if group.priority_class_name:
        field.child("priorityClassName").check(group.priority_class_name, names.check_dns1123_subdomain)
    if group.priority is not None and group.priority > HIGHEST_USER_PRIORITY:
        field.child("priority").report_invalid(
            group.priority, f"must be less than or equal to {HIGHEST_USER_PRIORITY}"
        )


def validate_pod_group(group: v1beta1.PodGroup, field: Field) -> None:
    validate_object_meta(group.metadata, True, names.name_is_dns_subdomain, field)
    at = field.child("spec")
    if group.spec.workload_ref is not None:
        reference, place = group.spec.workload_ref, at.child("workloadRef")
        place.child("workloadName").check_required(reference.workload_name, names.check_dns1123_subdomain)
        place.child("templateName").check_required(reference.template_name, names.check_dns1123_label)
    _validate_group(group.spec, at)


def _validate_policy_update(
    new: v1beta1.PodGroupSchedulingPolicy, old: v1beta1.PodGroupSchedulingPolicy, field: Field
) -> None:
    """The policy type is immutable, but a gang's minCount may change."""
    if (new.basic is None) != (old.basic is None):
        field.child("basic").report_invalid(None, IMMUTABLE)
    if (new.gang is None) != (old.gang is None):
        field.child("gang").report_invalid(None, _UNSET if new.gang is None else _SET)
    if new != old:
        _validate_policy(new, field)


def validate_pod_group_update(new: v1beta1.PodGroup, old: v1beta1.PodGroup, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    at = field.child("spec")
    if new.spec.workload_ref != old.spec.workload_ref:
        at.child("workloadRef").report_invalid(None, IMMUTABLE)
    _validate_policy_update(
        new.spec.scheduling_policy, old.spec.scheduling_policy, at.child("schedulingPolicy")
    )
    _check_immutable_fields(new.spec, old.spec, at)


def _check_immutable_fields(
    new: v1beta1.PodGroupSpec | v1beta1.PodGroupTemplate,
    old: v1beta1.PodGroupSpec | v1beta1.PodGroupTemplate,
    field: Field,
) -> None:
    for attribute, (at, value) in zip(
        _IMMUTABLE_FIELDS, field.iter_members(new, *_IMMUTABLE_FIELDS), strict=True
    ):
        if value != getattr(old, attribute):
            at.report_invalid(None, IMMUTABLE)


def validate_pod_group_status(new: v1beta1.PodGroup, old: v1beta1.PodGroup, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    at = field.child("status")
    validate_conditions(new.status.conditions, at.child("conditions"))
    known = {claim.name for claim in new.spec.resource_claims}
    for place, status in at.child("resourceClaimStatuses").iter_items(new.status.resource_claim_statuses):
        if status.name not in known:
            place.child("name").report_invalid(
                status.name, "must match the name of an entry in `spec.resourceClaims`"
            )
        if status.resource_claim_name is not None:
            place.child("resourceClaimName").check(status.resource_claim_name, names.check_dns1123_subdomain)


def validate_workload(workload: v1beta1.Workload, field: Field) -> None:
    validate_object_meta(workload.metadata, True, names.name_is_dns_subdomain, field)
    spec, at = workload.spec, field.child("spec")
    if spec.controller_ref is not None:
        reference, place = spec.controller_ref, at.child("controllerRef")
        if reference.api_group:
            place.child("apiGroup").check(reference.api_group, names.check_dns1123_subdomain)
        place.child("kind").check_required(reference.kind, names.check_path_segment_name)
        place.child("name").check_required(reference.name, names.check_path_segment_name)
    templates = at.child("podGroupTemplates")
    if not spec.pod_group_templates:
        at.report_invalid("", "must specify one of: `podGroupTemplates`, `compositePodGroupTemplates`")
    templates.check_max_items(spec.pod_group_templates, _MAX_TEMPLATES)
    known = set[str]()
    for place, template in templates.iter_items(spec.pod_group_templates):
        place.check_unique(template.name, known)
        place.child("name").check_required(template.name, names.check_dns1123_label)
        _validate_group(template, place)
    if len({(each.priority_class_name, each.priority) for each in spec.pod_group_templates}) > 1:
        at.report_invalid(None, "detected multiple priority configurations")


def validate_workload_update(new: v1beta1.Workload, old: v1beta1.Workload, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    at = field.child("spec")
    if new.spec.controller_ref != old.spec.controller_ref:
        at.child("controllerRef").report_invalid(None, IMMUTABLE)
    templates, held = (
        at.child("podGroupTemplates"),
        {each.name: each for each in old.spec.pod_group_templates},
    )
    for place, template in templates.iter_items(new.spec.pod_group_templates):
        before = held.pop(template.name, None)
        if before is None:
            place.forbidden("item may not be added")
        else:
            _validate_policy_update(
                template.scheduling_policy, before.scheduling_policy, place.child("schedulingPolicy")
            )
            _check_immutable_fields(template, before, place)
    for _ in held:
        templates.forbidden("item may not be removed")


RULES: Final[Mapping[type, KindValidators]] = {
    v1beta1.PodGroup: KindValidators(
        validate_pod_group, validate_pod_group_update, {"status": validate_pod_group_status}
    ),
    v1beta1.Workload: KindValidators(validate_workload, validate_workload_update),
}
