"""The Service rules of one node, built by kube-proxy's core."""

import errno
import random
from typing import Any

from kube.api.types.core_v1 import Service
from kube.proxy.change_tracker import ChangeTracker
from kube.proxy.server_index import NODES, VirtualServerIndex
from kube.proxy.service_port import IPV4, ServicePortName
from kube.proxy.userspace.balancer import EndpointBalancer, build_frontends
from kube.simulation.network.hosts import Address
from kube.simulation.network.tcp import PacketLostError, build_os_error


class NodeRoutes:
    def __init__(self, node: str, zone: str, rng: random.Random) -> None:
        self.tracker = ChangeTracker(IPV4, node, zone)
        self._rng = rng
        self._used: set[ServicePortName] = set()
        self._balancers: dict[ServicePortName, EndpointBalancer] = {}
        self._index = VirtualServerIndex()

    def track_change(self, old: Any, new: Any) -> None:
        """Notes a change of a Service or an EndpointSlice, which takes effect at the next ``sync``."""
        if isinstance(new or old, Service):
            self.tracker.on_service_changed(old, new)
        else:
            self.tracker.endpoint_slice_changed(old, new)

    def sync(self) -> list[tuple[ServicePortName, Address]]:
        """Applies the changes. Returns the endpoints that were removed from Services that this node has used."""
        changes = self.tracker.pop_changes()
        before = self._index.servers
        removed = []
        for name, server in changes.items():
            if server is None:
                self._balancers.pop(name, None)
                continue
            if name in before and name in self._used:
                removed += [(name, each) for each in before[name].cluster if each not in server.cluster]
            balancer = self._balancers.setdefault(name, EndpointBalancer(self._rng))
            balancer.affinity_seconds = server.port.affinity_seconds
        self._index.apply(changes)
        return removed

    def has_endpoints(self, address: Address) -> bool:
        server = self._index.find(address)
        return server is not None and server.has_endpoints

    def choose_endpoint(self, client: str, address: Address, now: float) -> Address | None:
        """Returns None if no Service has the address. Raises OSError or PacketLostError if no endpoint can be used."""
        name = self._index.names.get(address)
        if name is None:
            return None
        server = self._index.servers[name]
        self._used.add(name)
        if not server.has_endpoints:
            raise build_os_error(errno.ECONNREFUSED, f"Service {name.service} has no ready endpoints")
        frontend = build_frontends(server, (NODES,)).get(("TCP", *address))
        if frontend is None or not frontend.accepts(client):
            raise PacketLostError(
                f"the traffic policy or the source ranges of Service {name.service} exclude the client"
            )
        return self._balancers[name].choose_endpoint(client, frontend.endpoints, now)
