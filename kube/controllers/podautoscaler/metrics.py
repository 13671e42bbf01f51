"""Reads pod resource usage from the metrics.k8s.io extension API."""

from collections.abc import Iterable, Sequence
from typing import Final

from msgspec import Struct

from kube.api.resources.extension import POD_METRICS, POD_METRICS_V1
from kube.api.types.metrics_v1beta1 import PodMetrics
from kube.apimachinery.errors import ApiError, ignoring_errors, is_not_found
from kube.apimachinery.quantity import Quantity, QuantityFormat, from_nano, parse_quantity
from kube.apimachinery.time import duration_seconds, to_seconds
from kube.client.typed import TypedClient

_NANOS_PER_MILLI: Final = 10**6
"""The number of nano-units in a milli-unit."""
NOT_SERVED_MESSAGE: Final = "the server could not find the requested resource"
"""The API server's error message for a path that is not served."""


class MetricError(Exception):
    """Raised when no replica count can be computed from a metric."""

    def __init__(self, message: str, context: str = "") -> None:
        super().__init__(message)
        self.context = context
        """The text that ``MetricEvaluationError`` puts before the message."""


class PodMetricSample(Struct, frozen=True):
    """One pod's usage in milli-units, measured over the ``window`` seconds before ``time``."""

    value: int
    time: float = 0.0
    window: float = 60.0


def quantity_to_milli(quantity: Quantity) -> int:
    return nano_to_milli(parse_quantity(quantity))


def nano_to_milli(nano: int) -> int:
    """Converts nano-units to milli-units, rounding up."""
    return -(-nano // _NANOS_PER_MILLI)


def milli_to_quantity(amount: int, resource: str = "") -> Quantity:
    return from_nano(
        amount * _NANOS_PER_MILLI,
        QuantityFormat.BINARY_SI if resource == "memory" else QuantityFormat.DECIMAL_SI,
    )


async def get_resource_usage(
    client: TypedClient, namespace: str, selector: str, resource: str, container: str = ""
) -> dict[str, PodMetricSample]:
    """Returns each pod's usage by pod name, for one container or summed over all. Raises MetricError."""
    prefix = f"unable to get metrics for resource {resource}"
    try:
        found = await _list_pod_metrics(client, namespace, selector)
    except ApiError as error:
        why = error.message
        if is_not_found(error):
            why = f"{NOT_SERVED_MESSAGE} (get {POD_METRICS.group_resource})"
        raise MetricError(f"{prefix}: unable to fetch metrics from resource metrics API: {why}") from error
    if not found:
        raise MetricError(f"{prefix}: no metrics returned from resource metrics API")
    return dict(_sum_container_usage(found, resource, container))


async def _list_pod_metrics(client: TypedClient, namespace: str, selector: str) -> Sequence[PodMetrics]:
    """Lists PodMetrics from v1beta1, falling back to v1, which has the same fields. Raises ApiError."""
    with ignoring_errors(is_not_found):
        return (await client.list(POD_METRICS, namespace=namespace, label_selector=selector)).items
    return (await client.list(POD_METRICS_V1, namespace=namespace, label_selector=selector)).items


def _sum_container_usage(
    found: Iterable[PodMetrics], resource: str, container: str
) -> Iterable[tuple[str, PodMetricSample]]:
    for each in found:
        amounts = [one.usage.get(resource) for one in each.containers if container in ("", one.name)]
        used = [quantity_to_milli(amount) for amount in amounts if amount is not None]
        if used and len(used) == len(amounts):
            time = 0.0 if each.timestamp is None else to_seconds(each.timestamp)
            yield each.metadata.name, PodMetricSample(sum(used), time, duration_seconds(each.window))
