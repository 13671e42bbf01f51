"""The reconcile metrics of controller-runtime, so that its dashboards and alerts work for a ``Controller``."""

from collections.abc import Awaitable, Callable
from typing import Final

from kube.base.metrics import Metrics
from kube.controllers.framework.interface import Result

_PREFIX: Final = "controller_runtime"
_LABELS: Final = ("controller",)
_BUCKETS: Final = (
    *(0.005, 0.01, 0.025, 0.05, 0.1, 0.15, 0.2, 0.25, 0.3, 0.35, 0.4, 0.45, 0.5, 0.6, 0.7, 0.8, 0.9, 1.0),
    *(1.25, 1.5, 1.75, 2.0, 2.5, 3.0, 3.5, 4.0, 4.5, 5, 6, 7, 8, 9, 10, 15, 20, 25, 30, 40, 50, 60),
)


class ReconcileMetrics:
    def __init__(self, metrics: Metrics, name: str, workers: int, monotonic: Callable[[], float]) -> None:
        self._monotonic = monotonic
        total = metrics.counter(f"{_PREFIX}_reconcile_total", "Reconciles by result.", ("result", *_LABELS))
        self._results = {
            each: total.get_or_create_series(each, name)
            for each in ("error", "requeue", "requeue_after", "success")
        }
        self._errors = metrics.counter(
            f"{_PREFIX}_reconcile_errors_total", "Reconciles that raised.", _LABELS
        ).get_or_create_series(name)
        self._seconds = metrics.histogram(
            f"{_PREFIX}_reconcile_time_seconds", "The duration of reconciles.", _LABELS, _BUCKETS
        ).get_or_create_series(name)
        self._active = metrics.gauge(
            f"{_PREFIX}_active_workers", "Reconciles in progress.", _LABELS
        ).get_or_create_series(name)
        metrics.gauge(
            f"{_PREFIX}_max_concurrent_reconciles", "The number of workers.", _LABELS
        ).get_or_create_series(name).set(workers)

    async def measure(self, reconcile: Callable[[], Awaitable[Result]]) -> Result:
        began = self._monotonic()
        self._active.inc()
        try:
            result = await reconcile()
        except BaseException:
            self._errors.inc()
            self._results["error"].inc()
            raise
        finally:
            self._active.dec()
            self._seconds.observe(self._monotonic() - began)
        self._results["success" if result.requeue_after is None else "requeue_after"].inc()
        return result
