"""Decides which addresses to listen on, and which endpoint serves a client."""

import random
from collections.abc import Iterable, Sequence
from ipaddress import ip_address, ip_network
from typing import Final, NamedTuple

from kube.base.cache import LruCache
from kube.proxy.endpoints import Address
from kube.proxy.virtual_server import VirtualServer

ListenAddress = tuple[str, str, int]
"""A protocol, an address and a port."""

MAX_AFFINITY_CLIENTS: Final = 65_536
"""The maximum number of clients with session affinity per Service port, the same as in nftables mode. Beyond
this, the least recently seen client is evicted.
"""
_ADDRESS_BYTES: Final = 64


class Frontend(NamedTuple):
    endpoints: tuple[Address, ...]
    source_ranges: tuple[str, ...] = ()

    def accepts(self, client: str) -> bool:
        ranges = self.source_ranges
        return not ranges or any(ip_address(client) in ip_network(each) for each in ranges)


def build_frontends(server: VirtualServer, node_port_ips: Iterable[str]) -> dict[ListenAddress, Frontend]:
    """Maps each address to listen on for a Service port to the endpoints that serve it. Addresses without
    endpoints are omitted, so the kernel refuses connections to them.
    """
    port = server.port
    inside = server.local if port.internal_local else server.cluster
    outside = server.local if port.external_local else server.cluster
    found = {(port.protocol, ip, port.port): Frontend(outside) for ip in port.external_ips}
    for ip in port.load_balancer_ips:
        found[port.protocol, ip, port.port] = Frontend(outside, port.source_ranges)
    if port.node_port:
        found |= {(port.protocol, ip, port.node_port): Frontend(outside) for ip in node_port_ips}
    found[port.protocol, port.cluster_ip, port.port] = Frontend(inside)
    return {listening: frontend for listening, frontend in found.items() if frontend.endpoints}


class EndpointBalancer:
    """Chooses endpoints for the clients of one Service port."""

    def __init__(self, rng: random.Random, limit: int = MAX_AFFINITY_CLIENTS) -> None:
        self.affinity_seconds = 0
        self._rng = rng
        self._clients: LruCache[str, tuple[Address, float]] = LruCache(limit, limit * _ADDRESS_BYTES)
        """For session affinity, maps each client to its endpoint and the time when that endpoint was last chosen."""

    def choose_endpoint(self, client: str, endpoints: Sequence[Address], now: float) -> Address:
        """``endpoints`` must not be empty. As with kube-proxy, a connection fails if the chosen one refuses it."""
        # A plain choice would take fewer random numbers, and so change what each recorded seed does.
        chosen = self._rng.sample(endpoints, len(endpoints))[0]
        if self.affinity_seconds:
            known, since = self._clients.get(client, (None, now))
            if known is not None and known in endpoints and now - since <= self.affinity_seconds:
                chosen = known
            self._clients[client] = chosen, now
        return chosen
