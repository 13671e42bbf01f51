"""Validates PodGroups, Workloads, and the scheduling configuration of Jobs.

Source of the semantics: the validation tags in k8s.io/api/scheduling/v1beta1, pkg/apis/scheduling/validation,
pkg/apis/batch/validation; KEP-4671 (gang scheduling).
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from kube.api.types import scheduling_v1beta1 as v1beta1
from kube.api.types.batch_v1 import JobSpec
from kube.api.validation.conditions import validate_conditions
from kube.api.validation.rules import KindValidators
from kube.api.validation.scheduling_v1 import HIGHEST_USER_PRIORITY
from kube.api.validation_base.field import IMMUTABLE, Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names

_MAX_TEMPLATES: Final = 8
_MAX_CLAIMS: Final = 4
_MAX_DEPTH: Final = 4
_TEMPLATE_LISTS: Final = ("pod_group_templates", "composite_pod_group_templates")
_IMMUTABLE_FIELDS: Final = (
    *("parent_composite_pod_group_name", "scheduling_constraints", "resource_claims", "disruption_mode"),
    *("priority_class_name", "priority", "preemption_policy"),
)
"""The immutable fields of PodGroups, their templates and a Job's ``spec.scheduling``. Each type has only
some.
"""
_CANNOT_SET_MESSAGE: Final = "field cannot be set once created"
_CANNOT_CLEAR_MESSAGE: Final = "field cannot be cleared once set"

_Template = v1beta1.PodGroupTemplate | v1beta1.CompositePodGroupTemplate
_Parent = v1beta1.WorkloadSpec | v1beta1.CompositePodGroupTemplate


def _require_exactly_one_union_member(field: Field, **members: object) -> None:
    """Requires that exactly one of the members is set."""
    choices, given = ", ".join(f"`{name}`" for name in members), [name for name in members if members[name]]
    if not given:
        field.report_invalid("", f"must specify one of: {choices}")
    elif len(given) > 1:
        field.report_invalid("{" + ", ".join(given) + "}", f"must specify exactly one of: {choices}")


def _validate_policy(policy: Any, field: Field) -> None:
    """Validates a scheduling policy, which must be either basic or gang. Only a Job may omit the gang's
    minimum count.
    """
    _require_exactly_one_union_member(field, basic=policy.basic is not None, gang=policy.gang is not None)
    if policy.gang is not None:
        for at, count in field.child("gang").iter_attribute_paths_and_values(
            policy.gang, *policy.gang.__struct_fields__
        ):
            if count == 0 and policy.gang == policy.gang.__class__():
                at.required()
            elif count is not None and count < 1:
                at.report_invalid(count, "must be greater than or equal to 1")


def _validate_claims(claims: Sequence[Any], field: Field) -> None:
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


def _validate_scheduling(group: Any, field: Field) -> None:
    """Validates the scheduling settings of a PodGroup, a PodGroup template or a Job."""
    if group.scheduling_policy is not None:
        _validate_policy(group.scheduling_policy, field.child("schedulingPolicy"))
    if group.scheduling_constraints is not None:
        topology, at = group.scheduling_constraints.topology, field.child("schedulingConstraints", "topology")
        at.check_max_items(topology, 1)
        for place, constraint in at.iter_items(topology):
            place.child("key").check_required(constraint.key, names.check_label_key)
    _validate_claims(getattr(group, "resource_claims", ()), field.child("resourceClaims"))
    mode = group.disruption_mode
    if mode is not None:
        _require_exactly_one_union_member(
            field.child("disruptionMode"), single=mode.single is not None, all=mode.all is not None
        )


def _validate_pod_group_spec_fields(group: v1beta1.PodGroupSpec | _Template, field: Field) -> None:
    _validate_scheduling(group, field)
    field.child("preemptionPolicy").check_enum(group.preemption_policy, ("Never", "PreemptLowerPriority"))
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
    if (parent := group.spec.parent_composite_pod_group_name) is not None:
        at.child("parentCompositePodGroupName").check(parent, names.check_dns1123_subdomain)
        if group.spec.workload_ref is None:
            at.child("workloadRef").required("must be set when parentCompositePodGroupName is set")
    _validate_pod_group_spec_fields(group.spec, at)


def _validate_policy_update(new: Any, old: Any, field: Field) -> None:
    """The policy type is immutable, but a gang's minCount may change."""
    if (new.basic is None) != (old.basic is None):
        field.child("basic").report_invalid(None, IMMUTABLE)
    if (new.gang is None) != (old.gang is None):
        field.child("gang").report_invalid(
            None, _CANNOT_CLEAR_MESSAGE if new.gang is None else _CANNOT_SET_MESSAGE
        )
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


def _check_immutable_fields(new: Any, old: Any, field: Field) -> None:
    present = [name for name in _IMMUTABLE_FIELDS if hasattr(new, name)]
    for attribute, (at, value) in zip(
        present, field.iter_attribute_paths_and_values(new, *present), strict=True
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
    _require_exactly_one_union_member(
        at,
        podGroupTemplates=spec.pod_group_templates,
        compositePodGroupTemplates=spec.composite_pod_group_templates,
    )
    _validate_templates(spec, set(), at)
    for place, composite in at.child("compositePodGroupTemplates").iter_items(
        spec.composite_pod_group_templates
    ):
        if _template_tree_depth(composite) > _MAX_DEPTH:
            detail = f"maximum template hierarchy depth is {_MAX_DEPTH}"
            place.report_invalid(composite.composite_pod_group_templates, detail)
    if len({(each.priority_class_name, each.priority) for each in spec.pod_group_templates}) > 1:
        at.report_invalid(None, "detected multiple priority configurations")
    elif len({(each.priority_class_name, each.priority) for each in _iter_descendants(spec)}) > 1:
        at.report_invalid(
            None, "all priority and priorityClassName values must be identical, detected multiple values"
        )


def _iter_descendants(parent: _Parent) -> Iterator[_Template]:
    yield from parent.pod_group_templates
    for composite in parent.composite_pod_group_templates:
        yield composite
        yield from _iter_descendants(composite)


def _template_tree_depth(composite: v1beta1.CompositePodGroupTemplate) -> int:
    """Returns how deeply composite templates are nested. The PodGroup templates at the bottom count as one
    more level.
    """
    return 1 + max(map(_template_tree_depth, composite.composite_pod_group_templates), default=1)


def _validate_templates(parent: _Parent, taken: set[str], field: Field) -> None:
    """Validates a Workload's templates recursively. ``taken`` collects their names, which must be unique in
    the Workload.
    """
    for at, templates in field.iter_attribute_paths_and_values(parent, *_TEMPLATE_LISTS):
        at.check_max_items(templates, _MAX_TEMPLATES)
        known = set[str]()
        for place, template in at.iter_items(templates):
            place.check_unique(template.name, known)
            if template.name in taken:
                place.child("name").duplicate(template.name)
            place.child("name").check_required(template.name, names.check_dns1123_label)
            _validate_pod_group_spec_fields(template, place)
        taken |= known
    for at, composite in field.child("compositePodGroupTemplates").iter_items(
        parent.composite_pod_group_templates
    ):
        if not (composite.pod_group_templates or composite.composite_pod_group_templates):
            at.report_invalid(
                composite.name, "must have at least one child PodGroupTemplate or CompositePodGroupTemplate"
            )
        _validate_templates(composite, taken, at)


def validate_workload_update(new: v1beta1.Workload, old: v1beta1.Workload, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    at = field.child("spec")
    if new.spec.controller_ref != old.spec.controller_ref:
        at.child("controllerRef").report_invalid(None, IMMUTABLE)
    _validate_templates_update(new.spec, old.spec, at)


def _validate_templates_update(new: _Parent, old: _Parent, field: Field) -> None:
    for name, (at, templates) in zip(
        _TEMPLATE_LISTS, field.iter_attribute_paths_and_values(new, *_TEMPLATE_LISTS), strict=True
    ):
        held = {each.name: each for each in getattr(old, name)}
        for place, template in at.iter_items(templates):
            before = held.pop(template.name, None)
            if before is None:
                place.forbidden("item may not be added")
                continue
            _validate_policy_update(
                template.scheduling_policy, before.scheduling_policy, place.child("schedulingPolicy")
            )
            _check_immutable_fields(template, before, place)
            if isinstance(template, v1beta1.CompositePodGroupTemplate):
                _validate_templates_update(template, before, place)
        for _ in held:
            at.forbidden("item may not be removed")


def validate_job_scheduling(spec: JobSpec, field: Field) -> None:
    """Validates a Job's ``spec.scheduling``, whose path is ``field``."""
    if spec.scheduling is None:
        return
    _validate_scheduling(spec.scheduling, field)
    policy, mode = spec.scheduling.scheduling_policy, spec.scheduling.disruption_mode
    parallelism = 1 if spec.parallelism is None else spec.parallelism
    count = policy.gang.min_count if policy is not None and policy.gang is not None else None
    if count is not None and count > parallelism:
        detail = f"must not be greater than parallelism ({parallelism})"
        field.child("schedulingPolicy", "gang", "minCount").report_invalid(count, detail)
    if mode is not None and mode.all is not None and (policy is None or policy.basic is not None):
        detail = "the disruptionMode `all` is not supported with the Basic scheduling policy"
        field.child("disruptionMode").report_invalid("", detail)


def validate_job_scheduling_update(
    new: JobSpec, old: JobSpec, field: Field, *, is_template: bool = False
) -> None:
    """Validates a change of a Job's ``spec.scheduling``, whose path is ``field``. A CronJob's job template
    may switch between basic and gang scheduling.
    """
    after, before = new.scheduling, old.scheduling
    if after is None or before is None:
        if after is not before:
            field.report_invalid(None, _CANNOT_CLEAR_MESSAGE if after is None else _CANNOT_SET_MESSAGE)
        return
    policy, held, at = after.scheduling_policy, before.scheduling_policy, field.child("schedulingPolicy")
    if policy is None or held is None:
        if policy is not held:
            at.report_invalid(None, _CANNOT_CLEAR_MESSAGE if policy is None else _CANNOT_SET_MESSAGE)
    elif (policy.basic is None) != (held.basic is None) and not is_template:
        detail = "the basic/gang policy variant is immutable after creation; only schedulingPolicy.gang.minCount may be updated"
        at.report_invalid(None, detail)
    _check_immutable_fields(after, before, field)


RULES: Final[Mapping[type, KindValidators]] = frozendict(
    {
        v1beta1.PodGroup: KindValidators(
            validate_pod_group, validate_pod_group_update, {"status": validate_pod_group_status}
        ),
        v1beta1.Workload: KindValidators(validate_workload, validate_workload_update),
    }
)
