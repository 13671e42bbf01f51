"""Metrics for the kubelet's calls to a real container runtime.

Names: pkg/kubelet/metrics, and pkg/kubelet/kuberuntime/instrumented_services.go.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

from kube.base.metrics import Metrics
from kube.kubelet.node.lifecycle_metrics import LifecycleMetrics

_BUCKETS: Final = tuple(round(0.005 * 2.5**exponent, 9) for exponent in range(14))
_OPERATION_LABEL_BY_METHOD: Final = frozendict(
    {
        "pod_status": "podsandbox_status",
        "update_container_resources": "update_container",
    }
)


class RuntimeMetrics:
    def __init__(self, stopwatch: Callable[[], float]) -> None:
        self.metrics = Metrics()
        self.lifecycle = LifecycleMetrics(self.metrics)
        self._stopwatch = stopwatch
        prefix, labels = "kubelet_runtime_operations", ("operation_type",)
        self._calls = self.metrics.counter(f"{prefix}_total", "Calls of the container runtime.", labels)
        self._errors = self.metrics.counter(f"{prefix}_errors_total", "Calls that have failed.", labels)
        self._seconds = self.metrics.histogram(
            f"{prefix}_duration_seconds", "The time that calls have taken.", labels, _BUCKETS
        )

    @contextmanager
    def measure_pod_sync(self, kind: str) -> Iterator[None]:
        """Times the enclosed block as one pod worker sync."""
        began = self._stopwatch()
        yield
        self.lifecycle.passes.get_or_create_series(kind).observe(self._stopwatch() - began)

    @contextmanager
    def measure_call(self, method: str) -> Iterator[None]:
        """Counts and times the enclosed block as a call to ``method`` of ``RuntimeService`` or ``ImageService``."""
        name = method.replace("pod_sandboxes", "podsandbox").replace("pod_sandbox", "podsandbox")
        name = _OPERATION_LABEL_BY_METHOD.get(method, name)
        began = self._stopwatch()
        self._calls.get_or_create_series(name).inc()
        starts_pod = name == "run_podsandbox"
        if starts_pod:
            self.lifecycle.started_pods.inc()
        try:
            yield
        except Exception:
            self._errors.get_or_create_series(name).inc()
            if starts_pod:
                self.lifecycle.failed_pods.inc()
            raise
        finally:
            self._seconds.get_or_create_series(name).observe(self._stopwatch() - began)
