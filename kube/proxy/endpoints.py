"""Merges the endpoints from all of a Service's EndpointSlices. Semantics: pkg/proxy/endpointslicecache.go."""

from collections.abc import Iterable
from operator import itemgetter
from typing import NamedTuple

from kube.api.types.discovery_v1 import Endpoint as SliceEndpoint
from kube.api.types.discovery_v1 import EndpointSlice
from kube.proxy.service_port import MAX_PORT, filter_ips_by_family

Address = tuple[str, int]
"""An IP address and a port."""


class Endpoint(NamedTuple):
    address: Address
    is_local: bool
    """Whether the endpoint is on this kube-proxy's node."""
    is_ready: bool
    """Whether the endpoint is ready. A terminating endpoint is ready only if its Service sets
    publishNotReadyAddresses.
    """
    is_serving: bool
    is_terminating: bool
    zones: tuple[str, ...]
    nodes: tuple[str, ...]
    """``zones`` and ``nodes`` are the endpoint's topology hints."""


def endpoints_by_port(
    slices: Iterable[EndpointSlice], family: str, node_name: str
) -> dict[tuple[str, str], tuple[Endpoint, ...]]:
    """Returns the endpoints for each (port name, protocol), sorted by address.

    If an address appears twice, the non-terminating endpoint wins, because a new pod can reuse the address of
    a pod that is still shutting down.
    """
    found: dict[tuple[str, str], dict[Address, Endpoint]] = {}
    for piece in slices:
        if piece.address_type != family:
            continue
        for port in piece.ports:
            number = port.port or 0
            if port.name is None or not 0 < number <= MAX_PORT:
                continue
            known = found.setdefault((port.name, port.protocol or "TCP"), {})
            for each in piece.endpoints:
                endpoint = _convert_endpoint(each, number, family, node_name)
                if endpoint is not None and (endpoint.address not in known or not endpoint.is_terminating):
                    known[endpoint.address] = endpoint
    return {port: tuple(sorted(known.values(), key=itemgetter(0))) for port, known in found.items() if known}


def _convert_endpoint(endpoint: SliceEndpoint, port: int, family: str, node_name: str) -> Endpoint | None:
    """Converts an EndpointSlice endpoint, or returns None if it has no valid address."""
    addresses = filter_ips_by_family(endpoint.addresses[:1], family)
    if not addresses:
        return None
    conditions, hints = endpoint.conditions, endpoint.hints
    return Endpoint(
        (addresses[0], port),
        bool(node_name) and endpoint.node_name == node_name,
        conditions.ready is not False,
        conditions.serving is not False,
        conditions.terminating is True,
        tuple(zone.name for zone in hints.for_zones) if hints else (),
        tuple(node.name for node in hints.for_nodes) if hints else (),
    )
