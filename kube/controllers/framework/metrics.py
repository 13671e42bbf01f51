"""The controllers' counters and histograms, with upstream's names and labels. Gauges computed at scrape time
are in ``cache_metrics``, and work queue metrics are in ``kube.client.workqueue``.
"""

from collections.abc import Callable, Iterable, Mapping
from functools import cache
from typing import Any, Final

from msgspec import Struct

from kube.api.resources import Resource
from kube.base.metrics import DEFAULT_BUCKETS, Counter, MetricFamily, Metrics


def _exponential_buckets(first: float, base: float, count: int) -> tuple[float, ...]:
    return tuple(first * base**power for power in range(count))


class MetricDefinition(Struct, frozen=True):
    """The definition of a counter, or of a histogram if ``buckets`` is set."""

    text: str
    labels: tuple[str, ...] = ()
    buckets: tuple[float, ...] = ()


_DURATION_BUCKETS: Final = _exponential_buckets(0.001, 2, 15)
_COUNT_BUCKETS: Final = _exponential_buckets(2, 2, 15)
_EVICTION_DELAY_BUCKETS: Final = (0.005, 0.025, 0.1, 0.5, 1.0, 2.5, 10.0, 30.0, 60.0, 120.0, 180.0, 240.0)
_JOB_SYNC_LABELS: Final = ("completion_mode", "result", "action")
_AUTOSCALER_LABELS: Final = ("action", "error")

METRIC_DEFINITIONS: Final[Mapping[str, Mapping[str, MetricDefinition]]] = frozendict(
    {
        "cronjob_controller": {
            "job_creation_skew_duration_seconds": MetricDefinition(
                "Time from when a job was due until it was created.", buckets=_exponential_buckets(1, 2, 10)
            ),
        },
        "device_taint_eviction_controller": {
            "pod_deletions_total": MetricDefinition("Pods deleted because of device taints."),
            "pod_deletion_duration_seconds": MetricDefinition(
                "Time from when a pod was due until it was deleted.", buckets=_EVICTION_DELAY_BUCKETS
            ),
        },
        "endpoint_slice_controller": {
            "changes": MetricDefinition("Writes of slices.", ("operation",)),
            "syncs": MetricDefinition("Syncs of services.", ("result",)),
            "endpoints_added_per_sync": MetricDefinition("Endpoints added per sync.", buckets=_COUNT_BUCKETS),
            "endpoints_removed_per_sync": MetricDefinition(
                "Endpoints that a sync removed.", buckets=_COUNT_BUCKETS
            ),
            "endpointslices_changed_per_sync": MetricDefinition(
                "EndpointSlices changed per sync.", ("topology", "traffic_distribution"), DEFAULT_BUCKETS
            ),
        },
        "endpoint_slice_mirroring_controller": {
            "changes": MetricDefinition("Writes of slices.", ("operation",)),
            "endpoints_added_per_sync": MetricDefinition("Endpoints added per sync.", buckets=_COUNT_BUCKETS),
            "endpoints_updated_per_sync": MetricDefinition(
                "Endpoints that a sync changed.", buckets=_COUNT_BUCKETS
            ),
            "endpoints_removed_per_sync": MetricDefinition(
                "Endpoints that a sync removed.", buckets=_COUNT_BUCKETS
            ),
            "addresses_skipped_per_sync": MetricDefinition(
                "Addresses that were not copied.", buckets=_COUNT_BUCKETS
            ),
            "endpoints_sync_duration": MetricDefinition(
                "Seconds that a sync took.", buckets=_DURATION_BUCKETS
            ),
        },
        "ephemeral_volume_controller": {
            "create_total": MetricDefinition("Requests to create ephemeral volume PVCs."),
            "create_failures_total": MetricDefinition("Failed requests to create ephemeral volume PVCs."),
        },
        "horizontal_pod_autoscaler_controller": {
            "reconciliations_total": MetricDefinition("Reconciles of autoscalers.", _AUTOSCALER_LABELS),
            "reconciliation_duration_seconds": MetricDefinition(
                "Time of a reconcile.", _AUTOSCALER_LABELS, _DURATION_BUCKETS
            ),
            "metric_computation_total": MetricDefinition(
                "Queries of one metric.", (*_AUTOSCALER_LABELS, "metric_type")
            ),
            "metric_computation_duration_seconds": MetricDefinition(
                "Duration of one metric computation.", (*_AUTOSCALER_LABELS, "metric_type"), _DURATION_BUCKETS
            ),
        },
        "job_controller": {
            "job_finished_indexes_total": MetricDefinition("Finished indexes.", ("status", "backoffLimit")),
            "job_pods_creation_total": MetricDefinition("Pods to create for jobs.", ("reason", "status")),
            "job_pods_finished_total": MetricDefinition(
                "Pods that jobs have counted.", ("completion_mode", "result")
            ),
            "job_sync_duration_seconds": MetricDefinition(
                "Time of a sync.", _JOB_SYNC_LABELS, _exponential_buckets(0.004, 2, 15)
            ),
            "job_syncs_total": MetricDefinition("Syncs of jobs.", _JOB_SYNC_LABELS),
            "jobs_by_external_controller_total": MetricDefinition(
                "Jobs managed by external controllers.", ("controller_name",)
            ),
            "jobs_finished_total": MetricDefinition(
                "Finished jobs.", ("completion_mode", "result", "reason")
            ),
            "pod_failures_handled_by_failure_policy_total": MetricDefinition(
                "Failed pods that a rule of the failure policy matched.", ("action",)
            ),
            "terminated_pods_tracking_finalizer_total": MetricDefinition(
                "Terminated pods that gained or lost the Job tracking finalizer.", ("event",)
            ),
        },
        "node_collector": {
            "evictions_total": MetricDefinition("Nodes whose pods are evicted.", ("zone",)),
            "update_all_nodes_health_duration_seconds": MetricDefinition(
                "Time of a pass over all nodes.", buckets=_exponential_buckets(0.01, 4, 8)
            ),
            "update_node_health_duration_seconds": MetricDefinition(
                "Time until the health of one node was written.", buckets=_exponential_buckets(0.001, 4, 8)
            ),
        },
        "node_ipam_controller": {
            "cidrset_allocation_tries_per_request": MetricDefinition(
                "Used CIDRs skipped per allocation.", ("clusterCIDR",), _exponential_buckets(1, 5, 5)
            ),
        },
        "pod_gc_collector": {
            "force_delete_pods_total": MetricDefinition("Deleted pods.", ("namespace", "reason")),
            "force_delete_pod_errors_total": MetricDefinition("Failed deletions.", ("namespace", "reason")),
        },
        "replicaset_controller": {
            "sorting_deletion_age_ratio": MetricDefinition(
                "Ratio of a deleted pod's age to the youngest ready pod's age.",
                buckets=_exponential_buckets(0.25, 2, 6),
            ),
        },
        "resourceclaim_controller": {
            "creates_total": MetricDefinition(
                "Requests to create ResourceClaims from templates.", ("status", "admin_access")
            ),
        },
        "retroactive_storageclass": {
            "total": MetricDefinition("Retroactive assignments of the default StorageClass."),
            "errors_total": MetricDefinition("Failed retroactive assignments of the default StorageClass."),
        },
        "root_ca_cert_publisher": {
            "sync_total": MetricDefinition("Syncs of namespaces.", ("code",)),
            "sync_duration_seconds": MetricDefinition("Time of a sync.", ("code",), _DURATION_BUCKETS),
        },
        "storage_operation": {
            "duration_seconds": MetricDefinition(
                "Time until a volume was attached.",
                ("volume_plugin", "operation_name", "status", "migrated"),
                (0.1, 0.25, 0.5, 1, 2.5, 5, 10, 15, 25, 50, 120, 300, 600),
            ),
        },
        "taint_eviction_controller": {
            "pod_deletions_total": MetricDefinition("Pods deleted because of taints."),
            "pod_deletion_duration_seconds": MetricDefinition(
                "Time from when a pod was due until it was deleted.", buckets=_EVICTION_DELAY_BUCKETS
            ),
        },
        "ttl_after_finished_controller": {
            "job_deletion_duration_seconds": MetricDefinition(
                "Time from when a job was due until it was deleted.", buckets=_exponential_buckets(0.1, 2, 14)
            ),
        },
    }
)
"""The metric definitions, grouped by name prefix."""


def make_stale_sync_counter(
    metrics: Metrics, controller: str, resources: Iterable[Resource]
) -> Callable[[str], None]:
    """Returns a function that counts one sync postponed by a stale cache.

    Call the function with the ``storage_prefix`` of the stale resource.
    """
    # Upstream has this metric only for these controllers.
    if controller not in ("daemonset", "job", "replicaset", "statefulset"):
        return lambda _: None
    family = metrics.counter(
        f"{controller}_controller_stale_sync_skips_total",
        "Syncs that had to wait because a cache was stale.",
        ("group", "resource"),
    )

    @cache
    def get_counter(prefix: str) -> Counter:
        resource = next(each for each in resources if each.storage_prefix == prefix)
        return family.get_or_create_series(resource.group, resource.plural)

    return lambda prefix: get_counter(prefix).inc()


class ControllerMetrics:
    """The counters and histograms of one controller. Metrics without labels are exported even before their
    first update.
    """

    def __init__(self, metrics: Metrics, controller: str) -> None:
        self._families: dict[str, MetricFamily[Any]] = {}
        for name, metric in METRIC_DEFINITIONS[controller].items():
            whole = f"{controller}_{name}"
            family: MetricFamily[Any] = (
                metrics.histogram(whole, metric.text, metric.labels, metric.buckets)
                if metric.buckets
                else metrics.counter(whole, metric.text, metric.labels)
            )
            self._families[name] = family
            if not metric.labels:
                family.get_or_create_series()

    def inc(self, name: str, *labels: str, by: float = 1) -> None:
        self._families[name].get_or_create_series(*labels).inc(by)

    def observe(self, name: str, value: float, *labels: str) -> None:
        self._families[name].get_or_create_series(*labels).observe(value)

    def record_timed_operation(self, total: str, durations: str, seconds: float, *labels: str) -> None:
        """Counts an operation and records its duration."""
        self.inc(total, *labels)
        self.observe(durations, seconds, *labels)
