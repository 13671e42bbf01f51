"""Selects the endpoints that may serve a Service port on this node. Semantics: pkg/proxy/topology.go."""

from collections.abc import Callable, Sequence

import msgspec

from kube.proxy.endpoints import Address, Endpoint
from kube.proxy.service_port import ServicePort


class VirtualServer(msgspec.Struct, frozen=True):
    """One port of a Service together with its endpoints. This is the unit that a proxier applies.

    If a virtual server is unchanged, the proxier has nothing to sync.
    """

    port: ServicePort
    cluster: tuple[Address, ...] = ()
    """The endpoints to use if the traffic policy is Cluster. They may be on any node."""
    local: tuple[Address, ...] = ()
    """The endpoints to use if the traffic policy is Local. They are all on this node."""
    has_endpoints: bool = False
    """Whether the Service port has an endpoint on any node.

    If this node has no endpoint to use, True drops the connection and False rejects it.
    """
    own_ips: tuple[str, ...] = ()
    """The IPs of the endpoints on this node that can receive the Service's traffic. They need hairpin rules."""
    serving: tuple[Address, ...] = ()
    """The endpoints that may keep their existing UDP flows. Flows to any other endpoint are dropped."""
    local_ready: tuple[str, ...] = ()
    """The addresses of this node's ready endpoints, for load balancer health checks."""


def build_virtual_server(
    port: ServicePort, endpoints: Sequence[Endpoint], node_name: str = "", zone: str = ""
) -> VirtualServer:
    """Selects the endpoints for a Service port. If no endpoint is ready, it falls back to terminating
    endpoints that are still serving.
    """
    cluster: tuple[Endpoint, ...] = ()
    local: tuple[Endpoint, ...] = ()
    if port.uses_cluster_endpoints:
        is_near = _topology_hint_filter(endpoints, node_name, zone)
        cluster = _filter_usable_endpoints([each for each in endpoints if is_near(each)])
    if port.uses_local_endpoints:
        local = _filter_usable_endpoints([each for each in endpoints if each.is_local])
    return VirtualServer(
        port,
        tuple(each.address for each in cluster),
        tuple(each.address for each in local),
        has_endpoints=any(each.is_ready or (each.is_serving and each.is_terminating) for each in endpoints),
        own_ips=tuple(dict.fromkeys(each.address[0] for each in (*cluster, *local) if each.is_local)),
        serving=tuple(each.address for each in endpoints if each.is_serving)
        if port.protocol == "UDP"
        else (),
        local_ready=tuple(each.address[0] for each in endpoints if each.is_local and each.is_ready)
        if port.health_check_node_port
        else (),
    )


def _filter_usable_endpoints(endpoints: Sequence[Endpoint]) -> tuple[Endpoint, ...]:
    ready = tuple(each for each in endpoints if each.is_ready)
    return ready or tuple(each for each in endpoints if each.is_serving and each.is_terminating)


def _topology_hint_filter(
    endpoints: Sequence[Endpoint], node_name: str, zone: str
) -> Callable[[Endpoint], bool]:
    """Returns an endpoint filter for topology-aware routing."""
    ready = [each for each in endpoints if each.is_ready]
    # Hints apply only if every ready endpoint has them, and at least one hint names this node or zone.
    if all(each.nodes for each in ready) and any(node_name in each.nodes for each in ready):
        return lambda each: node_name in each.nodes
    if all(each.zones for each in ready) and any(zone in each.zones for each in ready):
        return lambda each: zone in each.zones
    return lambda _: True
