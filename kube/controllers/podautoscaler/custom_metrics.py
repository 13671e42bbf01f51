"""Reads metrics from the custom.metrics.k8s.io and external.metrics.k8s.io extension APIs. Modelled on
pkg/controller/podautoscaler/metrics/client.go.
"""

from collections.abc import Sequence
from typing import Any

from msgspec.structs import replace

from kube.api.resources.extension import CUSTOM_METRICS, EXTERNAL_METRICS, MetricValues
from kube.api.types.autoscaling_v2 import CrossVersionObjectReference, MetricIdentifier
from kube.apimachinery.errors import ApiError, is_not_found
from kube.apimachinery.labels import SelectorError, from_label_selector
from kube.client.interface import ApiRequest, RequestOptions
from kube.client.typed import TypedClient
from kube.controllers.podautoscaler.metrics import (
    NOT_SERVED_MESSAGE,
    MetricError,
    PodMetricSample,
    quantity_to_milli,
)

_NOT_REGISTERED = "no custom metrics API (custom.metrics.k8s.io) registered"


async def get_pods_metric(
    client: TypedClient, namespace: str, selector: str, metric: MetricIdentifier
) -> dict[str, PodMetricSample]:
    """Returns the metric's value for each pod, by pod name. Raises MetricError."""
    options = RequestOptions(label_selector=selector, metric_label_selector=_format_metric_selector(metric))
    values = await _query_custom_metrics(client, namespace, f"pods/*/{metric.name}", options)
    if not values:
        raise MetricError("no metrics returned from custom metrics API")
    return {each.described_object.name: PodMetricSample(quantity_to_milli(each.value)) for each in values}


async def get_object_metric(
    client: TypedClient, namespace: str, described: CrossVersionObjectReference, metric: MetricIdentifier
) -> int:
    """Returns an object's metric value in milli-units. Raises MetricError."""
    group = described.api_version.rpartition("/")[0]
    if (group, described.kind) == ("", "Namespace"):
        place = f"metrics/{metric.name}"
    else:
        resources = client.resources
        resource = next(
            (
                resource
                for resource in resources
                if (resource.group, resource.kind) == (group, described.kind)
            ),
            None,
        )
        if resource is None:
            kind = f"{described.kind}.{group}" if group else described.kind
            why = f'no matches for kind "{described.kind}" in group "{group}"'
            raise MetricError(_format_fetch_error("custom", f"unable to map kind {kind} to resource: {why}"))
        place = f"{resource.group_resource}/{described.name}/{metric.name}"
    values = await _query_custom_metrics(
        client, namespace, place, RequestOptions(metric_label_selector=_format_metric_selector(metric))
    )
    if len(values) != 1:
        count = f"{len(values)} results when we asked for exactly one"
        raise MetricError(_format_fetch_error("custom", f"the custom metrics API server returned {count}"))
    return quantity_to_milli(values[0].value)


async def get_external_metric(client: TypedClient, namespace: str, metric: MetricIdentifier) -> int:
    """Returns the sum of an external metric's values in milli-units. Raises MetricError."""
    resource = replace(EXTERNAL_METRICS, place=metric.name)
    try:
        values = await _list_metric_values(
            client, resource, namespace, RequestOptions(label_selector=_format_metric_selector(metric))
        )
    except ApiError as error:
        why = error.message
        if _is_api_not_served(error):
            why = f"{NOT_SERVED_MESSAGE} (get {metric.name}.{resource.group})"
        raise MetricError(_format_fetch_error("external", why)) from error
    if not values:
        raise MetricError("no metrics returned from external metrics API")
    return sum(quantity_to_milli(each.value) for each in values)


async def _query_custom_metrics(
    client: TypedClient, namespace: str, place: str, options: RequestOptions
) -> Sequence[Any]:
    """Queries the newest version of the custom metrics API that the server supports. Raises MetricError."""
    for resource in CUSTOM_METRICS:
        try:
            return await _list_metric_values(client, replace(resource, place=place), namespace, options)
        except ApiError as error:
            if not _is_api_not_served(error):
                raise MetricError(_format_fetch_error("custom", error.message)) from error
    raise MetricError(_format_fetch_error("custom", _NOT_REGISTERED))


async def _list_metric_values(
    client: TypedClient, resource: MetricValues, namespace: str, options: RequestOptions
) -> Sequence[Any]:
    request = ApiRequest(
        verb="list",
        resource=resource,
        namespace=namespace,
        options=options,
        service_account=client.service_account,
    )
    return tuple(await client.transport.call(request))


def _is_api_not_served(error: ApiError) -> bool:
    """Returns whether the error means that the whole metrics API is missing, and not just one metric."""
    return is_not_found(error) and error.message.startswith(NOT_SERVED_MESSAGE)


def _format_fetch_error(api: str, why: str) -> str:
    return f"unable to fetch metrics from {api} metrics API: {why}"


def _format_metric_selector(metric: MetricIdentifier) -> str:
    """Returns the metric's label selector as a string. Raises MetricError if it is invalid."""
    try:
        return str(from_label_selector(metric.selector))
    except SelectorError as error:
        raise MetricError(str(error)) from error
