"""Controller metrics that are computed from the informer caches at scrape time, with upstream's names and labels."""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from itertools import groupby
from math import ceil
from typing import Any, Final

from msgspec import Struct

from kube.api.helpers.nodes import is_node_ready, zone_key
from kube.base.metrics import Metrics, Reading
from kube.controllers.endpointslice.reconciler import CONTROLLER as SLICES_OF_SERVICES
from kube.controllers.endpointslice.reconciler import MANAGED_BY, MAX_ENDPOINTS, SERVICE_NAME
from kube.controllers.endpointslicemirroring import CONTROLLER as MIRRORING
from kube.controllers.endpointslicemirroring import MAX_ADDRESSES
from kube.controllers.framework.interface import Listers
from kube.controllers.nodelifecycle.roster import EXCLUDE_DISRUPTION_LABEL


class CacheGauge(Struct, frozen=True):
    """A gauge that is computed from all objects of a kind."""

    name: str
    text: str
    kind: tuple[str, str, str]
    read: Callable[[Iterable[Any]], Reading]
    labels: tuple[str, ...] = ()


def _collect_object_count(objects: Iterable[Any]) -> Reading:
    return (((), sum(1 for _ in objects)),)


def _collect_desired_replicas(autoscalers: Iterable[Any]) -> Reading:
    return [
        ((each.metadata.namespace, each.metadata.name), each.status.desired_replicas) for each in autoscalers
    ]


def _collect_metric_per_zone(measure: Callable[[list[bool]], float], nodes: Iterable[Any]) -> Reading:
    """Returns one sample per zone. ``measure`` is called with the readiness of each node in the zone."""
    ready: dict[str, list[bool]] = {}
    for node in nodes:
        if EXCLUDE_DISRUPTION_LABEL not in node.metadata.labels:
            ready.setdefault(zone_key(node.metadata.labels), []).append(is_node_ready(node))
    return [((zone,), measure(each)) for zone, each in ready.items()]


def _sum_slice_counts_per_service(
    manager: str, count: Callable[[list[Any]], int], slices: Iterable[Any]
) -> Reading:
    """Calls ``count`` with each Service's EndpointSlices, and returns the sum. Only slices whose managed-by
    label is ``manager`` are included.
    """

    def service_key(each: Any) -> tuple[str, str]:
        return each.metadata.namespace, each.metadata.labels.get(SERVICE_NAME, "")

    own = sorted(
        (each for each in slices if each.metadata.labels.get(MANAGED_BY) == manager), key=service_key
    )
    return (((), sum(count(list(group)) for _, group in groupby(own, service_key))),)


def _count_endpoints(slices: Iterable[Any]) -> int:
    return sum(len(each.endpoints) for each in slices)


def _min_endpoint_slice_count(most: int, slices: Iterable[Any]) -> int:
    """Returns the minimum number of slices for a Service with at most ``most`` endpoints per slice. A Service
    without endpoints needs one slice.
    """
    sizes: Counter[Any] = Counter()
    for each in slices:
        sizes[each.address_type, each.ports] += len(each.endpoints)
    return max(1, sum(ceil(size / most) for size in sizes.values()))


def _count_traffic_distributions(services: Iterable[Any]) -> Reading:
    names = (each.spec.traffic_distribution for each in services)
    return [((name,), count) for name, count in Counter(filter(None, names)).items()]


def _count_volume_attachments(state: str, attachments: Iterable[Any]) -> Reading:
    """Counts VolumeAttachments per volume plugin, for the actual or the desired ``state``."""
    found = Counter(
        f"kubernetes.io/csi:{each.spec.attacher}"
        for each in attachments
        # Actual means attached. Desired means not being deleted.
        if (each.status.attached if state.startswith("actual") else each.metadata.deletion_timestamp is None)
    )
    return [((plugin, state), count) for plugin, count in found.items()]


def _count_volumes_by_state(attachments: Iterable[Any]) -> Reading:
    states = "actual_state_of_world", "desired_state_of_world"
    found = tuple(attachments)
    return [sample for state in states for sample in _count_volume_attachments(state, found)]


def _count_volumes_in_use(attachments: Iterable[Any]) -> Reading:
    found = Counter(
        (each.spec.node_name, f"kubernetes.io/csi:{each.spec.attacher}")
        for each in attachments
        if each.status.attached
    )
    return list(found.items())


_AUTOSCALERS: Final = ("autoscaling", "v2", "horizontalpodautoscalers")
_SLICES: Final = ("discovery.k8s.io", "v1", "endpointslices")
_NODES: Final = ("", "v1", "nodes")
_ATTACHMENTS: Final = ("storage.k8s.io", "v1", "volumeattachments")


def _build_endpoint_slice_gauges(prefix: str, manager: str, most: int) -> tuple[CacheGauge, ...]:
    table = (
        ("num_endpoint_slices", "Number of EndpointSlices.", len),
        (
            "desired_endpoint_slices",
            "Minimum number of EndpointSlices needed.",
            partial(_min_endpoint_slice_count, most),
        ),
        ("endpoints_desired", "Number of desired endpoints.", _count_endpoints),
    )
    return tuple(
        CacheGauge(f"{prefix}_{name}", text, _SLICES, partial(_sum_slice_counts_per_service, manager, count))
        for name, text, count in table
    )


GAUGES_BY_CONTROLLER: Final[Mapping[str, tuple[CacheGauge, ...]]] = frozendict(
    {
        "attachdetach": (
            CacheGauge(
                "attachdetach_controller_total_volumes",
                "Volumes that are attached, or should be.",
                _ATTACHMENTS,
                _count_volumes_by_state,
                ("plugin_name", "state"),
            ),
            CacheGauge(
                "storage_count_attachable_volumes_in_use",
                "Volumes that are attached to each node.",
                _ATTACHMENTS,
                _count_volumes_in_use,
                ("node", "volume_plugin"),
            ),
        ),
        "endpointslice": (
            *_build_endpoint_slice_gauges("endpoint_slice_controller", SLICES_OF_SERVICES, MAX_ENDPOINTS),
            CacheGauge(
                "endpoint_slice_controller_services_count_by_traffic_distribution",
                "Services by traffic distribution.",
                ("", "v1", "services"),
                _count_traffic_distributions,
                ("traffic_distribution",),
            ),
        ),
        "endpointslicemirroring": _build_endpoint_slice_gauges(
            "endpoint_slice_mirroring_controller", MIRRORING, MAX_ADDRESSES
        ),
        "horizontalpodautoscaling": (
            CacheGauge(
                "horizontal_pod_autoscaler_controller_num_horizontal_pod_autoscalers",
                "Number of HorizontalPodAutoscalers.",
                _AUTOSCALERS,
                _collect_object_count,
            ),
            CacheGauge(
                "horizontal_pod_autoscaler_controller_desired_replicas",
                "Desired replicas of each HorizontalPodAutoscaler.",
                _AUTOSCALERS,
                _collect_desired_replicas,
                ("namespace", "hpa_name"),
            ),
        ),
        "nodelifecycle": tuple(
            CacheGauge(
                f"node_collector_{name}", text, _NODES, partial(_collect_metric_per_zone, measure), ("zone",)
            )
            for name, text, measure in (
                ("zone_size", "Nodes of each zone.", len),
                ("zone_health", "Percentage of ready nodes.", lambda ready: 100 * sum(ready) / len(ready)),
                ("unhealthy_nodes_in_zone", "Nodes that are not ready.", lambda ready: ready.count(False)),
            )
        ),
    }
)
"""Maps each controller name to its gauges, which are registered only while that controller runs."""


def register_cache_gauges(metrics: Metrics, controller: str, listers: Listers) -> None:
    for gauge in GAUGES_BY_CONTROLLER.get(controller, ()):
        read = partial(gauge.read, listers.lister(gauge.kind))
        metrics.register_callback(gauge.name, gauge.text, read, labels=gauge.labels)
