"""Validates ResourceQuotas.

Source of the semantics: pkg/apis/core/validation; the API page "Resource Quotas"; KEP-3751 (attributes classes).
"""

from collections.abc import Mapping, Sequence
from typing import Final

from kube.api.helpers.resource_names import is_standard_quota_resource
from kube.api.types import core_v1 as v1
from kube.api.validation.resources import resource_name_errors, validate_resource_quantity
from kube.api.validation_base.field import IMMUTABLE, Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names
from kube.apimachinery.quantity import Quantity

MAX_LIMITS: Final = 5_000
"""The maximum number of hard limits in a ResourceQuota. Upstream has no maximum, but here the quota
controller blocks other tasks while it computes a quota's usage.
"""
_POD_COUNT: Final = frozenset({"pods"})
_COMPUTE_RESOURCES: Final = frozenset(
    {"cpu", "memory", "limits.cpu", "limits.memory", "requests.cpu", "requests.memory"}
)
_PVC_RESOURCES: Final = frozenset({"persistentvolumeclaims", "requests.storage"})
_RESOURCES_BY_SCOPE: Final[Mapping[str, frozenset[str]]] = frozendict(
    {
        "Terminating": _POD_COUNT | _COMPUTE_RESOURCES,
        "NotTerminating": _POD_COUNT | _COMPUTE_RESOURCES,
        "NotBestEffort": _POD_COUNT | _COMPUTE_RESOURCES,
        "PriorityClass": _POD_COUNT | _COMPUTE_RESOURCES,
        "CrossNamespacePodAffinity": _POD_COUNT | _COMPUTE_RESOURCES,
        "BestEffort": _POD_COUNT,
        "VolumeAttributesClass": _PVC_RESOURCES,
    }
)
"""Maps each scope to the resources that a quota with that scope can limit."""
_SCOPES_REQUIRING_EXISTS: Final = (
    "BestEffort",
    "NotBestEffort",
    "Terminating",
    "NotTerminating",
    "CrossNamespacePodAffinity",
)
_EXISTS_OPERATOR_MESSAGE: Final = (
    "must be 'Exists' when scope is any of ResourceQuotaScopeTerminating, ResourceQuotaScopeNotTerminating,"
    " ResourceQuotaScopeBestEffort, ResourceQuotaScopeNotBestEffort or ResourceQuotaScopeCrossNamespacePodAffinity"
)
_CONFLICTING_SCOPES: Final = (("BestEffort", "NotBestEffort"), ("Terminating", "NotTerminating"))


def validate_resource_quota(quota: v1.ResourceQuota, field: Field) -> None:
    validate_object_meta(quota.metadata, True, names.name_is_dns_subdomain, field)
    _validate_spec(quota.spec, field.child("spec"))
    _validate_status(quota, field.child("status"))


def _validate_quantities(quantities: Mapping[str, Quantity], field: Field) -> None:
    for name, quantity in quantities.items():
        at = field.key(name)
        at.check(name, resource_name_errors)
        if "/" not in name and not is_standard_quota_resource(name):
            at.report_invalid(name, "must be a standard resource for quota")
        validate_resource_quantity(name, quantity, at)


def _validate_status(quota: v1.ResourceQuota, field: Field) -> None:
    _validate_quantities(quota.status.hard, field.child("hard"))
    _validate_quantities(quota.status.used, field.child("used"))


def _validate_spec(spec: v1.ResourceQuotaSpec, field: Field, stored: int = 0) -> None:
    """Validates a ResourceQuota's spec. On an update, ``stored`` is the old number of hard limits."""
    # A quota that already exceeds MAX_LIMITS can still be updated, as long as it does not grow.
    if len(spec.hard) > max(MAX_LIMITS, stored):
        field.child("hard").add_too_many_error(len(spec.hard), MAX_LIMITS)
        return
    _validate_quantities(spec.hard, field.child("hard"))
    at = field.child("scopes")
    for scope in spec.scopes:
        if scope not in _RESOURCES_BY_SCOPE:
            at.report_invalid(spec.scopes, "unsupported scope")
        _validate_scope(scope, spec, at, spec.scopes)
    _reject_conflicting_scopes(spec.scopes, spec, at)
    if spec.scope_selector is None:
        return
    at = field.child("scopeSelector", "matchExpressions")
    for requirement in spec.scope_selector.match_expressions:
        _validate_requirement(requirement, spec, at)
    scopes = [requirement.scope_name for requirement in spec.scope_selector.match_expressions]
    _reject_conflicting_scopes(scopes, spec, at)


def _validate_scope(scope: str, spec: v1.ResourceQuotaSpec, field: Field, shown: object) -> None:
    valid = _RESOURCES_BY_SCOPE.get(scope)
    if valid is None:
        return
    for name in sorted(spec.hard):
        if is_standard_quota_resource(name) and name not in valid:
            field.report_invalid(shown, "unsupported scope applied to resource")


def _reject_conflicting_scopes(scopes: Sequence[str], spec: v1.ResourceQuotaSpec, field: Field) -> None:
    for pair in _CONFLICTING_SCOPES:
        if all(scope in scopes for scope in pair):
            field.report_invalid(spec.scopes, "conflicting scopes")


def _validate_requirement(
    requirement: v1.ScopedResourceSelectorRequirement, spec: v1.ResourceQuotaSpec, field: Field
) -> None:
    scope, operator, values = requirement.scope_name, requirement.operator, requirement.values
    if scope not in _RESOURCES_BY_SCOPE:
        field.child("scopeName").report_invalid(scope, "unsupported scope", named=True)
    _validate_scope(scope, spec, field, spec.scope_selector)
    if scope in _SCOPES_REQUIRING_EXISTS and operator != "Exists":
        field.child("operator").report_invalid(operator, _EXISTS_OPERATOR_MESSAGE)
    match operator:
        case "In" | "NotIn":
            if not values:
                detail = "must be at least one value when `operator` is 'In' or 'NotIn' for scope selector"
                field.child("values").required(detail)
        case "Exists" | "DoesNotExist":
            if values:
                detail = "must be no value when `operator` is 'Exist' or 'DoesNotExist' for scope selector"
                field.child("values").report_invalid(values, detail)
        case _:
            field.child("operator").report_invalid(operator, "not a valid selector operator", named=True)


def validate_resource_quota_update(new: v1.ResourceQuota, old: v1.ResourceQuota, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    _validate_spec(new.spec, field.child("spec"), len(old.spec.hard))
    if set(new.spec.scopes) != set(old.spec.scopes):
        field.child("spec", "scopes").report_invalid(new.spec.scopes, IMMUTABLE)


def validate_resource_quota_status_update(new: v1.ResourceQuota, old: v1.ResourceQuota, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    field.require_attributes(new.metadata, "resource_version")
    _validate_status(new, field.child("status"))
