"""Request metrics with upstream's names and labels (k8s.io/apiserver/pkg/endpoints/metrics and filters)."""

from typing import Final

from msgspec import Struct

from kube.api.resources import Resource
from kube.apiserver.endpoints.requestinfo import RequestInfo
from kube.apiserver.http.messages import HandlerResponse, HttpRequest, HttpResponse
from kube.base.cache import LruCache
from kube.base.metrics import MAX_BUFFERED_OBSERVATIONS, Counter, Gauge, Histogram, Metrics

_BUCKETS: Final = (
    0.005, 0.025, 0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1.0, 1.25, 1.5, 2, 3, 4, 5, 6, 8, 10, 15, 20, 30, 45, 60,
)  # fmt: skip
_RESPONSE_SIZE_BUCKETS: Final = tuple(1000 * 10**power for power in range(7))
_LABELS: Final = ("verb", "group", "version", "resource", "subresource", "scope", "component")
_READ_VERBS: Final = frozenset({"get", "list", "watch"})
_STREAMING_SUBRESOURCES: Final = frozenset({"attach", "exec", "log", "portforward", "proxy"})
"""Subresources whose requests, like watches, can stay open indefinitely."""
_APPLY_CONTENT_TYPE: Final = "application/apply-patch+yaml"
_MEASURED_PATHS: Final = frozendict(
    {
        "/healthz": "/healthz",
        "/livez": "/livez",
        "/readyz": "/readyz",
        "/openapi/v3": "openapi/v3",
    }
)
"""Maps each measured non-resource path to its ``subresource`` label."""
HTTP_TOO_MANY_REQUESTS: Final = 429
_SERIES_CACHE_SIZE: Final = 4096


class _RequestMetricSeries(Struct):
    """The metric series for one combination of request labels."""

    total: Counter
    duration: Histogram
    own_duration: Histogram | None
    """The request duration without the time spent in webhooks and queues. None for dry-run requests."""
    sizes: Histogram | None
    """The response sizes. None for write requests."""
    open: Gauge | None
    """The gauge of open long-running requests. None for other requests."""


class RequestMetrics:
    """Records the count, latency and size of HTTP requests."""

    def __init__(self, metrics: Metrics) -> None:
        prefix = "apiserver"
        self._total = metrics.counter(
            f"{prefix}_request_total",
            "Requests handled by the API server.",
            (*_LABELS, "dry_run", "code"),
        )
        self._duration = metrics.histogram(
            f"{prefix}_request_duration_seconds",
            "Time from receiving a request's headers to its response.",
            (*_LABELS, "dry_run"),
            _BUCKETS,
        )
        self._own_duration = metrics.histogram(
            f"{prefix}_request_sli_duration_seconds",
            "Request latency, excluding webhooks and priority and fairness queues.",
            _LABELS,
            _BUCKETS[2:],
        )
        self._sizes = metrics.histogram(
            f"{prefix}_response_sizes", "Response sizes of read requests.", _LABELS, _RESPONSE_SIZE_BUCKETS
        )
        self._open = metrics.gauge(
            f"{prefix}_longrunning_requests", "Watches and other requests that stay open.", _LABELS
        )
        self._terminated = metrics.counter(
            f"{prefix}_request_terminations_total",
            "Requests terminated by throttling or a timeout.",
            (*_LABELS, "code"),
        )
        self._deprecated = metrics.gauge(
            f"{prefix}_requested_deprecated_apis",
            "Deprecated APIs that were requested.",
            ("group", "version", "resource", "subresource", "removed_release"),
        )
        inflight = metrics.gauge(
            f"{prefix}_current_inflight_requests", "Requests currently in flight.", ("request_kind",)
        )
        self._reading, self._writing = (
            inflight.get_or_create_series("readOnly"),
            inflight.get_or_create_series("mutating"),
        )
        self._children: LruCache[tuple[str | bool | int, ...], _RequestMetricSeries] = LruCache(
            _SERIES_CACHE_SIZE
        )
        metrics.on_series_removed("requests", self._children.clear)
        self._number = 0
        """The number of requests started so far."""
        self._settle = metrics.settle

    def increment_in_flight_gauge(self, info: RequestInfo) -> Gauge:
        """Increments and returns the in-flight gauge. The caller decrements it when the response is ready."""
        self._number += 1
        if self._number % MAX_BUFFERED_OBSERVATIONS == 0:
            self._settle()
        gauge = self._reading if info.verb in _READ_VERBS else self._writing
        gauge.inc()
        return gauge

    def record_termination(self, info: RequestInfo, code: int) -> None:
        """Records a request that was throttled (429) or timed out (504)."""
        labels = _request_labels(info, is_apply=False)
        self._terminated.get_or_create_series(*labels, str(code)).inc()
        if code == HTTP_TOO_MANY_REQUESTS:
            self._total.get_or_create_series(*labels, "", str(code)).inc()

    def record_deprecated_use(self, resource: Resource, subresource: str) -> None:
        self._deprecated.get_or_create_series(
            resource.group, resource.version, resource.plural, subresource, ""
        ).set(1)

    def record_response(
        self,
        info: RequestInfo,
        request: HttpRequest,
        response: HandlerResponse,
        seconds: float,
        waited: float = 0.0,
    ) -> None:
        """Records a response. ``waited`` is the part of ``seconds`` spent in webhooks or priority and
        fairness queues.
        """
        key = (
            info.verb,
            info.group,
            info.version,
            info.resource or info.path,
            info.subresource,
            info.namespace != "",
            info.name != "",
            _dry_run_label(request) if request.query else "",
            info.verb == "patch" and request.header("Content-Type") == _APPLY_CONTENT_TYPE,
            response.status,
        )
        found = self._children.get(key)
        if found is None:
            if not (info.resource or info.path in _MEASURED_PATHS):
                return
            found = self._children[key] = self._create_series(info, key)
        found.total.inc()
        found.duration.recent.append(seconds)
        if found.own_duration is not None:
            found.own_duration.recent.append(max(0.0, seconds - waited))
        if found.open is not None:
            found.open.inc()
            request.ended.append(found.open.dec)
        elif (
            found.sizes is not None
            and isinstance(response, HttpResponse)
            and isinstance(response.body, bytes)
        ):
            found.sizes.recent.append(len(response.body))

    def _create_series(self, info: RequestInfo, key: tuple[str | bool | int, ...]) -> _RequestMetricSeries:
        *_, dry_run, is_apply, status = key
        labels = _request_labels(info, is_apply=bool(is_apply))
        verb = labels[0]
        return _RequestMetricSeries(
            self._total.get_or_create_series(*labels, str(dry_run), str(status)),
            self._duration.get_or_create_series(*labels, str(dry_run)),
            None if dry_run else self._own_duration.get_or_create_series(*labels),
            self._sizes.get_or_create_series(*labels) if verb in ("GET", "LIST", "WATCH") else None,
            self._open.get_or_create_series(*labels) if verb in ("WATCH", "CONNECT") else None,
        )


def _request_labels(info: RequestInfo, *, is_apply: bool) -> tuple[str, ...]:
    verb = _verb_label(info, is_apply=is_apply)
    if not info.is_resource_request:
        return verb, "", "", "", _MEASURED_PATHS.get(info.path, ""), "", ""
    return (
        verb,
        info.group,
        info.version,
        info.resource,
        info.subresource,
        _request_scope_label(info),
        "apiserver",
    )


def _dry_run_label(request: HttpRequest) -> str:
    values = request.query.get("dryRun", ())
    return "" if not values else "All" if set(values) == {"All"} else "invalid"


def _verb_label(info: RequestInfo, *, is_apply: bool) -> str:
    if info.subresource in _STREAMING_SUBRESOURCES:
        return "CONNECT"
    if is_apply:
        return "APPLY"
    if info.verb in ("list", "watch"):
        return info.verb.upper()
    if info.method in ("GET", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "CONNECT"):
        return info.method
    return "GET" if info.method == "HEAD" else "other"  # clients must not add label values at will


def _request_scope_label(info: RequestInfo) -> str:
    if info.name or info.verb == "create":
        return "resource"
    return "namespace" if info.namespace else "cluster"
