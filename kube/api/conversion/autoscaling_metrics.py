"""Conversion of metrics between autoscaling/v2 and the annotations of autoscaling/v1.

Source of the semantics: pkg/apis/autoscaling/v1/conversion.go.
"""

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from kube.api.types import autoscaling_v1 as v1
from kube.api.types import autoscaling_v2 as v2
from kube.apimachinery.serializer import ensure_decoder

_RESOURCE: Final = {
    "name": "name",
    "targetAverageUtilization": "target.averageUtilization",
    "targetAverageValue": "target.averageValue",
}
_SPEC: Final[Mapping[str, Mapping[str, str]]] = frozendict(
    {
        "object": {
            "target": "describedObject",
            "metricName": "metric.name",
            "selector": "metric.selector",
            "targetValue": "target.value",
            "averageValue": "target.averageValue",
        },
        "pods": {
            "metricName": "metric.name",
            "selector": "metric.selector",
            "targetAverageValue": "target.averageValue",
        },
        "resource": _RESOURCE,
        "containerResource": {**_RESOURCE, "container": "container"},
        "external": {
            "metricName": "metric.name",
            "metricSelector": "metric.selector",
            "targetValue": "target.value",
            "targetAverageValue": "target.averageValue",
        },
    }
)
"""For each metric source, maps its v1 field names to their paths in v2."""

_STATUS: Final = {
    source: {
        name.replace("target", "current") if "." in path else name: path.replace("target.", "current.")
        for name, path in fields.items()
    }
    for source, fields in _SPEC.items()
}


def metric_to_v1(metric: v2.MetricSpec) -> v1.MetricSpec:
    return msgspec.convert(_metric_to_v1_dict(metric, _SPEC), ensure_decoder(v1.MetricSpec))


def metric_status_to_v1(metric: v2.MetricStatus) -> v1.MetricStatus:
    return msgspec.convert(_metric_to_v1_dict(metric, _STATUS), ensure_decoder(v1.MetricStatus))


def metric_from_v1(metric: v1.MetricSpec) -> v2.MetricSpec:
    tree = _v1_metric_to_v2_dict(metric, _SPEC)
    for source in _SPEC.keys() & tree.keys():
        target = tree[source].setdefault("target", {})
        if "averageUtilization" in target:
            target["type"] = "Utilization"
        else:
            of_resource = source in ("resource", "containerResource")
            target["type"] = "AverageValue" if of_resource or "averageValue" in target else "Value"
    return msgspec.convert(tree, ensure_decoder(v2.MetricSpec))


def metric_status_from_v1(metric: v1.MetricStatus) -> v2.MetricStatus:
    return msgspec.convert(_v1_metric_to_v2_dict(metric, _STATUS), ensure_decoder(v2.MetricStatus))


def _metric_to_v1_dict(metric: Any, sources: Mapping[str, Mapping[str, str]]) -> dict[str, Any]:
    tree: dict[str, Any] = msgspec.to_builtins(metric)
    for source in sources.keys() & tree.keys():
        found = {}
        for name, path in sources[source].items():
            outer, _, inner = path.partition(".")
            value = tree[source].get(outer)
            if inner and value is not None:
                value = value.get(inner)
            if value is not None:
                found[name] = value
        tree[source] = found
    return tree


def _v1_metric_to_v2_dict(metric: Any, sources: Mapping[str, Mapping[str, str]]) -> dict[str, Any]:
    tree: dict[str, Any] = msgspec.to_builtins(metric)
    for source in sources.keys() & tree.keys():
        found: dict[str, Any] = {}
        for name, value in tree[source].items():
            outer, _, inner = sources[source][name].partition(".")
            if inner:
                found.setdefault(outer, {})[inner] = value
            else:
                found[outer] = value
        tree[source] = found
    return tree
