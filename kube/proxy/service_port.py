"""The Service fields that kube-proxy uses. Semantics: pkg/proxy/serviceport.go."""

from collections.abc import Iterable
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from kube.api.helpers.services import EXTERNAL_NAME, is_externally_accessible, needs_health_check
from kube.api.types.core_v1 import Service
from kube.api.types.core_v1 import ServicePort as ApiServicePort
from kube.api.validation.checks import is_canonical_ipv4, parse_cidr, parse_ip
from kube.apimachinery.names import check_dns1123_label

IPV4: Final = "IPv4"
IPV6: Final = "IPv6"
MAX_PORT: Final = 65535


class ServicePortName(NamedTuple):
    """Identifies a Service port. ``port`` is the port's name, which is empty for an unnamed port."""

    namespace: str
    service: str
    port: str
    protocol: str


class ServicePort(msgspec.Struct, frozen=True):
    """One port of a Service, with the addresses of one IP family."""

    protocol: str
    cluster_ip: str
    port: int
    node_port: int = 0
    external_ips: tuple[str, ...] = ()
    load_balancer_ips: tuple[str, ...] = ()
    source_ranges: tuple[str, ...] = ()
    """The client CIDRs that the load balancer IPs accept. If empty, all clients are accepted."""
    affinity_seconds: int = 0
    """How long a client sticks to its endpoint after its last connection. 0 disables session affinity."""
    external_local: bool = False
    internal_local: bool = False
    """``external_local`` and ``internal_local`` are true if the corresponding traffic policy is Local."""
    health_check_node_port: int = 0

    @property
    def is_external(self) -> bool:
        """Whether the port is exposed on any address other than the ClusterIP."""
        return bool(self.node_port or self.external_ips or self.load_balancer_ips)

    @property
    def uses_cluster_endpoints(self) -> bool:
        """Whether this port needs the endpoints on other nodes."""
        # An external port always needs them: ``externalTrafficPolicy: Local`` exempts clients on this node.
        return not self.internal_local or self.is_external

    @property
    def uses_local_endpoints(self) -> bool:
        return self.internal_local or (self.external_local and self.is_external)


def service_ports(service: Service, family: str) -> dict[ServicePortName, ServicePort]:
    """Returns the ports that kube-proxy serves. The result is empty for a headless Service or one without an
    address in the family.
    """
    spec, metadata = service.spec, service.metadata
    cluster_ips = filter_ips_by_family(spec.cluster_ips or (spec.cluster_ip,), family)
    if spec.type == EXTERNAL_NAME or not cluster_ips:
        return {}
    ingress = service.status.load_balancer.ingress
    shared = ServicePort(
        protocol="",
        cluster_ip=cluster_ips[0],
        port=0,
        external_ips=filter_ips_by_family(spec.external_ips, family),
        load_balancer_ips=filter_ips_by_family(
            (each.ip for each in ingress if each.ip_mode in (None, "VIP")), family
        ),
        source_ranges=_source_ranges(spec.load_balancer_source_ranges, family),
        affinity_seconds=_session_affinity_seconds(service),
        external_local=is_externally_accessible(service) and spec.external_traffic_policy == "Local",
        internal_local=spec.internal_traffic_policy == "Local",
        health_check_node_port=spec.health_check_node_port if needs_health_check(service) else 0,
    )
    found = {}
    for port in filter(_is_valid_port, spec.ports):
        name = ServicePortName(metadata.namespace, metadata.name, port.name, port.protocol or "TCP")
        found[name] = replace(shared, protocol=name.protocol, port=port.port, node_port=port.node_port)
    return found


def _is_valid_port(port: ApiServicePort) -> bool:
    """Returns whether the port is valid. One invalid port would make nftables reject the rules of all Services."""
    return (
        0 < port.port <= MAX_PORT
        and 0 <= port.node_port <= MAX_PORT
        and port.protocol in ("", "TCP", "UDP", "SCTP")
        and not (port.name and check_dns1123_label(port.name))
    )


def _session_affinity_seconds(service: Service) -> int:
    config = service.spec.session_affinity_config
    if service.spec.session_affinity != "ClientIP" or config is None or config.client_ip is None:
        return 0
    return max(config.client_ip.timeout_seconds or 0, 0)


def _source_ranges(ranges: Iterable[str], family: str) -> tuple[str, ...]:
    """Parses the source ranges, stripping the whitespace that API validation allows. A /0 range is equivalent
    to no ranges.
    """
    found = filter_cidrs_by_family(map(str.strip, ranges), family)
    return () if any(each.endswith("/0") for each in found) else found


def filter_cidrs_by_family(cidrs: Iterable[str], family: str) -> tuple[str, ...]:
    return tuple(str(each) for each in map(parse_cidr, cidrs) if each and f"IPv{each.version}" == family)


def filter_ips_by_family(addresses: Iterable[str], family: str) -> tuple[str, ...]:
    """Returns the addresses of the IP family in canonical form, skipping empty and invalid addresses."""
    found = []
    for address in addresses:
        if is_canonical_ipv4(address):
            if family == IPV4:
                found.append(address)
        elif (ip := parse_ip(address)) is not None and f"IPv{ip.version}" == family:
            found.append(str(ip))
    return tuple(found)
