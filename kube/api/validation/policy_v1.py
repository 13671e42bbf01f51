"""Validates PodDisruptionBudgets.

Source of the semantics: pkg/apis/policy/validation, KEP-85, KEP-3017 (unhealthyPodEvictionPolicy).
"""

from collections.abc import Mapping
from typing import Final

from kube.api.types.policy_v1 import PodDisruptionBudget, PodDisruptionBudgetSpec
from kube.api.validation import int_or_percent
from kube.api.validation.conditions import validate_conditions
from kube.api.validation.rules import KindValidators
from kube.api.validation.selectors import validate_label_selector
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names

_EVICTION_POLICIES: Final = ("AlwaysAllow", "IfHealthyBudget")


def validate_pdb(budget: PodDisruptionBudget, field: Field) -> None:
    """Validates a PodDisruptionBudget. The metadata is checked only if the spec is valid."""
    _validate_spec(budget.spec, field.child("spec"))
    if not field.errors:
        validate_object_meta(budget.metadata, True, names.check_path_segment_name, field, any_finalizer=True)


def validate_pdb_update(new: PodDisruptionBudget, old: PodDisruptionBudget, field: Field) -> None:
    _validate_spec(new.spec, field.child("spec"))
    _validate_metadata_update(new, old, field)


def _validate_metadata_update(new: PodDisruptionBudget, old: PodDisruptionBudget, field: Field) -> None:
    if not field.errors:
        validate_object_meta(new.metadata, True, names.check_path_segment_name, field, any_finalizer=True)
        validate_object_meta_update(new.metadata, old.metadata, field, any_finalizer=True)


def _validate_spec(spec: PodDisruptionBudgetSpec, field: Field) -> None:
    available, unavailable = spec.min_available, spec.max_unavailable
    if available is not None and unavailable is not None:
        field.report_invalid(spec, "minAvailable and maxUnavailable cannot be both set")
    for at, amount in field.non_null_attributes_with_paths(spec, "min_available", "max_unavailable"):
        int_or_percent.validate_positive_int_or_percent(amount, at)
        int_or_percent.validate_not_more_than_100_percent(amount, at)
    validate_label_selector(spec.selector, field.child("selector"))
    field.check_enum_attributes(spec, unhealthy_pod_eviction_policy=_EVICTION_POLICIES)


def validate_pdb_status_update(new: PodDisruptionBudget, old: PodDisruptionBudget, field: Field) -> None:
    status = new.status
    validate_conditions(status.conditions, field.child("status", "conditions"))
    field.child("status").check_non_negative_attributes(
        status, "disruptions_allowed", "current_healthy", "desired_healthy", "expected_pods"
    )
    _validate_metadata_update(new, old, field)


RULES: Final[Mapping[type, KindValidators]] = frozendict(
    {
        PodDisruptionBudget: KindValidators(
            validate_pdb, validate_pdb_update, {"status": validate_pdb_status_update}
        ),
    }
)
