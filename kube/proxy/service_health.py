"""Serves health check node ports, which tell load balancers whether a node has endpoints for a Service.

Only LoadBalancer Services with ``externalTrafficPolicy: Local`` have such a port. The response format is from
pkg/proxy/healthcheck.
"""

import json
from http import HTTPStatus
from typing import Final

from kube.base.logging import get_logger
from kube.base.unpatched import asyncio
from kube.base.wire.pages import JSON, SimpleHttpResponse
from kube.proxy.change_tracker import Changes
from kube.proxy.network import NodeNetworkNamespace
from kube.proxy.pages import start_http_server
from kube.proxy.proxier import Proxier, ProxierError
from kube.proxy.service_port import IPV6, ServicePortName
from kube.proxy.settings import ProxierSettings

_LOG: Final = get_logger(__name__)


class _ServiceHealthCheck:
    """The health check of one Service. ``ready`` maps each Service port to the addresses of this node's ready
    endpoints.
    """

    def __init__(self, namespace: str, name: str, port: int) -> None:
        self.namespace = namespace
        self.name = name
        self.port = port
        self.ready: dict[ServicePortName, tuple[str, ...]] = {}
        self.server: asyncio.Server | None = None

    def close(self) -> None:
        if self.server is not None:
            self.server.close()

    def build_response(self, *, is_healthy: bool) -> SimpleHttpResponse:
        count = len({ip for ips in self.ready.values() for ip in ips})
        body = {
            "service": {"namespace": self.namespace, "name": self.name},
            "localEndpoints": count,
            "serviceProxyHealthy": is_healthy,
        }
        status = HTTPStatus.OK if count and is_healthy else HTTPStatus.SERVICE_UNAVAILABLE
        weight = ("X-Load-Balancing-Endpoint-Weight", str(count))
        return SimpleHttpResponse(status, JSON, json.dumps(body, indent="\t").encode(), (weight,))


class HealthCheckingProxier:
    """Wraps a proxier and also serves load balancer health checks."""

    def __init__(self, proxier: Proxier, network: NodeNetworkNamespace) -> None:
        self._proxier = proxier
        self._network = network
        self._checks: dict[tuple[str, str], _ServiceHealthCheck] = {}
        self._is_healthy = False

    async def sync(self, changes: Changes, settings: ProxierSettings, now: float) -> None:
        await self._update_health_checks(changes, settings)
        try:
            await self._proxier.sync(changes, settings, now)
        except ProxierError:
            self._is_healthy = False
            raise
        self._is_healthy = True

    async def aclose(self) -> None:
        for check in self._checks.values():
            check.close()
        await self._proxier.aclose()

    async def _update_health_checks(self, changes: Changes, settings: ProxierSettings) -> None:
        for name, server in changes.items():
            key = name.namespace, name.service
            check = self._checks.get(key)
            port = 0 if server is None else server.port.health_check_node_port
            if check is not None:
                check.ready.pop(name, None)
                if port not in (0, check.port) or not (port or check.ready):
                    self._checks.pop(key).close()
                    check = None
            if port:
                assert server is not None
                if check is None:
                    check = self._checks[key] = _ServiceHealthCheck(*key, port)
                    await self._start_health_check_server(
                        check, "::" if settings.family == IPV6 else "0.0.0.0"
                    )
                check.ready[name] = server.local_ready

    async def _start_health_check_server(self, check: _ServiceHealthCheck, ip: str) -> None:
        try:
            check.server = await start_http_server(
                self._network, ip, check.port, lambda _: check.build_response(is_healthy=self._is_healthy)
            )
        except OSError as error:
            service = f"{check.namespace}/{check.name}"
            _LOG.warning("failed to start healthcheck", service=service, port=check.port, error=str(error))
