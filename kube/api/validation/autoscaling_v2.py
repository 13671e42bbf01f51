"""Validates HorizontalPodAutoscalers. autoscaling/v1 objects are converted to v2 first.

Source of the semantics: pkg/apis/autoscaling/validation; KEP-853 (behavior), KEP-2021 (scaling to zero),
KEP-4951 (tolerance).
"""

from collections.abc import Mapping, Sequence
from typing import Final

from kube.api.types import autoscaling_v2
from kube.api.validation import autoscaling_metrics
from kube.api.validation.checks import NOT_POSITIVE
from kube.api.validation.rules import KindValidators
from kube.api.validation_base.field import NEGATIVE, Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names
from kube.apimachinery.quantity import parse_quantity

MAX_PERIOD: Final = 1800
MAX_STABILIZATION_WINDOW: Final = 3600
_POLICY_TYPES: Final = ("Percent", "Pods")
_SELECT_POLICIES: Final = ("Disabled", "Max", "Min")


def validate_autoscaler(autoscaler: autoscaling_v2.HorizontalPodAutoscaler, field: Field) -> None:
    validate_object_meta(autoscaler.metadata, True, names.name_is_dns_subdomain, field)
    _validate_spec(autoscaler.spec, True, field.child("spec"))
    _validate_metric_api_versions(autoscaler.spec.metrics, field.child("spec", "metrics"))


def validate_autoscaler_update(
    new: autoscaling_v2.HorizontalPodAutoscaler, old: autoscaling_v2.HorizontalPodAutoscaler, field: Field
) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    target, before = new.spec.scale_target_ref, old.spec.scale_target_ref
    is_other_kind = (target.kind, target.api_version) != (before.kind, before.api_version)
    _validate_spec(new.spec, is_other_kind, field.child("spec"))
    stored = Field()
    _validate_metric_api_versions(old.spec.metrics, stored)
    if not stored.errors:
        _validate_metric_api_versions(new.spec.metrics, field.child("spec", "metrics"))


def _validate_target_version(target: autoscaling_v2.CrossVersionObjectReference, field: Field) -> None:
    """Requires an API group, except for ReplicationController, the only scalable kind in the core group."""
    fault = autoscaling_metrics.api_version_error(target.api_version)
    if not fault and target.kind != "ReplicationController" and not target.api_version.rpartition("/")[0]:
        fault = "apiVersion must specify API group"
    if fault and "1.34" in field.features:
        field.report_invalid(target.api_version, fault)


def _validate_metric_api_versions(metrics: Sequence[autoscaling_v2.MetricSpec], field: Field) -> None:
    for metric_field, metric in field.iter_items(metrics):
        described = metric.object.described_object if metric.object is not None else None
        if described is not None and (fault := autoscaling_metrics.api_version_error(described.api_version)):
            at = metric_field.child("object", "describedObject", "apiVersion")
            at.report_invalid(described.api_version, fault)


def _validate_spec(
    spec: autoscaling_v2.HorizontalPodAutoscalerSpec, has_new_kind: bool, field: Field
) -> None:
    least, most = spec.min_replicas, spec.max_replicas
    if "HPAScaleToZero" in field.features:
        field.check_non_negative_attributes(spec, "min_replicas")
    elif least is not None and least < 1:
        field.child("minReplicas").report_invalid(least, "must be greater than or equal to 1")
    at = field.child("maxReplicas")
    if most == 0:
        at.required("must be set and greater than 0")
    elif most < 0:
        at.report_invalid(most, "must be greater than or equal to 1")
    if least is not None and most < least:
        at.report_invalid(most, "must be greater than or equal to `minReplicas`")
    target, target_field = spec.scale_target_ref, field.child("scaleTargetRef")
    autoscaling_metrics.validate_reference(target, target_field)
    if has_new_kind:
        _validate_target_version(target, target_field.child("apiVersion"))
    _validate_metrics(spec.metrics, least, field.child("metrics"))
    if spec.behavior is not None:
        at = field.child("behavior")
        _validate_scaling_rules(spec.behavior.scale_up, at.child("scaleUp"))
        _validate_scaling_rules(spec.behavior.scale_down, at.child("scaleDown"))


def _validate_metrics(
    metrics: Sequence[autoscaling_v2.MetricSpec], min_replicas: int | None, field: Field
) -> None:
    field.validate_each(metrics, autoscaling_metrics.validate_metric)
    if min_replicas == 0 and not any(metric.type in ("Object", "External") for metric in metrics):
        detail = "must specify at least one Object or External metric to support scaling to zero replicas"
        field.forbidden(detail)


def _validate_scaling_rules(rules: autoscaling_v2.HPAScalingRules | None, field: Field) -> None:
    if rules is None:
        return
    window, at = rules.stabilization_window_seconds, field.child("stabilizationWindowSeconds")
    if window is not None and window < 0:
        at.report_invalid(window, "must be greater than or equal to zero")
    if window is not None and window > MAX_STABILIZATION_WINDOW:
        at.report_invalid(window, f"must be less than or equal to {MAX_STABILIZATION_WINDOW}")
    field.check_enum_attributes(rules, select_policy=_SELECT_POLICIES)
    if not rules.policies:
        field.child("policies").required("must specify at least one Policy")
    field.child("policies").validate_each(rules.policies, _validate_policy)
    if rules.tolerance is not None and parse_quantity(rules.tolerance) < 0:
        field.child("tolerance").report_invalid(rules.tolerance, NEGATIVE)


def _validate_policy(policy: autoscaling_v2.HPAScalingPolicy, field: Field) -> None:
    field.check_enum_attributes(policy, type=_POLICY_TYPES)
    if policy.value <= 0:
        field.child("value").report_invalid(policy.value, NOT_POSITIVE)
    at = field.child("periodSeconds")
    if policy.period_seconds <= 0:
        at.report_invalid(policy.period_seconds, NOT_POSITIVE)
    if policy.period_seconds > MAX_PERIOD:
        at.report_invalid(policy.period_seconds, f"must be less than or equal to {MAX_PERIOD}")


def validate_autoscaler_status_update(
    new: autoscaling_v2.HorizontalPodAutoscaler, old: autoscaling_v2.HorizontalPodAutoscaler, field: Field
) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    field.child("status").check_non_negative_attributes(new.status, "current_replicas", "desired_replicas")


RULES: Final[Mapping[type, KindValidators]] = frozendict(
    {
        autoscaling_v2.HorizontalPodAutoscaler: KindValidators(
            validate_autoscaler, validate_autoscaler_update, {"status": validate_autoscaler_status_update}
        ),
    }
)
