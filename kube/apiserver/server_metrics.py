"""Metrics that are computed at scrape time from existing server state. The metric names match upstream."""

from collections.abc import Callable, Iterable

from kube.api.helpers.api_services import is_api_service_available
from kube.apiserver.storage.interface import Storage
from kube.base.metrics import Metrics, Reading
from kube.base.process.metrics import add_build_info, add_process_metrics


def add_server_metrics(
    metrics: Metrics, services: Storage, counts: Callable[[], Iterable[tuple[tuple[str, str], int]]]
) -> None:
    """Registers the API server's metrics. ``services`` is the storage for APIServices, and ``counts`` is a
    function that returns object counts by group and resource.
    """

    def read_unavailable_services() -> Reading:
        found = (entry.object for entry in services.peek_all())
        return [((service.metadata.name,), float(not is_api_service_available(service))) for service in found]

    def read_object_counts() -> Reading:
        return [((f"{plural}.{group}" if group else plural,), count) for (group, plural), count in counts()]

    add_build_info(metrics)
    metrics.register_callback(
        "aggregator_unavailable_apiservice",
        "1 for APIServices that are not available.",
        read_unavailable_services,
        labels=("name",),
    )
    metrics.register_callback(
        "apiserver_storage_objects",
        "Stored objects. apiserver_resource_objects has the group as a separate label.",
        read_object_counts,
        labels=("resource",),
    )
    add_process_metrics(metrics)
