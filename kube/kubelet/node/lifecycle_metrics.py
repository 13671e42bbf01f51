"""Metrics about pod and container starts and terminations, served at the node's ``/metrics`` endpoint.

Names, labels and semantics: pkg/kubelet/metrics, ``SyncPod`` of pkg/kubelet/kuberuntime, and pkg/kubelet/status.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from kube.api.types.core_v1 import Pod, PodStatus
from kube.apimachinery.time import to_seconds
from kube.base.metrics import Metrics
from kube.cri.interface import RuntimeServiceError
from kube.kubelet.container import find_container_status

_START_BUCKETS: Final = (
    *(0.5, 1, 2, 3, 4, 5, 6, 8, 10, 20, 30, 45, 60, 120, 180, 240, 300, 360, 480, 600, 900, 1200, 1800),
    *(2700, 3600),
)
_CONTAINER_TYPE_LABELS: Final = frozendict(
    {
        "init": "init_container",
        "sidecar": "init_container",
        "regular": "container",
        "ephemeral": "ephemeral_container",
    }
)


class LifecycleMetrics:
    def __init__(self, metrics: Metrics) -> None:
        of = "container_type"
        self.started_pods = metrics.counter(
            "kubelet_started_pods_total", "Pods that were started."
        ).get_or_create_series()
        self.failed_pods = metrics.counter(
            "kubelet_started_pods_errors_total", "Failures to start a pod."
        ).get_or_create_series()
        self._started = metrics.counter(
            "kubelet_started_containers_total", "Containers that were started.", [of]
        )
        self._failed = metrics.counter(
            "kubelet_started_containers_errors_total", "Failures to start a container.", [of, "code"]
        )
        self._terminated = metrics.counter(
            "kubelet_terminated_containers_total", "Containers that have ended.", [of, "exit_code", "reason"]
        )
        self.passes = metrics.histogram(
            "kubelet_pod_worker_duration_seconds", "The time of one sync of a pod.", ["operation_type"]
        )
        self._seconds = metrics.histogram(
            "kubelet_pod_start_duration_seconds",
            "The time from the first sync of a pod until it runs.",
            buckets=_START_BUCKETS,
        ).get_or_create_series()
        self._total_seconds = metrics.histogram(
            "kubelet_pod_start_total_duration_seconds",
            "The time from a pod's creation until it runs.",
            buckets=_START_BUCKETS,
        ).get_or_create_series()

    def record_container_start(self, type_: str) -> None:
        """Counts a container start. ``type_`` is a kubelet ``ContainerType``."""
        self._started.get_or_create_series(_CONTAINER_TYPE_LABELS[type_]).inc()

    @contextmanager
    def count_start_failures(self, type_: str, code: str) -> Iterator[None]:
        try:
            yield
        except RuntimeServiceError:
            self._failed.get_or_create_series(_CONTAINER_TYPE_LABELS[type_], code).inc()
            raise

    def record_status_change(self, pod: Pod, old: PodStatus, new: PodStatus, now: float) -> None:
        """Updates the metrics when a pod's status changes."""
        if new.phase == "Running" != old.phase and new.start_time and pod.metadata.creation_timestamp:
            self._seconds.observe(now - to_seconds(new.start_time))
            self._total_seconds.observe(now - to_seconds(pod.metadata.creation_timestamp))
        for type_ in ("init_container", "container", "ephemeral_container"):
            before = getattr(old, f"{type_}_statuses")
            for each in getattr(new, f"{type_}_statuses"):
                ended, known = each.state.terminated, find_container_status(before, each.name)
                if ended is not None and (known is None or known.state.terminated is None):
                    self._terminated.get_or_create_series(type_, str(ended.exit_code), ended.reason).inc()
