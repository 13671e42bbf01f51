"""The priority and fairness metrics defined upstream in k8s.io/apiserver/pkg/util/flowcontrol/metrics.

Every request takes exactly one seat, so seat counts equal request counts.
"""

from collections.abc import Callable, Mapping
from typing import Final

from msgspec import Struct

from kube.apiserver.flowcontrol.seats import PriorityLevel
from kube.base.metrics import Counter, Gauge, Histogram, Metrics, Reading

_LABELS: Final = ("priority_level", "flow_schema")
_LATENCY_BUCKETS: Final = (0.0, 0.005, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0, 15.0, 30.0)
_QUEUE_LENGTH_BUCKETS: Final = (0, 10, 25, 50, 100, 250, 500, 1000)
_EXECUTING_GAUGES: Final = frozendict(
    {
        "current_executing_requests": "Requests that have a seat.",
        "current_executing_seats": "Seats in use.",
        "request_concurrency_in_use": "Seats in use; current_executing_seats is its new name.",
    }
)
_SEAT_LIMIT_GAUGES: Final[Mapping[str, tuple[str, Callable[[PriorityLevel], float]]]] = frozendict(
    {
        "nominal_limit_seats": ("The priority level's nominal seats.", lambda level: level.limits.nominal),
        "request_concurrency_limit": (
            "The priority level's nominal seats; nominal_limit_seats is its new name.",
            lambda level: level.limits.nominal,
        ),
        "lower_limit_seats": ("Seats that no other level can borrow.", lambda level: level.limits.lower),
        "upper_limit_seats": ("Maximum seats, including borrowed seats.", lambda level: level.limits.upper),
    }
)


class FlowSchemaMetrics(Struct, frozen=True):
    """The metrics of the requests of one flow schema."""

    dispatched: Counter
    seconds: Histogram
    """The execution time of requests."""
    waits: Histogram
    """Seconds until a request gets a seat."""
    waiting: Gauge
    lengths: Histogram
    """The queue length after each request is enqueued."""


class FlowControlMetrics:
    """The priority and fairness metrics. ``levels`` returns the current priority levels by name."""

    def __init__(self, metrics: Metrics, levels: Callable[[], Mapping[str, PriorityLevel]]) -> None:
        prefix = "apiserver_flowcontrol"
        self._levels = levels
        self._dispatched = metrics.counter(
            f"{prefix}_dispatched_requests_total", "Requests admitted for execution.", _LABELS
        )
        self._rejected = metrics.counter(
            f"{prefix}_rejected_requests_total",
            "Requests rejected by priority and fairness.",
            (*_LABELS, "reason"),
        )
        self._waits = metrics.histogram(
            f"{prefix}_request_wait_duration_seconds",
            "Time that a request waited for a seat.",
            (*_LABELS, "execute"),
            _LATENCY_BUCKETS,
        )
        self._seconds = metrics.histogram(
            f"{prefix}_request_execution_seconds",
            "Execution time of a request.",
            (*_LABELS, "type"),
            _LATENCY_BUCKETS,
        )
        self._waiting = metrics.gauge(f"{prefix}_current_inqueue_requests", "Waiting requests.", _LABELS)
        self._lengths = metrics.histogram(
            f"{prefix}_request_queue_length_after_enqueue",
            "Queue length after a request is enqueued.",
            _LABELS,
            _QUEUE_LENGTH_BUCKETS,
        )
        metrics.register_callback(
            f"{prefix}_current_inqueue_seats",
            "Seats that requests wait for.",
            lambda: [(labels, gauge.value) for labels, gauge in self._waiting.children()],
            labels=_LABELS,
        )
        for name, help_ in _EXECUTING_GAUGES.items():
            metrics.register_callback(
                f"{prefix}_{name}", help_, self._count_executing_requests, labels=_LABELS
            )
        for name, (help_, limit) in _SEAT_LIMIT_GAUGES.items():
            metrics.register_callback(
                f"{prefix}_{name}", help_, self._make_limit_reader(limit), labels=_LABELS[:1]
            )

    def for_schema(self, level: str, schema: str) -> FlowSchemaMetrics:
        return FlowSchemaMetrics(
            self._dispatched.get_or_create_series(level, schema),
            self._seconds.get_or_create_series(level, schema, "regular"),
            self._waits.get_or_create_series(level, schema, "true"),
            self._waiting.get_or_create_series(level, schema),
            self._lengths.get_or_create_series(level, schema),
        )

    def record_rejection(self, level: str, schema: str, reason: str) -> None:
        self._rejected.get_or_create_series(level, schema, reason).inc()

    def _count_executing_requests(self) -> Reading:
        """Returns the number of requests currently executing, per level and schema."""
        return [
            (labels, begun.value - self._seconds.get_or_create_series(*labels, "regular").count)
            for labels, begun in self._dispatched.children()
        ]

    def _make_limit_reader(self, limit: Callable[[PriorityLevel], float]) -> Callable[[], Reading]:
        return lambda: [((name,), limit(level)) for name, level in self._levels().items()]
