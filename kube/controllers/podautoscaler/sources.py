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
from kube.controllers.disruption.budget import go_text
from kube.controllers.podautoscaler import custom_metrics
from kube.controllers.podautoscaler.metrics import MetricError, from_milli, milli, usages
from kube.controllers.podautoscaler.replicas import (
    Proposal,
    Target,
    propose,
    propose_for_share,
    propose_for_whole,
)

TOLERANCE: Final = 0.1


class Pods(Struct, frozen=True):
    """The pods of the scale target. ``wanted`` is its spec.replicas, and ``existing`` is its status.replicas."""

    found: Sequence[Pod]
    selector: str
    wanted: int
    existing: int


class Failure(Exception):  # noqa: N818
    """A metric could not be evaluated. ``reason`` is used in the event and the condition, and ``metric`` is
    the metric's name.
    """

    def __init__(self, reason: str, metric: str, error: MetricError) -> None:
        super().__init__(f"failed to get {metric} metric value: {error.context}{error}")
        self.reason = reason
        self.cause = str(error)


class Answer(Struct, frozen=True):
    replicas: int
    name: str
    status: MetricStatus


class Question(Struct, frozen=True):
    client: TypedClient
    autoscaler: HorizontalPodAutoscaler
    pods: Pods
    now: float

    @property
    def namespace(self) -> str:
        return self.autoscaler.metadata.namespace

    def target(self, wanted: MetricTarget, resource: str = "", container: str = "") -> Target:
        behavior, average = self.autoscaler.spec.behavior, wanted.average_value
        amounts = (wanted.average_utilization, *(milli(each) for each in (average, wanted.value) if each))
        if not any(amounts):
            raise MetricError("invalid metric source: no target value was set")
        return Target(
            resource=resource,
            container=container,
            utilization=wanted.average_utilization if average is None else None,
            average=0 if average is None else milli(average),
            down=TOLERANCE if behavior is None else _tolerance(behavior.scale_down),
            up=TOLERANCE if behavior is None else _tolerance(behavior.scale_up),
        )


def _tolerance(rules: HPAScalingRules | None) -> float:
    return TOLERANCE if rules is None or rules.tolerance is None else parse_quantity(rules.tolerance) / NANO


# Each of the following functions evaluates one metric type, and raises MetricError on failure.


async def _resource(ask: Question, source: Any) -> Answer:
    target = ask.target(source.target, source.name)
    proposal = await _by_usage(ask, target)
    status = ResourceMetricStatus(name=source.name, current=_usage(source.name, proposal))
    return Answer(proposal.replicas, _described(target), MetricStatus(type="Resource", resource=status))


async def _container_resource(ask: Question, source: Any) -> Answer:
    target = ask.target(source.target, source.name, source.container)
    proposal = await _by_usage(ask, target)
    status = ContainerResourceMetricStatus(
        name=source.name, container=source.container, current=_usage(source.name, proposal)
    )
    found = MetricStatus(type="ContainerResource", container_resource=status)
    return Answer(proposal.replicas, _described(target), found)


async def _pods(ask: Question, source: Any) -> Answer:
    metric, pods = source.metric, ask.pods
    try:
        values = await custom_metrics.of_pods(ask.client, ask.namespace, pods.selector, metric)
    except MetricError as error:
        raise MetricError(f"unable to get metric {metric.name}: {error}") from error
    proposal = propose(pods.found, values, pods.wanted, ask.target(source.target), ask.now)
    status = PodsMetricStatus(metric=metric, current=_average(proposal))
    return Answer(proposal.replicas, f"pods metric {metric.name}", MetricStatus(type="Pods", pods=status))


async def _object(ask: Question, source: Any) -> Answer:
    metric, described, wanted = source.metric, source.described_object, source.target
    shared = wanted.value is None
    try:
        value = await custom_metrics.of_object(ask.client, ask.namespace, described, metric)
    except MetricError as error:
        what = f"{described.kind} {ask.namespace}/{described.name}"
        context = f"failed to get {metric.name} object metric: " if shared else ""
        message = f"unable to get metric {metric.name} on {what}: {error}"
        raise MetricError(message, context) from error
    replicas, current = _by_value(ask, wanted, value)
    name = _external_name(metric) if shared else f"{described.kind} metric {metric.name}"
    status = ObjectMetricStatus(metric=metric, described_object=described, current=current)
    return Answer(replicas, name, MetricStatus(type="Object", object=status))


async def _external(ask: Question, source: Any) -> Answer:
    metric, wanted = source.metric, source.target
    try:
        value = await custom_metrics.external(ask.client, ask.namespace, metric)
    except MetricError as error:
        what = f"{ask.namespace}/{metric.name}/{go_text(metric.selector)}"
        shared = f"{metric.name} external metric: "
        context = f"failed to get {shared if wanted.value is None else f'external metric {metric.name}: '}"
        raise MetricError(f"unable to get external metric {what}: {error}", context) from error
    replicas, current = _by_value(ask, wanted, value)
    status = ExternalMetricStatus(metric=metric, current=current)
    return Answer(replicas, _external_name(metric), MetricStatus(type="External", external=status))


_TYPES: Final[Mapping[str, tuple[str, str, Callable[[Question, Any], Awaitable[Answer]]]]] = {
    "Resource": ("resource", "{0.name} resource", _resource),
    "ContainerResource": ("container_resource", "{0.container} container", _container_resource),
    "Pods": ("pods", "pods", _pods),
    "Object": ("object", "object", _object),
    "External": ("external", "{0.metric.name} external", _external),
}
"""Maps each metric type to its MetricSpec field, its name format for messages, and its evaluation function."""


async def ask(question: Question, metric: MetricSpec) -> Answer:
    """Computes the desired replica count for one metric. Raises ``Failure``."""
    if metric.type not in _TYPES or getattr(metric, _TYPES[metric.type][0]) is None:
        unknown = MetricError(f'unknown metric source type "{metric.type}"')
        raise Failure("InvalidMetricSourceType", "unknown", unknown)
    field, name, answer = _TYPES[metric.type]
    source = getattr(metric, field)
    try:
        return await answer(question, source)
    except MetricError as error:
        raise Failure(f"FailedGet{metric.type}Metric", name.format(source), error) from error


async def _by_usage(ask: Question, target: Target) -> Proposal:
    pods = ask.pods
    try:
        used = await usages(ask.client, ask.namespace, pods.selector, target.resource, target.container)
        return propose(pods.found, used, pods.wanted, target, ask.now)
    except MetricError as error:
        kind = "usage" if target.utilization is None else "utilization"
        raise MetricError(f"failed to get {target.resource} {kind}: {error}") from error


def _by_value(ask: Question, wanted: MetricTarget, value: int) -> tuple[int, MetricValueStatus]:
    """Returns the replica count and the status value for an object or external metric."""
    pods, target = ask.pods, ask.target(wanted)
    if wanted.value is None:
        proposal = propose_for_share(value, pods.existing, target)
        return proposal.replicas, _average(proposal)
    replicas = propose_for_whole(pods.found, value, milli(wanted.value), pods.wanted, target)
    return replicas, MetricValueStatus(value=from_milli(value))


def _usage(resource: str, proposal: Proposal) -> MetricValueStatus:
    return MetricValueStatus(
        average_utilization=proposal.utilization, average_value=from_milli(proposal.average, resource)
    )


def _average(proposal: Proposal) -> MetricValueStatus:
    return MetricValueStatus(average_value=from_milli(proposal.average))


def _described(target: Target) -> str:
    if target.utilization is None:
        return f"{target.resource} resource"
    kind = "container resource" if target.container else "resource"
    return f"{target.resource} {kind} utilization (percentage of request)"


def _external_name(metric: MetricIdentifier) -> str:
    return f"external metric {metric.name}({go_text(metric.selector)})"
