"""The nftables rules of one Service port.

Shared maps route the Service's addresses to chains named ``KIND-NAMESPACE/SERVICE/PROTOCOL/PORT``. KIND is:
- ``service``: chooses among all endpoints
- ``local``: chooses among this node's endpoints
- ``external``: applies the external traffic policy
- ``firewall``: applies loadBalancerSourceRanges
"""

from collections.abc import Sequence
from ipaddress import ip_address, ip_network
from typing import Final, NamedTuple

import msgspec

from kube.apimachinery.netip import join_host_port
from kube.cri.network.nftables import Chain, NftablesSet
from kube.proxy.endpoints import Address
from kube.proxy.service_port import ServicePortName
from kube.proxy.settings import ProxierSettings
from kube.proxy.virtual_server import VirtualServer

CLUSTER_IPS: Final = "cluster-ips"
SERVICE_IPS: Final = "service-ips"
SERVICE_NODE_PORTS: Final = "service-nodeports"
HAIRPIN_CONNECTIONS_SET: Final = "hairpin-connections"
REJECT_CHAIN: Final = "reject-chain"

MASQUERADE_MARK: Final = "0x4000"
MARK_FOR_MASQUERADE: Final = f"meta mark set meta mark | {MASQUERADE_MARK}"

Element = tuple[str, str]
"""An nftables element, as (name of the set or map, key). All Service ports share these sets and maps."""


class ServicePortNftablesRules(msgspec.Struct, frozen=True):
    chains: dict[str, Chain] = {}
    sets: dict[str, NftablesSet] = {}
    """The nftables sets that only this Service port uses."""
    elements: dict[Element, str] = {}
    """This Service port's elements in the shared nftables maps and sets. The value is the verdict for a map
    element, and an empty string for a set element.
    """


class _ChainNames(NamedTuple):
    """The names of a Service port's nftables chains."""

    service: str
    local: str
    external: str
    firewall: str


def build_service_rules(
    name: ServicePortName, server: VirtualServer, settings: ProxierSettings
) -> ServicePortNftablesRules:
    port, protocol = server.port, server.port.protocol.lower()
    base = f"{name.namespace}/{name.service}/{protocol}/{name.port}"
    names = _ChainNames(*(f"{kind}-{base}" for kind in _ChainNames._fields))
    chains: dict[str, tuple[str, ...]] = {}
    sets: dict[str, NftablesSet] = {}
    for chain, endpoints in ((names.service, server.cluster), (names.local, server.local)):
        if endpoints and port.affinity_seconds:
            seconds = port.affinity_seconds
            own = {_affinity_set_name(base, endpoint, seconds): endpoint for endpoint in endpoints}
            clients = NftablesSet(
                f"{settings.family.lower()}_addr; flags dynamic,timeout; timeout {seconds}s"
            )
            sets |= dict.fromkeys(own, clients)
            chains[chain] = _build_session_affinity_rules(own, protocol, settings.ip)
        elif endpoints:
            chains[chain] = (_random_dnat_rule(endpoints, protocol, settings.ip),)

    internal = names.local if port.internal_local else names.service
    external = f"goto {names.external}" if server.has_endpoints else f"goto {REJECT_CHAIN}"
    elements = dict.fromkeys(((HAIRPIN_CONNECTIONS_SET, f"{ip} . {ip}") for ip in server.own_ips), "")
    elements[CLUSTER_IPS, port.cluster_ip] = ""
    for ip in port.external_ips:
        elements[SERVICE_IPS, f"{ip} . {protocol} . {port.port}"] = external
    for ip in port.load_balancer_ips:
        verdict = f"goto {names.firewall}" if port.source_ranges else external
        elements[SERVICE_IPS, f"{ip} . {protocol} . {port.port}"] = verdict
    if port.node_port:
        elements[SERVICE_NODE_PORTS, f"{protocol} . {port.node_port}"] = external
    elements[SERVICE_IPS, f"{port.cluster_ip} . {protocol} . {port.port}"] = (
        f"goto {REJECT_CHAIN}"
        if not server.has_endpoints
        else f"goto {internal}"
        if internal in chains
        else "drop"
    )
    if port.is_external and server.has_endpoints:
        chains[names.external] = _build_external_chain_rules(names, server, settings)
    if port.load_balancer_ips and port.source_ranges:
        chains[names.firewall] = (_firewall_rule(server, settings), external)
    return ServicePortNftablesRules({chain: Chain(rules) for chain, rules in chains.items()}, sets, elements)


def _affinity_set_name(base: str, endpoint: Address, seconds: int) -> str:
    """Returns the name of the set of clients with affinity to an endpoint. Set names allow at most 255
    characters and no colons.

    The name includes the timeout, because the timeout of an existing set can't be changed.
    """
    ip, port = endpoint
    return f"for-{base}/{ip.replace(':', '.')}/{port}/{seconds}"


def _random_dnat_rule(endpoints: Sequence[Address], protocol: str, ip: str) -> str:
    choices = ", ".join(f"{i} : {address} . {port}" for i, (address, port) in enumerate(endpoints))
    number = f"numgen random mod {len(endpoints)}"
    return f"meta l4proto {protocol} dnat {ip} addr . port to {number} map {{ {choices} }}"


def _build_session_affinity_rules(own: dict[str, Address], protocol: str, ip: str) -> tuple[str, ...]:
    """Builds the session affinity rules, in this order:
    - A known client goes to its previous endpoint.
    - A new client gets one of the n endpoints. For an even spread, these rules match with probability 1/n,
      1/(n - 1) and so on.
    - A client that is left over because an affinity set is full goes to a random endpoint, without affinity.
    """
    lead = {
        name: f"update @{name} {{ {ip} saddr }} meta l4proto {protocol} dnat to {join_host_port(*endpoint)}"
        for name, endpoint in own.items()
    }
    known = (f"{ip} saddr @{name} {rule}" for name, rule in lead.items())
    new = (f"numgen random mod {len(lead) - i} 0 {rule}" for i, rule in enumerate(lead.values()))
    return (*known, *new, _random_dnat_rule(tuple(own.values()), protocol, ip))


def _build_external_chain_rules(
    names: _ChainNames, server: VirtualServer, settings: ProxierSettings
) -> tuple[str, ...]:
    if not server.port.external_local:
        return (MARK_FOR_MASQUERADE, f"goto {names.service}")
    # externalTrafficPolicy: Local does not apply to traffic from this node or its pods. Such traffic may go
    # to endpoints on any node.
    pods = (f"{settings.ip} saddr {settings.pod_cidr} goto {names.service}",) if settings.pod_cidr else ()
    return (
        *pods,
        f"fib saddr type local {MARK_FOR_MASQUERADE} goto {names.service}",
        f"goto {names.local}" if server.local else "drop",
    )


def _firewall_rule(server: VirtualServer, settings: ProxierSettings) -> str:
    """Builds the rule that enforces loadBalancerSourceRanges.

    If the ranges allow the node's IP, the load balancer IPs are allowed as sources too. When the node
    connects to a load balancer IP, the connection can have that same IP as its source.
    """
    ranges = server.port.source_ranges
    if any(ip_address(ip) in ip_network(each) for ip in settings.node_ips for each in ranges):
        ranges += server.port.load_balancer_ips
    return f"{settings.ip} saddr != {{ {', '.join(ranges)} }} drop"
