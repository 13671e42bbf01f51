"""Computes the desired replica count for each metric type. Modelled on computeReplicasForMetric in
pkg/controller/podautoscaler/horizontal.go.
"""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any, Final

from msgspec import Struct

from kube.api.types.autoscaling_v2 import (
    ContainerResourceMetricStatus,
    ExternalMetricStatus,
    HorizontalPodAutoscaler,
    HPAScalingRules,
    MetricIdentifier,
    MetricSpec,
    MetricStatus,
    MetricTarget,
    MetricValueStatus,
    ObjectMetricStatus,
    PodsMetricStatus,
    ResourceMetricStatus,
)
from kube.api.types.core_v1 import Pod
from kube.apimachinery.quantity import NANO, parse_quantity
from kube.client.typed import TypedClient
from kube.controllers.disruption.budget import format_selector_like_go
from kube.controllers.podautoscaler import custom_metrics
from kube.controllers.podautoscaler.metrics import (
    MetricError,
    get_resource_usage,
    milli_to_quantity,
    quantity_to_milli,
)
from kube.controllers.podautoscaler.replicas import (
    MetricTargetWithTolerance,
    ReplicaProposal,
    propose_replicas,
    replicas_for_average_target,
    replicas_for_value_target,
)

TOLERANCE: Final = 0.1


class TargetPods(Struct, frozen=True):
    """The pods of the scale target. ``wanted`` is its spec.replicas, and ``existing`` is its status.replicas."""

    found: Sequence[Pod]
    selector: str
    wanted: int
    existing: int


class MetricEvaluationError(Exception):
    """A metric could not be evaluated. ``reason`` is used in the event and the condition, and ``metric`` is
    the metric's name.
    """

    def __init__(self, reason: str, metric: str, error: MetricError) -> None:
        super().__init__(f"failed to get {metric} metric value: {error.context}{error}")
        self.reason = reason
        self.cause = str(error)


class MetricReplicaProposal(Struct, frozen=True):
    replicas: int
    name: str
    status: MetricStatus


class MetricEvaluationContext(Struct, frozen=True):
    client: TypedClient
    autoscaler: HorizontalPodAutoscaler
    pods: TargetPods
    now: float

    @property
    def namespace(self) -> str:
        return self.autoscaler.metadata.namespace

    def build_target(
        self, wanted: MetricTarget, resource: str = "", container: str = ""
    ) -> MetricTargetWithTolerance:
        behavior, average = self.autoscaler.spec.behavior, wanted.average_value
        amounts = (
            wanted.average_utilization,
            *(quantity_to_milli(each) for each in (average, wanted.value) if each),
        )
        if not any(amounts):
            raise MetricError("invalid metric source: no target value was set")
        return MetricTargetWithTolerance(
            resource=resource,
            container=container,
            utilization=wanted.average_utilization if average is None else None,
            average=0 if average is None else quantity_to_milli(average),
            down=TOLERANCE if behavior is None else _get_tolerance(behavior.scale_down),
            up=TOLERANCE if behavior is None else _get_tolerance(behavior.scale_up),
        )


def _get_tolerance(rules: HPAScalingRules | None) -> float:
    return TOLERANCE if rules is None or rules.tolerance is None else parse_quantity(rules.tolerance) / NANO


# Each of the following functions evaluates one metric type, and raises MetricError on failure.


async def _evaluate_resource_metric(ask: MetricEvaluationContext, source: Any) -> MetricReplicaProposal:
    target = ask.build_target(source.target, source.name)
    proposal = await _propose_replicas_from_usage(ask, target)
    status = ResourceMetricStatus(name=source.name, current=_build_usage_metric_status(source.name, proposal))
    return MetricReplicaProposal(
        proposal.replicas, _describe_target(target), MetricStatus(type="Resource", resource=status)
    )


async def _evaluate_container_resource_metric(
    ask: MetricEvaluationContext, source: Any
) -> MetricReplicaProposal:
    target = ask.build_target(source.target, source.name, source.container)
    proposal = await _propose_replicas_from_usage(ask, target)
    status = ContainerResourceMetricStatus(
        name=source.name,
        container=source.container,
        current=_build_usage_metric_status(source.name, proposal),
    )
    found = MetricStatus(type="ContainerResource", container_resource=status)
    return MetricReplicaProposal(proposal.replicas, _describe_target(target), found)


async def _evaluate_pods_metric(ask: MetricEvaluationContext, source: Any) -> MetricReplicaProposal:
    metric, pods = source.metric, ask.pods
    try:
        values = await custom_metrics.get_pods_metric(ask.client, ask.namespace, pods.selector, metric)
    except MetricError as error:
        raise MetricError(f"unable to get metric {metric.name}: {error}") from error
    proposal = propose_replicas(pods.found, values, pods.wanted, ask.build_target(source.target), ask.now)
    status = PodsMetricStatus(metric=metric, current=_average_value_status(proposal))
    return MetricReplicaProposal(
        proposal.replicas, f"pods metric {metric.name}", MetricStatus(type="Pods", pods=status)
    )


async def _evaluate_object_metric(ask: MetricEvaluationContext, source: Any) -> MetricReplicaProposal:
    metric, described, wanted = source.metric, source.described_object, source.target
    shared = wanted.value is None
    try:
        value = await custom_metrics.get_object_metric(ask.client, ask.namespace, described, metric)
    except MetricError as error:
        what = f"{described.kind} {ask.namespace}/{described.name}"
        context = f"failed to get {metric.name} object metric: " if shared else ""
        message = f"unable to get metric {metric.name} on {what}: {error}"
        raise MetricError(message, context) from error
    replicas, current = _propose_replicas_from_metric_value(ask, wanted, value)
    name = _describe_external_metric(metric) if shared else f"{described.kind} metric {metric.name}"
    status = ObjectMetricStatus(metric=metric, described_object=described, current=current)
    return MetricReplicaProposal(replicas, name, MetricStatus(type="Object", object=status))


async def _evaluate_external_metric(ask: MetricEvaluationContext, source: Any) -> MetricReplicaProposal:
    metric, wanted = source.metric, source.target
    try:
        value = await custom_metrics.get_external_metric(ask.client, ask.namespace, metric)
    except MetricError as error:
        what = f"{ask.namespace}/{metric.name}/{format_selector_like_go(metric.selector)}"
        shared = f"{metric.name} external metric: "
        context = f"failed to get {shared if wanted.value is None else f'external metric {metric.name}: '}"
        raise MetricError(f"unable to get external metric {what}: {error}", context) from error
    replicas, current = _propose_replicas_from_metric_value(ask, wanted, value)
    status = ExternalMetricStatus(metric=metric, current=current)
    return MetricReplicaProposal(
        replicas, _describe_external_metric(metric), MetricStatus(type="External", external=status)
    )


_METRIC_SOURCE_TYPES: Final[
    Mapping[str, tuple[str, str, Callable[[MetricEvaluationContext, Any], Awaitable[MetricReplicaProposal]]]]
] = {
    "Resource": ("resource", "{0.name} resource", _evaluate_resource_metric),
    "ContainerResource": (
        "container_resource",
        "{0.container} container",
        _evaluate_container_resource_metric,
    ),
    "Pods": ("pods", "pods", _evaluate_pods_metric),
    "Object": ("object", "object", _evaluate_object_metric),
    "External": ("external", "{0.metric.name} external", _evaluate_external_metric),
}
"""Maps each metric type to (MetricSpec field, name format for messages, evaluation function)."""


async def compute_replicas_for_metric(
    question: MetricEvaluationContext, metric: MetricSpec
) -> MetricReplicaProposal:
    """Computes the desired replica count for one metric. Raises ``MetricEvaluationError``."""
    if (
        metric.type not in _METRIC_SOURCE_TYPES
        or getattr(metric, _METRIC_SOURCE_TYPES[metric.type][0]) is None
    ):
        unknown = MetricError(f'unknown metric source type "{metric.type}"')
        raise MetricEvaluationError("InvalidMetricSourceType", "unknown", unknown)
    field, name, answer = _METRIC_SOURCE_TYPES[metric.type]
    source = getattr(metric, field)
    try:
        return await answer(question, source)
    except MetricError as error:
        raise MetricEvaluationError(f"FailedGet{metric.type}Metric", name.format(source), error) from error


async def _propose_replicas_from_usage(
    ask: MetricEvaluationContext, target: MetricTargetWithTolerance
) -> ReplicaProposal:
    pods = ask.pods
    try:
        used = await get_resource_usage(
            ask.client, ask.namespace, pods.selector, target.resource, target.container
        )
        return propose_replicas(pods.found, used, pods.wanted, target, ask.now)
    except MetricError as error:
        kind = "usage" if target.utilization is None else "utilization"
        raise MetricError(f"failed to get {target.resource} {kind}: {error}") from error


def _propose_replicas_from_metric_value(
    ask: MetricEvaluationContext, wanted: MetricTarget, value: int
) -> tuple[int, MetricValueStatus]:
    """Returns the replica count and the status value for an object or external metric."""
    pods, target = ask.pods, ask.build_target(wanted)
    if wanted.value is None:
        proposal = replicas_for_average_target(value, pods.existing, target)
        return proposal.replicas, _average_value_status(proposal)
    replicas = replicas_for_value_target(
        pods.found, value, quantity_to_milli(wanted.value), pods.wanted, target
    )
    return replicas, MetricValueStatus(value=milli_to_quantity(value))


def _build_usage_metric_status(resource: str, proposal: ReplicaProposal) -> MetricValueStatus:
    return MetricValueStatus(
        average_utilization=proposal.utilization, average_value=milli_to_quantity(proposal.average, resource)
    )


def _average_value_status(proposal: ReplicaProposal) -> MetricValueStatus:
    return MetricValueStatus(average_value=milli_to_quantity(proposal.average))


def _describe_target(target: MetricTargetWithTolerance) -> str:
    if target.utilization is None:
        return f"{target.resource} resource"
    kind = "container resource" if target.container else "resource"
    return f"{target.resource} {kind} utilization (percentage of request)"


def _describe_external_metric(metric: MetricIdentifier) -> str:
    return f"external metric {metric.name}({format_selector_like_go(metric.selector)})"
