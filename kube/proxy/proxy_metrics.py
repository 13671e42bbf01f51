"""The metrics of one kube-proxy, named as in pkg/proxy/metrics."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Final

from kube.api.types.core_v1 import Service
from kube.api.types.discovery_v1 import EndpointSlice
from kube.apimachinery.time import Time, to_seconds
from kube.base.metrics import Metrics
from kube.proxy.change_tracker import Changes
from kube.proxy.service_port import IPV4, IPV6, ServicePortName

_PREFIX: Final = "kubeproxy_sync_proxy_rules_"
_TRIGGER_TIME: Final = "endpoints.kubernetes.io/last-change-trigger-time"
_SYNC_DURATION_BUCKETS: Final = tuple(0.001 * 2**i for i in range(15))
_PROGRAMMING_LATENCY_BUCKETS: Final = (0.25, 0.5, *range(1, 60), *range(60, 120, 5), *range(120, 301, 30))
_METRIC_NAME_BY_KIND: Final[Mapping[type, str]] = frozendict({Service: "service", EndpointSlice: "endpoint"})


class ProxyMetrics:
    """The metrics of one kube-proxy; instances that share a process do not share metrics. ``since`` is the
    start time.
    """

    def __init__(self, since: float) -> None:
        self._since = since
        self._all = metrics = Metrics()
        family = ("ip_family",)
        self._duration = metrics.histogram(
            f"{_PREFIX}duration_seconds", "SyncProxyRules latency in seconds", family, _SYNC_DURATION_BUCKETS
        )
        self._queued = metrics.gauge(
            f"{_PREFIX}last_queued_timestamp_seconds",
            "The last time a sync of proxy rules was queued",
            family,
        )
        self._synced = metrics.gauge(
            f"{_PREFIX}last_timestamp_seconds", "The last time proxy rules were successfully synced", family
        )
        self._failures = metrics.counter(
            f"{_PREFIX}nftables_sync_failures_total", "Cumulative proxy nftables sync failures", family
        )
        self._programming = metrics.histogram(
            "kubeproxy_network_programming_duration_seconds",
            "In Cluster Network Programming Latency in seconds",
            family,
            _PROGRAMMING_LATENCY_BUCKETS,
        )
        self._no_local_endpoints = metrics.gauge(
            f"{_PREFIX}no_local_endpoints_total",
            "Number of services with a Local traffic policy and no endpoints",
            ("traffic_policy", *family),
        )
        self._pending = {
            kind: metrics.gauge(
                f"{_PREFIX}{name}_changes_pending", f"Pending proxy rules {name.title()} changes"
            ).get_or_create_series()
            for kind, name in _METRIC_NAME_BY_KIND.items()
        }
        self._total = {
            kind: metrics.counter(
                f"{_PREFIX}{name}_changes_total", f"Cumulative proxy rules {name.title()} changes"
            ).get_or_create_series()
            for kind, name in _METRIC_NAME_BY_KIND.items()
        }
        self._health_responses = {
            f"/{name}": metrics.counter(
                f"kubeproxy_proxy_{name}_total", f"Cumulative proxy {name} HTTP status", ("code",)
            )
            for name in ("healthz", "livez")
        }
        self._triggers: dict[tuple[str, str], tuple[str, float]] = {}
        """Maps each unsynced EndpointSlice to its IP family and the time in its ``last-change-trigger-time``
        annotation.
        """
        self._ports_without_local: dict[str, set[ServicePortName]] = {
            f"{policy} {version}": set() for policy in ("internal", "external") for version in (IPV4, IPV6)
        }

    def record_change(self, kind: type, new: object) -> None:
        """Count the change of an object. ``new`` is None if the object was deleted."""
        if kind in _METRIC_NAME_BY_KIND:
            self._pending[kind].inc()
            self._total[kind].inc()
        if isinstance(new, EndpointSlice) and (text := new.metadata.annotations.get(_TRIGGER_TIME)):
            with suppress(ValueError):  # users can write any string there; ignore invalid times
                triggered = to_seconds(Time(text))
                if triggered > self._since:
                    self._triggers[new.metadata.namespace, new.metadata.name] = new.address_type, triggered

    def record_sync_queued(self, now: float) -> None:
        for family in (IPV4, IPV6):
            self._queued.get_or_create_series(family).set(now)

    def record_sync_failure(self, family: str) -> None:
        self._failures.get_or_create_series(family).inc()

    def record_sync(self, family: str, changes: Changes, seconds: float, now: float) -> None:
        """Record that these changes are synced for an IP family."""
        self._duration.get_or_create_series(family).observe(seconds)
        self._synced.get_or_create_series(family).set(now)
        for key in [key for key, (version, _) in self._triggers.items() if version == family]:
            self._programming.get_or_create_series(family).observe(now - self._triggers.pop(key)[1])
        self._track_missing_local_endpoints(family, changes)

    def record_all_synced(self) -> None:
        """Records that no changes are pending."""
        # Any EndpointSlice changes left in ``_triggers`` needed no sync.
        self._triggers.clear()
        for each in self._pending.values():
            each.set(0)

    def _track_missing_local_endpoints(self, family: str, changes: Changes) -> None:
        for name, server in changes.items():
            port = None if server is None else server.port
            lacks = server is not None and server.has_endpoints and not server.local
            for policy, is_local in (
                ("internal", port is not None and port.internal_local),
                ("external", port is not None and port.external_local),
            ):
                names = self._ports_without_local[f"{policy} {family}"]
                (names.add if lacks and is_local else names.discard)(name)
        for policy in ("internal", "external"):
            self._no_local_endpoints.get_or_create_series(policy, family).set(
                len(self._ports_without_local[f"{policy} {family}"])
            )

    def record_health_response(self, path: str, code: int) -> None:
        """Counts a health check response by status code."""
        self._health_responses[path].get_or_create_series(str(code)).inc()

    def render(self) -> str:
        return self._all.render().decode()
