"""Autoscalers follow metrics of users' own, which extension servers have."""

import pytest
from objects import meta

from kube.api.types.autoscaling_v2 import (
    CrossVersionObjectReference,
    ExternalMetricSource,
    HorizontalPodAutoscaler,
    MetricIdentifier,
    MetricSpec,
    MetricTarget,
    ObjectMetricSource,
    PodsMetricSource,
)
from kube.api.types.core_v1 import ObjectReference, Pod, PodCondition, PodStatus
from kube.api.types.custom_metrics_v1beta2 import MetricValue
from kube.api.types.external_metrics_v1beta1 import ExternalMetricValue
from kube.apimachinery.errors import ApiError, generic_server_response
from kube.apimachinery.meta.v1 import LabelSelector
from kube.apimachinery.quantity import Quantity
from kube.client.http.codec import encode_request
from kube.client.interface import ObjectList
from kube.client.typed import TypedClient
from kube.controllers.podautoscaler.sources import (
    MetricEvaluationContext,
    MetricEvaluationError,
    TargetPods,
    compute_replicas_for_metric,
)

READY = PodStatus(phase="Running", conditions=(PodCondition(type="Ready", status="True"),))
PODS = tuple(Pod(metadata=meta(name), status=READY) for name in ("a", "b"))


class Server:
    """Answers each path with these values, and others as an API server without extension servers does."""

    def __init__(self, answers):
        self.answers = answers
        self.asked = []

    async def call(self, request):
        sent = encode_request(request)
        self.asked.append((sent.path, dict(sent.query)))
        found = self.answers.get(sent.path)
        if isinstance(found, ApiError):
            raise found
        if found is None:
            raise generic_server_response(404, "")
        return ObjectList(tuple(found), "")


def of(name, value):
    return MetricValue(described_object=ObjectReference(name=name), value=Quantity(value))


def outside(value):
    return ExternalMetricValue(value=Quantity(value))


def average(value):
    return MetricTarget(type="AverageValue", average_value=Quantity(value))


def whole(value):
    return MetricTarget(type="Value", value=Quantity(value))


def named(name, **labels):
    return MetricIdentifier(name=name, selector=LabelSelector(match_labels=labels) if labels else None)


def pods_metric(target):
    return MetricSpec(type="Pods", pods=PodsMetricSource(metric=named("hits", verb="get"), target=target))


def object_metric(target, kind="Service", group="v1"):
    described = CrossVersionObjectReference(kind=kind, api_version=group, name="web")
    source = ObjectMetricSource(described_object=described, metric=named("hits"), target=target)
    return MetricSpec(type="Object", object=source)


def external_metric(target):
    source = ExternalMetricSource(metric=named("queue", of="mail"), target=target)
    return MetricSpec(type="External", external=source)


async def answer(metric, answers, existing=2):
    server = Server(answers)
    question = MetricEvaluationContext(
        TypedClient(server),
        HorizontalPodAutoscaler(metadata=meta()),
        TargetPods(PODS, "app=web", 2, existing),
        0.0,
    )
    return await compute_replicas_for_metric(question, metric), server.asked[-1][1]


CUSTOM = "/apis/custom.metrics.k8s.io/v1beta2/namespaces/default"
EXTERNAL = "/apis/external.metrics.k8s.io/v1beta1/namespaces/default"
SELECTOR = (
    "&LabelSelector{MatchLabels:map[string]string{of: mail,},MatchExpressions:[]LabelSelectorRequirement{},}"
)
ANSWERS = {
    "of pods": (
        pods_metric(average("10")),
        {f"{CUSTOM}/pods/*/hits": [of("a", "15"), of("b", "25")]},
        (4, "pods metric hits", {"average_value": "20"}),
        {"labelSelector": "app=web", "metricLabelSelector": "verb=get"},
    ),
    "of an older server": (
        pods_metric(average("10")),
        {f"{CUSTOM.replace('v1beta2', 'v1beta1')}/pods/*/hits": [of("a", "10"), of("b", "10500m")]},
        (2, "pods metric hits", {"average_value": "10250m"}),
        {"labelSelector": "app=web", "metricLabelSelector": "verb=get"},
    ),
    "of an object": (
        object_metric(whole("100")),
        {f"{CUSTOM}/services/web/hits": [of("web", "150")]},
        (3, "Service metric hits", {"value": "150"}),
        {},
    ),
    "of an object, for each pod": (
        object_metric(average("100"), "Deployment", "apps/v1"),
        {f"{CUSTOM}/deployments.apps/web/hits": [of("web", "450")]},
        (5, "external metric hits(nil)", {"average_value": "225"}),
        {},
    ),
    "of the namespace": (
        object_metric(whole("100"), "Namespace"),
        {f"{CUSTOM}/metrics/hits": [of("default", "105")]},
        (2, "Namespace metric hits", {"value": "105"}),
        {},
    ),
    "from outside": (
        external_metric(whole("10")),
        {f"{EXTERNAL}/queue": [outside("15"), outside("15")]},
        (6, f"external metric queue({SELECTOR})", {"value": "30"}),
        {"labelSelector": "of=mail"},
    ),
    "from outside, for each pod": (
        external_metric(average("10")),
        {f"{EXTERNAL}/queue": [outside("31")]},
        (4, f"external metric queue({SELECTOR})", {"average_value": "15500m"}),
        {"labelSelector": "of=mail"},
    ),
}


@pytest.mark.parametrize(("metric", "answers", "expected", "query"), ANSWERS.values(), ids=ANSWERS)
async def test_a_custom_metric_sets_the_replica_count(metric, answers, expected, query):
    found, asked = await answer(metric, answers)
    status = getattr(found.status, metric.type.lower())
    current = {name: value for name, value in status.current.__rich_repr__() if value is not None}
    assert (found.replicas, found.name, current) == expected
    assert found.status.type == metric.type
    assert asked == query


async def test_an_average_metric_scales_a_deployment_without_pods():
    found, _ = await answer(
        external_metric(average("10")), {f"{EXTERNAL}/queue": [outside("31")]}, existing=0
    )
    assert found.replicas == 4


NONE = "no custom metrics API (custom.metrics.k8s.io) registered"
UNABLE = "unable to fetch metrics from custom metrics API: "
FAILURES = {
    "no server": (
        pods_metric(average("1")),
        {},
        f"unable to get metric hits: {UNABLE}{NONE}",
        "pods metric value: ",
    ),
    "no pods": (
        pods_metric(average("1")),
        {f"{CUSTOM}/pods/*/hits": []},
        "unable to get metric hits: no metrics returned from custom metrics API",
        "pods metric value: ",
    ),
    "no such metric": (
        object_metric(average("1")),
        {f"{CUSTOM}/services/web/hits": ApiError(404, "NotFound", "no metric hits")},
        f"unable to get metric hits on Service default/web: {UNABLE}no metric hits",
        "object metric value: failed to get hits object metric: ",
    ),
    "no such kind": (
        object_metric(whole("1"), "Robot"),
        {},
        (
            f"unable to get metric hits on Robot default/web: {UNABLE}unable to map kind Robot to resource: "
            'no matches for kind "Robot" in group ""'
        ),
        "object metric value: ",
    ),
    "several objects": (
        object_metric(whole("1")),
        {f"{CUSTOM}/services/web/hits": [of("a", "1")] * 2},
        (
            f"unable to get metric hits on Service default/web: {UNABLE}the custom metrics API server returned "
            "2 results when we asked for exactly one"
        ),
        "object metric value: ",
    ),
    "no server for metrics from outside": (
        external_metric(whole("1")),
        {},
        (
            f"unable to get external metric default/queue/{SELECTOR}: unable to fetch metrics from external metrics "
            "API: the server could not find the requested resource (get queue.external.metrics.k8s.io)"
        ),
        "queue external metric value: failed to get external metric queue: ",
    ),
}


@pytest.mark.parametrize(("metric", "answers", "cause", "context"), FAILURES.values(), ids=FAILURES)
async def test_a_missing_metric_is_explained(metric, answers, cause, context):
    with pytest.raises(MetricEvaluationError) as caught:
        await answer(metric, answers)
    assert (caught.value.reason, caught.value.cause) == (f"FailedGet{metric.type}Metric", cause)
    assert str(caught.value) == f"failed to get {context}{cause}"
