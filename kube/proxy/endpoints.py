"""The endpoints of a Service, from all its EndpointSlices. Source of the semantics: pkg/proxy/endpointslicecache.go."""

from collections.abc import Iterable
from operator import itemgetter
from typing import NamedTuple

from kube.api.types.discovery_v1 import Endpoint as SliceEndpoint
from kube.api.types.discovery_v1 import EndpointSlice
from kube.proxy.service_port import MAX_PORT, of_family

"""The API accepts any number as the port of an EndpointSlice. Endpoints with other ports than 1 to this are left out."""

Address = tuple[str, int]
"""An IP address and a port."""


class Endpoint(NamedTuple):
    address: Address
    is_local: bool
    """Whether it is on the node of this kube-proxy."""
    is_ready: bool
    """Terminating endpoints are not ready, unless the Service publishes all of them."""
    is_serving: bool
    is_terminating: bool
    zones: tuple[str, ...]
    nodes: tuple[str, ...]
    """The zones and nodes that the hints want to send here."""


def endpoints_by_port(
    slices: Iterable[EndpointSlice], family: str, node_name: str
) -> dict[tuple[str, str], tuple[Endpoint, ...]]:
    """For each port's name and protocol the endpoints, sorted by address.

    An address that is there twice belongs to the endpoint that is not terminating: pods can get the address
    of one that still shuts down.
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
                endpoint = _endpoint(each, number, family, node_name)
                if endpoint is not None and (endpoint.address not in known or not endpoint.is_terminating):
                    known[endpoint.address] = endpoint
    return {port: tuple(sorted(known.values(), key=itemgetter(0))) for port, known in found.items() if known}


def _endpoint(endpoint: SliceEndpoint, port: int, family: str, node_name: str) -> Endpoint | None:
    """None if it has no valid address."""
    addresses = of_family(endpoint.addresses[:1], family)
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
