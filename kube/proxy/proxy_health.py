"""kube-proxy's own health endpoints. Semantics: pkg/proxy/healthcheck/proxy_health.go, and serveMetrics of
cmd/kube-proxy/app/server.go.
"""

import json
from http import HTTPStatus
from typing import Any, Final

from kube.api.types.core_v1 import Node
from kube.apimachinery.time import micro_time_from_unix_seconds
from kube.base.clock import Clock
from kube.base.logging import get_logger
from kube.base.unpatched import asyncio
from kube.base.wire.pages import JSON, TEXT, SimpleHttpResponse
from kube.proxy.network import NodeNetworkNamespace
from kube.proxy.pages import start_http_server
from kube.proxy.proxy_metrics import ProxyMetrics

HEALTHZ_BIND_ADDRESS: Final = "0.0.0.0:10256"
STATUS: Final = "127.0.0.1:10249"
"""The default bind address for ``/metrics`` and ``/proxyMode``."""
HEALTH_TIMEOUT_SECONDS: Final = 60.0
"""How long a change may stay unsynced before kube-proxy counts as unhealthy."""
_TO_BE_DELETED_TAINT: Final = "ToBeDeletedByClusterAutoscaler"
_NOT_FOUND: Final = SimpleHttpResponse(HTTPStatus.NOT_FOUND, TEXT, b"404 page not found\n")
_LOG: Final = get_logger(__name__)


class ProxyHealthServer:
    """Serves kube-proxy's health and metrics endpoints. ``mode`` is the proxy mode. ``health`` and ``status``
    are bind addresses; an empty string disables that server.

    Load balancers send no traffic to a node whose ``/healthz`` fails.
    """

    def __init__(
        self,
        mode: str,
        clock: Clock,
        network: NodeNetworkNamespace,
        health: str = HEALTHZ_BIND_ADDRESS,
        status: str = STATUS,
    ) -> None:
        self.node: Node | None = None
        self.metrics = ProxyMetrics(clock.now())
        self._mode = mode
        self._clock = clock
        self._updated: dict[str, float] = {}
        """The time of the last successful sync for each IP family."""
        self._waiting_since: float | None = None
        self._network = network
        self._pages = (health, self.handle_health_request), (status, self._handle_status_request)
        self._servers: list[asyncio.Server] = []

    async def start(self) -> None:
        """Starts the servers. As in upstream, a failure to bind is only logged."""
        for address, page in self._pages:
            ip, _, port = address.rpartition(":")
            if ip:
                try:
                    self._servers.append(
                        await start_http_server(self._network, ip.strip("[]"), int(port), page)
                    )
                except OSError as error:
                    _LOG.warning(
                        "failed to start a kube-proxy health server", address=address, error=str(error)
                    )

    def close(self) -> None:
        for server in self._servers:
            server.close()
        self._servers.clear()

    def record_sync_queued(self) -> None:
        """Records that a change is waiting to be synced."""
        self.metrics.record_sync_queued(self._clock.now())
        if self._waiting_since is None:
            self._waiting_since = self._clock.monotonic()

    def record_family_synced(self, family: str) -> None:
        self._updated[family] = self._clock.now()

    def record_all_synced(self) -> None:
        """Record that all IP families are synced."""
        self._waiting_since = None
        self.metrics.record_all_synced()

    def handle_health_request(self, path: str) -> SimpleHttpResponse:
        if path not in {"/healthz", "/livez"}:
            return _NOT_FOUND
        now, since = self._clock.now(), self._waiting_since
        is_healthy = since is None or self._clock.monotonic() - since < HEALTH_TIMEOUT_SECONDS
        is_ok = is_healthy and (path == "/livez" or _is_eligible_for_load_balancer(self.node))
        last = now if is_ok else max(self._updated.values(), default=0.0)
        response: dict[str, Any] = {
            "lastUpdated": micro_time_from_unix_seconds(last),
            "currentTime": micro_time_from_unix_seconds(now),
        }
        if path == "/healthz":
            response["nodeEligible"] = _is_eligible_for_load_balancer(self.node)
        response["healthy"] = is_healthy
        response["status"] = {
            family: {"lastUpdated": micro_time_from_unix_seconds(updated), "healthy": is_healthy}
            for family, updated in self._updated.items()
        }
        status = HTTPStatus.OK if is_ok else HTTPStatus.SERVICE_UNAVAILABLE
        self.metrics.record_health_response(path, status.value)
        return SimpleHttpResponse(status, JSON, json.dumps(response, separators=(",", ":")).encode())

    def _handle_status_request(self, path: str) -> SimpleHttpResponse:
        if path == "/metrics":
            return SimpleHttpResponse(
                HTTPStatus.OK, "text/plain; version=0.0.4; charset=utf-8", self.metrics.render().encode()
            )
        texts = {"/proxyMode": self._mode, "/healthz": "ok"}
        return SimpleHttpResponse(HTTPStatus.OK, TEXT, texts[path].encode()) if path in texts else _NOT_FOUND


def _is_eligible_for_load_balancer(node: Node | None) -> bool:
    """Returns whether load balancers may use the node: it exists and is not about to be deleted."""
    if node is None or node.metadata.deletion_timestamp is not None:
        return False
    return all(taint.key != _TO_BE_DELETED_TAINT for taint in node.spec.taints)
