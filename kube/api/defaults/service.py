"""Defaults of services.

Cluster IPs, IP families and node ports are allocated by the registry. Source of the semantics:
pkg/apis/core/v1/defaults.go.
"""

from typing import Any, Final, cast

from msgspec.structs import replace

from kube.api.defaults.fields import make_field_defaulter
from kube.api.helpers.services import CLUSTER_IP, LOAD_BALANCER, NODE_PORT, is_externally_accessible
from kube.api.types import core_v1 as v1

CLIENT_IP_AFFINITY_SECONDS: Final = 10800
_AFFINITY: Final = v1.SessionAffinityConfig(
    client_ip=v1.ClientIPConfig(timeout_seconds=CLIENT_IP_AFFINITY_SECONDS)
)


def default_service(service: v1.Service) -> v1.Service:
    service = cast("v1.Service", _SERVICE(service))
    spec = service.spec
    changes: dict[str, Any] = {}
    if spec.session_affinity == "None" and spec.session_affinity_config is not None:
        changes["session_affinity_config"] = None
    if spec.session_affinity == "ClientIP" and not _has_session_affinity_timeout(
        spec.session_affinity_config
    ):
        changes["session_affinity_config"] = _AFFINITY
    if spec.internal_traffic_policy is None and spec.type in (CLUSTER_IP, NODE_PORT, LOAD_BALANCER):
        changes["internal_traffic_policy"] = "Cluster"
    if is_externally_accessible(service) and not spec.external_traffic_policy:
        changes["external_traffic_policy"] = "Cluster"
    if spec.type == LOAD_BALANCER:
        service = cast("v1.Service", _LOAD_BALANCER(service))
    return replace(service, spec=replace(service.spec, **changes)) if changes else service


def _has_session_affinity_timeout(config: v1.SessionAffinityConfig | None) -> bool:
    return (
        config is not None and config.client_ip is not None and config.client_ip.timeout_seconds is not None
    )


def _default_port(port: v1.ServicePort) -> v1.ServicePort:
    if port.protocol and port.target_port not in (0, ""):
        return port
    return replace(port, protocol=port.protocol or "TCP", target_port=port.target_port or port.port)


def _default_ip_mode(ingress: v1.LoadBalancerIngress) -> v1.LoadBalancerIngress:
    return replace(ingress, ip_mode="VIP") if ingress.ip and ingress.ip_mode is None else ingress


_SERVICE: Final = make_field_defaulter(
    spec=make_field_defaulter(session_affinity="None", type=CLUSTER_IP, ports=_default_port)
)
_LOAD_BALANCER: Final = make_field_defaulter(
    spec=make_field_defaulter(allocate_load_balancer_node_ports=True),
    status=make_field_defaulter(load_balancer=make_field_defaulter(ingress=_default_ip_mode)),
)
