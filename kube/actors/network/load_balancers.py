"""Assigns an address to each Service of type LoadBalancer, like a cloud provider's service controller.

With real nodes, the address is a loopback address on which this process serves the Service's ports. With
simulated nodes, nothing listens on the address. Event reasons match k8s.io/cloud-provider's service
controller.
"""

import errno
from collections.abc import Iterator, Sequence
from functools import partial
from ipaddress import IPv4Network, ip_address
from itertools import islice
from typing import Final
from zlib import crc32

from msgspec.structs import replace

from kube.actors.controller import ControllerActor, Message, SourceSynced
from kube.actors.informer import ActorInformer, ListWatchScope, Tell
from kube.actors.network.loopback_ports import (
    ForwardingTarget,
    LoopbackPorts,
    PortError,
    ProtocolPort,
    RealNodeNetworkAccess,
)
from kube.actors.runtime.ref import Ref
from kube.api.helpers.services import LOAD_BALANCER, LOAD_BALANCER_FAILED, wants_load_balancer
from kube.api.types.core_v1 import LoadBalancerIngress, LoadBalancerStatus, Service
from kube.api.validation.checks import is_canonical_ipv4, parse_ip
from kube.client.events import NORMAL, WARNING, EventRecorder
from kube.client.interface import Transport
from kube.client.typed import TypedClient
from kube.client.workqueue import NotYetError, RateLimiter, Result
from kube.controllers.framework.interface import own_key
from kube.proxy.service_port import IPV4, service_ports

NAME: Final = "load-balancers"
LOOPBACK_ADDRESS_RANGE: Final = IPv4Network("127.30.0.0/16")
SIMULATED_ADDRESS_RANGE: Final = IPv4Network("198.18.0.0/16")
"""The load balancer addresses of simulated clusters. The range is reserved for benchmarks (RFC 2544), so no
server on the internet uses it.
"""
MAX_ADDRESS_ATTEMPTS: Final = 64
"""The maximum number of addresses to try when a port is in use, for example by another cluster on this host."""


class LoadBalancers(ControllerActor):
    """Gives each Service of type LoadBalancer an address. Pass ``nodes=None`` for a cluster without real nodes."""

    def __init__(
        self, transport: Transport, recorder: EventRecorder, nodes: RealNodeNetworkAccess | None
    ) -> None:
        super().__init__(
            NAME, self, subscribe=self._watch_services, rate_limiter=partial(RateLimiter, 1.0, 30.0)
        )
        self._client = TypedClient(transport)
        self._recorder = recorder
        self._nodes = nodes
        self._addresses: dict[str, str] = {}
        """The address assigned to each Service key. The informer cache may not reflect it yet."""
        self._ports: dict[str, LoopbackPorts] = {}

    def _watch_services(self, ref: Ref[Message]) -> Sequence[str]:
        def on_change(old: Service | None, new: Service | None) -> Sequence[Tell]:
            return [(ref, key) for key in own_key(old, new)]

        selection = ListWatchScope(
            self._client.resource(Service), field_selector=f"spec.type={LOAD_BALANCER}"
        )
        informer: ActorInformer[Service] = ActorInformer(self.context, self._client.transport, selection)
        informer.add_handler(NAME, on_change, on_synced=((ref, SourceSynced(NAME)),))
        self._services = informer.lister
        self.context.tasks.start(informer.run(), name="informer")
        return (NAME,)

    async def on_stop(self) -> None:  # type: ignore[override]  # hooks may be sync or async
        super().on_stop()
        for key in tuple(self._ports):
            await self._release_address(key)

    async def reconcile(self, key: str) -> Result:
        service = self._services.get_by_key(key)
        if service is None or not wants_load_balancer(service):
            await self._release_address(key)
            return Result()
        if self._nodes is None:
            await self._assign_simulated_address(key, service)
            return Result()
        try:
            self._addresses[key] = await self._open_service_ports(key, service, self._nodes)
        except NotYetError as error:
            await self._release_address(key)
            await self._write_status(service)
            self._recorder.event(
                service, WARNING, LOAD_BALANCER_FAILED, f"Error syncing load balancer: {error}"
            )
            raise
        # Use ipMode Proxy, so that kube-proxy does not intercept traffic to this address.
        await self._write_status(service, LoadBalancerIngress(ip=self._addresses[key], ip_mode="Proxy"))
        return Result()

    async def _assign_simulated_address(self, key: str, service: Service) -> None:
        """Assigns an address in a simulated cluster. A Service that requests no specific IP keeps any
        non-loopback address it already has.
        """
        asked, present = parse_ip(service.spec.load_balancer_ip), service.status.load_balancer.ingress
        if asked is None and present and not any(each.ip.startswith("127.") for each in present):
            return
        address = str(asked or next(self._candidate_addresses(key, service, SIMULATED_ADDRESS_RANGE)))
        self._addresses[key] = address
        await self._write_status(service, LoadBalancerIngress(ip=address, ip_mode="VIP"))

    async def _open_service_ports(self, key: str, service: Service, nodes: RealNodeNetworkAccess) -> str:
        """Open all ports of the Service at one address, and return it. Raises NotYetError."""
        wanted, asked = _forwarding_targets(service), service.spec.load_balancer_ip
        if asked and not (is_canonical_ipv4(asked) and ip_address(asked).is_loopback):
            raise NotYetError(
                f"spec.loadBalancerIP {asked} is not in 127.0.0.0/8; remove it, or choose such an address"
            )
        problem = ""
        candidates = (
            (asked,)
            if asked
            else islice(self._candidate_addresses(key, service, LOOPBACK_ADDRESS_RANGE), MAX_ADDRESS_ATTEMPTS)
        )
        for address in candidates:
            if key not in self._ports or self._ports[key].address != address:
                await self._release_address(key)
                self._ports[key] = LoopbackPorts(address, nodes, self.context.clock)
            try:
                await self._ports[key].update(wanted)
            except PortError as error:
                problem = f"cannot open {error.port.protocol} port {error.port.number} on the host: {error.strerror}"
                if error.errno != errno.EADDRINUSE:
                    break
            else:
                return address
        raise NotYetError(f"{problem}; give the Service another port, or use kube up --publish")

    def _candidate_addresses(self, key: str, service: Service, network: IPv4Network) -> Iterator[str]:
        """Yields the Service's current address, then the free addresses. The search starts at a hash of the
        Service's key, so a Service gets the same address in every run if that address is free.
        """
        for own in (self._addresses.get(key, ""), *_ingress_ips(service)):
            if is_canonical_ipv4(own) and ip_address(own) in network:
                yield own
        taken = {*self._addresses.values(), *(ip for each in self._services for ip in _ingress_ips(each))}
        first, size = crc32(key.encode()), network.num_addresses
        for step in range(size):
            address = str(network[(first + step) % size])
            if address not in taken and not address.endswith((".0", ".255")):
                yield address

    async def _release_address(self, key: str) -> None:
        self._addresses.pop(key, None)
        if key in self._ports:
            await self._ports[key].aclose()
            del self._ports[key]

    async def _write_status(self, service: Service, *ingress: LoadBalancerIngress) -> None:
        if service.status.load_balancer.ingress != ingress:
            status = replace(service.status, load_balancer=LoadBalancerStatus(ingress=ingress))
            await self._client.update_status(replace(service, status=status))
            if ingress:
                self._recorder.event(service, NORMAL, "EnsuredLoadBalancer", "Ensured load balancer")


def _ingress_ips(service: Service) -> list[str]:
    return [each.ip for each in service.status.load_balancer.ingress]


def _forwarding_targets(service: Service) -> dict[ProtocolPort, ForwardingTarget]:
    """Maps each Service port to its node port, or to the cluster IP if it has no node port. Raises NotYetError."""
    found = {}
    for each in service_ports(service, IPV4).values():
        if each.protocol not in ("TCP", "UDP"):
            raise NotYetError(f"port {each.port} is for {each.protocol}; only TCP and UDP are forwarded")
        port, ip = (each.node_port, "") if each.node_port else (each.port, each.cluster_ip)
        found[ProtocolPort(each.protocol, each.port)] = ForwardingTarget(port, ip, each.source_ranges)
    return found
