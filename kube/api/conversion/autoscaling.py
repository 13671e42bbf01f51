"""Converts HorizontalPodAutoscalers between autoscaling/v2 and v1, which stores the newer fields in
annotations.

Source of the semantics: pkg/apis/autoscaling/v1/conversion.go; KEP-117.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final

import msgspec
from msgspec.structs import asdict, replace

from kube.api.conversion.autoscaling_metrics import (
    metric_from_v1,
    metric_status_from_v1,
    metric_status_to_v1,
    metric_to_v1,
)
from kube.api.defaults.autoscaling_v2 import CPU_UTILIZATION
from kube.api.types import autoscaling_v1 as v1
from kube.api.types import autoscaling_v2 as v2
from kube.apimachinery.serializer import ensure_decoder

METRICS: Final = "autoscaling.alpha.kubernetes.io/metrics"
CURRENT_METRICS: Final = "autoscaling.alpha.kubernetes.io/current-metrics"
CONDITIONS: Final = "autoscaling.alpha.kubernetes.io/conditions"
BEHAVIOR: Final = "autoscaling.alpha.kubernetes.io/behavior"
_ANNOTATIONS: Final = (METRICS, CURRENT_METRICS, CONDITIONS, BEHAVIOR)


def hpa_to_v1(hpa: v2.HorizontalPodAutoscaler) -> v1.HorizontalPodAutoscaler:
    spec, status = hpa.spec, hpa.status
    return v1.HorizontalPodAutoscaler(
        metadata=replace(hpa.metadata, annotations=_build_v1_annotations(hpa)),
        spec=v1.HorizontalPodAutoscalerSpec(
            scale_target_ref=v1.CrossVersionObjectReference(**asdict(spec.scale_target_ref)),
            min_replicas=spec.min_replicas,
            max_replicas=spec.max_replicas,
            target_cpu_utilization_percentage=_target_cpu_utilization(spec.metrics),
        ),
        status=v1.HorizontalPodAutoscalerStatus(
            observed_generation=status.observed_generation,
            last_scale_time=status.last_scale_time,
            current_replicas=status.current_replicas,
            desired_replicas=status.desired_replicas,
            current_cpu_utilization_percentage=_current_cpu_utilization(status.current_metrics),
        ),
    )


def hpa_from_v1(hpa: v1.HorizontalPodAutoscaler) -> v2.HorizontalPodAutoscaler:
    spec, status = hpa.spec, hpa.status
    stored = hpa.metadata.annotations
    metrics = tuple(
        metric_from_v1(each) for each in _decode_annotation(stored, METRICS, tuple[v1.MetricSpec, ...], ())
    )
    current = tuple(
        metric_status_from_v1(each)
        for each in _decode_annotation(stored, CURRENT_METRICS, tuple[v1.MetricStatus, ...], ())
    )
    if spec.target_cpu_utilization_percentage is not None:
        metrics = (*metrics, _build_cpu_utilization_metric(spec.target_cpu_utilization_percentage))
    if not metrics:  # neither the v1 spec nor the annotation has a metric, so use the default
        metrics = (_build_cpu_utilization_metric(CPU_UTILIZATION),)
    if not current and status.current_cpu_utilization_percentage is not None:
        used = v2.MetricValueStatus(average_utilization=status.current_cpu_utilization_percentage)
        current = (
            v2.MetricStatus(type="Resource", resource=v2.ResourceMetricStatus(name="cpu", current=used)),
        )
    annotations = {name: value for name, value in stored.items() if name not in _ANNOTATIONS}
    return v2.HorizontalPodAutoscaler(
        metadata=replace(hpa.metadata, annotations=annotations),
        spec=v2.HorizontalPodAutoscalerSpec(
            scale_target_ref=v2.CrossVersionObjectReference(**asdict(spec.scale_target_ref)),
            min_replicas=spec.min_replicas,
            max_replicas=spec.max_replicas,
            metrics=metrics,
            behavior=_decode_annotation(stored, BEHAVIOR, v2.HorizontalPodAutoscalerBehavior | None, None),
        ),
        status=v2.HorizontalPodAutoscalerStatus(
            observed_generation=status.observed_generation,
            last_scale_time=status.last_scale_time,
            current_replicas=status.current_replicas,
            desired_replicas=status.desired_replicas,
            current_metrics=current,
            conditions=_decode_annotation(
                stored, CONDITIONS, tuple[v2.HorizontalPodAutoscalerCondition, ...], ()
            ),
        ),
    )


def _build_cpu_utilization_metric(percentage: int) -> v2.MetricSpec:
    target = v2.MetricTarget(type="Utilization", average_utilization=percentage)
    return v2.MetricSpec(type="Resource", resource=v2.ResourceMetricSource(name="cpu", target=target))


def _is_cpu_utilization_metric(metric: v2.MetricSpec) -> bool:
    resource = metric.resource
    return (
        metric.type == "Resource"
        and resource is not None
        and resource.name == "cpu"
        and resource.target.average_utilization is not None
    )


def _target_cpu_utilization(metrics: tuple[v2.MetricSpec, ...]) -> int | None:
    for metric in metrics:
        if _is_cpu_utilization_metric(metric) and metric.resource is not None:
            return metric.resource.target.average_utilization
    return None


def _current_cpu_utilization(metrics: tuple[v2.MetricStatus, ...]) -> int | None:
    for metric in metrics:
        if metric.type == "Resource" and metric.resource is not None and metric.resource.name == "cpu":
            return metric.resource.current.average_utilization
    return None


def _build_v1_annotations(hpa: v2.HorizontalPodAutoscaler) -> Mapping[str, str]:
    others = [metric_to_v1(each) for each in hpa.spec.metrics if not _is_cpu_utilization_metric(each)]
    current = [metric_status_to_v1(each) for each in hpa.status.current_metrics]
    beyond_v1: dict[str, Any] = {
        METRICS: others,
        CURRENT_METRICS: current,
        CONDITIONS: hpa.status.conditions,
        BEHAVIOR: None
        if hpa.spec.behavior is None
        else _change_first_letter_of_keys(msgspec.to_builtins(hpa.spec.behavior), str.upper),
    }
    written = {name: msgspec.json.encode(value).decode() for name, value in beyond_v1.items() if value}
    kept = {name: value for name, value in hpa.metadata.annotations.items() if name not in _ANNOTATIONS}
    return {**kept, **written}


def _decode_annotation(annotations: Mapping[str, str], name: str, cls: Any, absent: Any) -> Any:
    """Decodes a JSON annotation as ``cls``. Returns ``absent`` if the annotation is missing or malformed."""
    text = annotations.get(name)
    if not text:
        return absent
    try:
        found = msgspec.json.decode(text)
        return msgspec.convert(
            _change_first_letter_of_keys(found, str.lower) if name == BEHAVIOR else found, ensure_decoder(cls)
        )
    except msgspec.DecodeError, msgspec.ValidationError:
        return absent


def _change_first_letter_of_keys(value: Any, first: Callable[[str], str]) -> Any:
    """Recursively applies the function ``first`` to the first letter of every key. This is needed because
    upstream's HPA behavior annotation uses capitalized Go field names.
    """
    if isinstance(value, dict):
        return {
            first(name[:1]) + name[1:]: _change_first_letter_of_keys(each, first)
            for name, each in value.items()
            if each is not None
        }
    return (
        [_change_first_letter_of_keys(each, first) for each in value]
        if isinstance(value, list | tuple)
        else value
    )
