"""Upstream's metrics for store requests (k8s.io/apiserver/pkg/storage/etcd3/metrics). Pending writes are also
reported to backpressure.
"""

from collections.abc import Awaitable, Callable
from typing import Any, Final, cast

from kube.base.clock import Clock, get_time_function_for_metrics
from kube.base.concurrency.backpressure import PendingWrites
from kube.base.metrics import Counter, Histogram, MetricFamily, Metrics, Reading
from kube.base.unpatched import asyncio
from kube.store.kv import OptimisticResult, RangeResult, Store

_BUCKETS: Final = (
    0.005, 0.025, 0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1.0, 1.25, 1.5, 2, 3, 4, 5, 6, 8, 10, 15, 20, 30, 45, 60,
)  # fmt: skip
_LABELS: Final = ("operation", "group", "resource")
GROWTH_SIGNAL_BYTES: Final = 32 << 20


class StoreMetrics:
    def __init__(self, metrics: Metrics, clock: Clock) -> None:
        self.grown = asyncio.Event()
        """Set each time another ``GROWTH_SIGNAL_BYTES`` bytes have been written."""
        self._written = 0
        self._stopwatch = get_time_function_for_metrics(clock)
        self._seconds = metrics.histogram(
            "etcd_request_duration_seconds", "Time that the store took for a request.", _LABELS, _BUCKETS
        )
        self._errors = metrics.counter("etcd_request_errors_total", "Store requests that failed.", _LABELS)
        metrics.register_callback(
            "etcd_requests_total",
            "Requests to the store.",
            self._read_request_counts,
            labels=_LABELS,
            kind="counter",
        )

    def instrument_store(self, store: Store, group: str, plural: str) -> Store:
        """Wraps ``store`` so that its requests are recorded in the metrics of one resource."""
        return cast(
            "Store",
            _MeasuredStore(
                store, self._stopwatch, self._seconds, self._errors, (group, plural), wrote=self._record_write
            ),
        )

    def _record_write(self, size: int) -> None:
        self._written += size
        if self._written >= GROWTH_SIGNAL_BYTES:
            self._written = 0
            self.grown.set()

    def _read_request_counts(self) -> Reading:
        return [(labels, seconds.count) for labels, seconds in self._seconds.children()]


class _MeasuredStore:
    def __init__(
        self,
        store: Store,
        stopwatch: Callable[[], float],
        seconds: MetricFamily[Histogram],
        errors: MetricFamily[Counter],
        resource: tuple[str, str],
        *,
        wrote: Callable[[int], None],
    ) -> None:
        self._wrote = wrote
        self._store = store
        self._stopwatch = stopwatch
        self._seconds = seconds
        self._observers: dict[str, Callable[[float], None]] = {}
        """Maps each operation to the ``observe`` method of its latency histogram."""
        self._errors = errors
        self._resource = resource
        self._pending = PendingWrites(resource[1])
        self.current_revision = store.current_revision
        self.watch = store.watch

    def __getattr__(self, name: str) -> Any:
        return getattr(self._store, name)

    def range(self, key: bytes, range_end: bytes = b"", **options: Any) -> Awaitable[RangeResult]:
        return self._time_request(
            "list" if range_end else "get", self._store.range(key, range_end, **options)
        )

    def optimistic_put(
        self, key: bytes, value: bytes, mod_revision: int, lease: int = 0, *, note: object | None = None
    ) -> Awaitable[OptimisticResult]:
        self._wrote(len(value))
        request = self._store.optimistic_put(key, value, mod_revision, lease, note=note)
        return self._time_request(
            "update" if mod_revision else "create", self._pending.track(request, len(value))
        )

    def optimistic_delete(self, key: bytes, mod_revision: int) -> Awaitable[OptimisticResult]:
        request = self._store.optimistic_delete(key, mod_revision)
        return self._time_request("delete", self._pending.track(request, 0))

    async def _time_request[T](self, operation: str, request: Awaitable[T]) -> T:
        began = self._stopwatch()
        try:
            return await request
        except Exception:
            self._errors.get_or_create_series(operation, *self._resource).inc()
            raise
        finally:
            observe = self._observers.get(operation)
            if observe is None:
                observe = self._seconds.get_or_create_series(operation, *self._resource).observe
                self._observers[operation] = observe
            observe(self._stopwatch() - began)
