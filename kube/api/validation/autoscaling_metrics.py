"""The rules of the metrics that a HorizontalPodAutoscaler scales by.

Source of the semantics: pkg/apis/autoscaling/validation, KEP-1610 (container resources).
"""

from collections.abc import Mapping
from typing import Final

from kube.api.types import autoscaling_v2
from kube.api.validation.checks import Validator
from kube.api.validation.resources import validate_container_resource_name
from kube.api.validation_base.field import Field
from kube.apimachinery import names
from kube.apimachinery.quantity import parse_quantity

_TARGET_TYPES: Final = ("Utilization", "Value", "AverageValue")


def api_version_error(api_version: str) -> str:
    """Returns an error message if the string is not a valid apiVersion, otherwise an empty string."""
    return f"unexpected GroupVersion string: {api_version}" if api_version.count("/") > 1 else ""


def validate_reference(reference: autoscaling_v2.CrossVersionObjectReference, field: Field) -> None:
    for at, value in field.iter_attribute_paths_and_values(reference, "kind", "name"):
        at.check_required(value, names.check_path_segment_name)


def _validate_object_metric(source: autoscaling_v2.ObjectMetricSource, field: Field) -> None:
    validate_reference(source.described_object, field.child("describedObject"))
    _validate_identifier(source.metric, field.child("metric"))
    _validate_target(source.target, field.child("target"))
    if source.target.value is None and source.target.average_value is None:
        field.child("target", "averageValue").required("must set either a target value or averageValue")


def _validate_external_metric(source: autoscaling_v2.ExternalMetricSource, field: Field) -> None:
    _validate_identifier(source.metric, field.child("metric"))
    _validate_target(source.target, field.child("target"))
    value, average = source.target.value, source.target.average_value
    if value is None and average is None:
        detail = "must set either a target value for metric or a per-pod target"
        field.child("target", "averageValue").required(detail)
    if value is not None and average is not None:
        detail = "may not set both a target value for metric and a per-pod target"
        field.child("target", "value").forbidden(detail)


def _validate_pods_metric(source: autoscaling_v2.PodsMetricSource, field: Field) -> None:
    _validate_identifier(source.metric, field.child("metric"))
    _validate_target(source.target, field.child("target"))
    if source.target.average_value is None:
        field.child("target", "averageValue").required("must specify a positive target averageValue")


def _validate_resource_metric(source: autoscaling_v2.ResourceMetricSource, field: Field) -> None:
    if not source.name:
        field.child("name").required("must specify a resource name")
    _validate_resource_target(source.target, field.child("target"))


def _validate_container_resource(source: autoscaling_v2.ContainerResourceMetricSource, field: Field) -> None:
    if source.name:
        validate_container_resource_name(source.name, field.child("name"))
    else:
        field.child("name").required("must specify a resource name")
    field.child("container").check_required(
        source.container, names.check_dns1123_label, "must specify a container"
    )
    _validate_resource_target(source.target, field.child("target"))


def _validate_resource_target(target: autoscaling_v2.MetricTarget, field: Field) -> None:
    _validate_target(target, field)
    utilization, average = target.average_utilization, target.average_value
    if utilization is None and average is None:
        detail = "must set either a target raw value or a target utilization"
        field.child("averageUtilization").required(detail)
    if utilization is not None and average is not None:
        field.child("averageValue").forbidden("may not set both a target raw value and a target utilization")


def _validate_identifier(metric: autoscaling_v2.MetricIdentifier, field: Field) -> None:
    field.child("name").check_required(
        metric.name, names.check_path_segment_name, "must specify a metric name"
    )


def _validate_target(target: autoscaling_v2.MetricTarget, field: Field) -> None:
    at = field.child("type")
    if not target.type:
        at.required("must specify a metric target type")
    if target.type not in _TARGET_TYPES:
        at.report_invalid(target.type, "must be either Utilization, Value, or AverageValue", named=True)
    for at, quantity in field.iter_attribute_paths_and_values(target, "value", "average_value"):
        if quantity is not None and parse_quantity(quantity) <= 0:
            at.report_invalid(quantity, "must be positive")
    utilization = target.average_utilization
    if utilization is not None and utilization < 1:
        field.child("averageUtilization").report_invalid(utilization, "must be greater than 0")


_SOURCES: Final[Mapping[str, tuple[str, Validator]]] = frozendict(
    {
        "Object": ("object", _validate_object_metric),
        "External": ("external", _validate_external_metric),
        "Pods": ("pods", _validate_pods_metric),
        "Resource": ("resource", _validate_resource_metric),
        "ContainerResource": ("container_resource", _validate_container_resource),
    }
)
"""Maps each metric type to its source attribute and validator, in upstream's order."""


def validate_metric(metric: autoscaling_v2.MetricSpec, field: Field) -> None:
    """Checks that a metric sets exactly the source field that its type names. If several source fields are
    set, only the first is validated.
    """
    at = field.child("type")
    if not metric.type:
        at.required("must specify a metric source type")
    at.check_enum(metric.type, sorted(_SOURCES))
    sources = {
        kind: next(field.iter_attribute_paths_and_values(metric, attribute))
        for kind, (attribute, _) in _SOURCES.items()
    }
    given = [kind for kind, (_, source) in sources.items() if source is not None]
    if given:
        place, source = sources[given[0]]
        _SOURCES[given[0]][1](source, place)
    at.check_enum(metric.type, sorted(_SOURCES))  # upstream reports an invalid type twice
    if metric.type in sources and metric.type not in given:
        sources[metric.type][0].required("must populate information for the given metric source")
    for kind in given:
        if len(given) > 1 and kind != metric.type:
            sources[kind][0].forbidden("must populate the given metric source only")
