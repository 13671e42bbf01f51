"""The ``rest_client_*`` metrics of client-go for outgoing requests."""

from collections.abc import Iterator
from contextlib import contextmanager
from time import perf_counter
from typing import Final

from kube.base.metrics import Metrics

_DURATION_BUCKETS: Final = (0.005, 0.025, 0.1, 0.25, 0.5, 1.0, 2.0, 4.0, 8.0, 15.0, 30.0, 60.0)


class HttpRequestOutcome:
    """An outgoing request. ``code`` is the HTTP status, or ``<error>`` if there was no response."""

    __slots__ = ("code",)

    def __init__(self) -> None:
        self.code: int | str = "<error>"


class RestMetrics:
    def __init__(self, metrics: Metrics) -> None:
        self._requests = metrics.counter(
            "rest_client_requests_total", "Requests to other servers.", ("code", "method", "host")
        )
        self._seconds = metrics.histogram(
            "rest_client_request_duration_seconds",
            "Latency of requests to other servers.",
            ("verb", "host"),
            _DURATION_BUCKETS,
        )

    @contextmanager
    def measure_request(self, method: str, host: str) -> Iterator[HttpRequestOutcome]:
        """Counts a request and measures the time until its response begins."""
        attempt, began = HttpRequestOutcome(), perf_counter()
        try:
            yield attempt
        finally:
            self._requests.get_or_create_series(str(attempt.code), method, host).inc()
            self._seconds.get_or_create_series(method, host).observe(perf_counter() - began)
