"""Validates RBAC roles and bindings.

Source of the semantics: pkg/apis/rbac/validation.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from msgspec import Raw

from kube.api.types import rbac_v1
from kube.api.validation.rules import (
    KindValidators,
    chain_create_and_update_validators,
    validate_metadata_only,
)
from kube.api.validation.selectors import validate_label_selector
from kube.api.validation.workload import try_parse_selector
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names

GROUP: Final = "rbac.authorization.k8s.io"
MAX_SUBJECTS: Final = 5_000
"""The maximum number of subjects in a binding. Upstream has no limit, but here the authorizer blocks other
requests while it indexes a binding's subjects.
"""


Binding = rbac_v1.RoleBinding | rbac_v1.ClusterRoleBinding


def validate_role(role: rbac_v1.Role | rbac_v1.ClusterRole, field: Field) -> None:
    namespaced = isinstance(role, rbac_v1.Role)
    validate_object_meta(role.metadata, namespaced, names.check_path_segment_name, field)
    for at, rule in field.child("rules").iter_items(role.rules):
        validate_policy_rule(rule, namespaced, at)
    if isinstance(role, rbac_v1.ClusterRole) and role.aggregation_rule is not None:
        _validate_aggregation(role.aggregation_rule, field.child("aggregationRule", "clusterRoleSelectors"))


def _validate_aggregation(rule: rbac_v1.AggregationRule, field: Field) -> None:
    if not rule.cluster_role_selectors:
        field.required("at least one clusterRoleSelector required if aggregationRule is non-nil")
    for at, selector in field.iter_items(rule.cluster_role_selectors):
        validate_label_selector(selector, at)
        if try_parse_selector(selector) is None:
            at.report_invalid(Raw(b"null"), "invalid label selector.")


def validate_policy_rule(rule: rbac_v1.PolicyRule, namespaced: bool, field: Field) -> None:
    if not rule.verbs:
        field.child("verbs").required("verbs must contain at least one value")
    urls = rule.non_resource_urls
    if urls:
        at = field.child("nonResourceURLs")
        if namespaced:
            at.report_invalid(urls, "namespaced rules cannot apply to non-resource URLs")
        if rule.api_groups or rule.resources or rule.resource_names:
            at.report_invalid(urls, "rules cannot apply to both regular resources and non-resource URLs")
        return
    if not rule.api_groups:
        field.child("apiGroups").required("resource rules must supply at least one api group")
    if not rule.resources:
        field.child("resources").required("resource rules must supply at least one resource")


def validate_binding(binding: Binding, field: Field, *, stored: int = 0) -> None:
    """Validates a RoleBinding or ClusterRoleBinding. On an update, ``stored`` is the old number of subjects,
    which stays allowed even if it exceeds the limit.
    """
    namespaced = isinstance(binding, rbac_v1.RoleBinding)
    validate_object_meta(binding.metadata, namespaced, names.check_path_segment_name, field)
    kinds = ("Role", "ClusterRole") if namespaced else ("ClusterRole",)
    _validate_role_ref(binding.role_ref, kinds, field.child("roleRef"))
    _validate_subjects(binding.subjects, namespaced, field.child("subjects"), stored)


def validate_binding_update(new: Binding, old: Binding, field: Field) -> None:
    validate_binding(new, field, stored=len(old.subjects))
    validate_object_meta_update(new.metadata, old.metadata, field)
    if new.role_ref != old.role_ref:
        field.child("roleRef").report_invalid(new.role_ref, "cannot change roleRef")


def _validate_role_ref(ref: rbac_v1.RoleRef, kinds: tuple[str, ...], field: Field) -> None:
    if ref.api_group != GROUP:
        field.child("apiGroup").add_not_supported_error(ref.api_group, (GROUP,), named=False)
    field.check_enum_attributes(ref, named=False, kind=kinds)
    field.child("name").check_required(ref.name, names.check_path_segment_name)


def _validate_subjects(
    subjects: Sequence[rbac_v1.Subject], namespaced: bool, field: Field, stored: int
) -> None:
    # A binding that was stored before MAX_SUBJECTS existed may keep its size.
    if len(subjects) > max(MAX_SUBJECTS, stored):
        field.add_too_many_error(len(subjects), MAX_SUBJECTS)
        return
    for at, subject in field.iter_items(subjects):
        _validate_subject(subject, namespaced, at)


def _validate_subject(subject: rbac_v1.Subject, namespaced: bool, field: Field) -> None:
    field.require_attributes(subject, "name")
    match subject.kind:
        case "ServiceAccount":
            field.check_attributes_if_set(subject, name=names.name_is_dns_subdomain)
            if subject.api_group:
                field.child("apiGroup").add_not_supported_error(subject.api_group, ("",), named=False)
            if not namespaced and not subject.namespace:
                field.child("namespace").required()
        case "User" | "Group":
            if subject.api_group != GROUP:
                field.child("apiGroup").add_not_supported_error(subject.api_group, (GROUP,), named=False)
        case _:
            field.child("kind").add_not_supported_error(
                subject.kind, ("ServiceAccount", "User", "Group"), named=False
            )


RULES: Final[Mapping[type, KindValidators]] = frozendict(
    {
        rbac_v1.ClusterRole: KindValidators(
            validate_role, chain_create_and_update_validators(validate_role, validate_metadata_only)
        ),
        rbac_v1.ClusterRoleBinding: KindValidators(validate_binding, validate_binding_update),
        rbac_v1.Role: KindValidators(
            validate_role, chain_create_and_update_validators(validate_role, validate_metadata_only)
        ),
        rbac_v1.RoleBinding: KindValidators(validate_binding, validate_binding_update),
    }
)
