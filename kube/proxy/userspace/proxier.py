"""The kube-proxy mode that forwards Service traffic through sockets in this process."""

import json
import random
import socket
from asyncio.subprocess import DEVNULL, PIPE
from collections.abc import Iterable, Sequence
from ipaddress import ip_address, ip_network
from typing import Final

from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import get_logger
from kube.proxy.change_tracker import Changes
from kube.proxy.endpoints import Address
from kube.proxy.network import NodeNetworkNamespace
from kube.proxy.service_port import IPV6, ServicePortName
from kube.proxy.settings import ProxierSettings
from kube.proxy.userspace.balancer import EndpointBalancer, Frontend, ListenAddress, build_frontends
from kube.proxy.userspace.tcp import TcpListener
from kube.proxy.userspace.udp import UdpListener
from kube.proxy.virtual_server import VirtualServer

_LOG: Final = get_logger(__name__)


class _VirtualServerState:
    """The listeners and load balancing state of one Service port."""

    def __init__(self, rng: random.Random) -> None:
        self.virtual: VirtualServer | None = None
        self.balancer = EndpointBalancer(rng)
        self.frontends: dict[ListenAddress, Frontend] = {}
        self.listeners: dict[ListenAddress, TcpListener | UdpListener] = {}


class UserspaceProxier:
    """The userspace proxier. If an address can't be bound, the error is logged and the other addresses still work."""

    def __init__(self, network: NodeNetworkNamespace, clock: Clock, rng: random.Random) -> None:
        self._network = network
        self._clock = clock
        self._rng = rng
        self._tasks = TaskOwner(
            "userspace proxy", on_error=lambda _, error: _LOG.error("a connection failed", exc_info=error)
        )
        self._servers: dict[ServicePortName, _VirtualServerState] = {}
        self._local: dict[str, None] = {}
        """The Service CIDRs that have a local route on the node."""
        self._node_ports: tuple[Sequence[str] | None, Sequence[str]] = None, ()
        """Caches the node's IPs that accept NodePort traffic, as (configured CIDRs, the node's IPs in those CIDRs)."""

    async def sync(self, changes: Changes, settings: ProxierSettings, now: float) -> None:  # noqa: ARG002  # required by the interface
        changed = dict(changes)
        for cidr in settings.service_cidrs:
            if cidr not in self._local:
                self._local[cidr] = None
                await self._update_local_route("replace", cidr)
                # Sync all Service ports again, because addresses in this CIDR could not be bound before it
                # had a local route.
                changed = {name: server.virtual for name, server in self._servers.items()} | changed
        cidrs, ips = self._node_ports
        # Look up the node's IPs if the CIDRs have changed, or if the last lookup found no IP.
        if cidrs != settings.node_port_cidrs or not ips:
            self._node_ports = settings.node_port_cidrs, await self._node_port_ips(settings)
            if self._node_ports[1] != ips:
                changed = {name: server.virtual for name, server in self._servers.items()} | changed
        new: list[tuple[_VirtualServerState, ListenAddress]] = []
        for name, virtual in changed.items():
            server = self._servers.setdefault(name, _VirtualServerState(self._rng))
            if virtual is None:
                del self._servers[name]
            server.virtual = virtual
            server.frontends = {} if virtual is None else build_frontends(virtual, self._node_ports[1])
            server.balancer.affinity_seconds = 0 if virtual is None else virtual.port.affinity_seconds
            for listening in [each for each in server.listeners if each not in server.frontends]:
                server.listeners.pop(listening).close()
            for listener in server.listeners.values():
                if isinstance(listener, UdpListener):
                    assert virtual is not None, "a removed port has no listeners"
                    listener.close_stale_flows(virtual.serving)
            new += ((server, each) for each in server.frontends if each not in server.listeners)
        # Open new listeners only after all old ones are closed, because an address may have moved between
        # Service ports.
        for server, listening in new:
            await self._listen(server, listening)

    async def aclose(self) -> None:
        for server in self._servers.values():
            for listener in server.listeners.values():
                listener.close()
        self._servers.clear()
        await self._tasks.aclose()
        while self._local:
            await self._update_local_route("delete", self._local.popitem()[0])

    async def _listen(self, server: _VirtualServerState, listening: ListenAddress) -> None:
        protocol, ip, port = listening

        def choose_endpoints(client: str) -> Iterable[Address]:
            frontend = server.frontends.get(listening)
            if frontend is None or not frontend.accepts(client):
                return ()
            return (server.balancer.choose_endpoint(client, frontend.endpoints, self._clock.monotonic()),)

        listener: TcpListener | UdpListener
        if protocol == "TCP":
            kind, listener = socket.SOCK_STREAM, TcpListener(self._network, choose_endpoints, self._tasks)
        elif protocol == "UDP":
            kind, listener = (
                socket.SOCK_DGRAM,
                UdpListener(self._network, choose_endpoints, self._tasks, self._clock),
            )
        else:
            _LOG.warning(
                "the userspace proxy does not support this protocol", protocol=protocol, ip=ip, port=port
            )
            return
        made = await self._network.open_socket(socket.AF_INET6 if ":" in ip else socket.AF_INET, kind)
        try:
            await listener.listen(made, (ip, port))
        except OSError as error:
            made.close()
            _LOG.warning("failed to listen on a Service address", ip=ip, port=port, error=str(error))
        else:
            server.listeners[listening] = listener

    async def _node_port_ips(self, settings: ProxierSettings) -> Sequence[str]:
        """The node's addresses at which node ports are open."""
        is_ipv6 = settings.family == IPV6
        if not settings.node_port_cidrs:
            return ("::",) if is_ipv6 else ("0.0.0.0",)
        output, error = await self._run_ip_command("-json", "-6" if is_ipv6 else "-4", "address")
        if error:
            _LOG.warning("failed to list the addresses for node ports", error=error)
            return ()
        found = [each["local"] for link in json.loads(output) for each in link.get("addr_info", ())]
        ranges = [ip_network(cidr) for cidr in settings.node_port_cidrs]
        return [ip for ip in found if any(ip_address(ip) in each for each in ranges)]

    async def _update_local_route(self, verb: str, cidr: str) -> None:
        """Adds or deletes a local route for the CIDR, which lets programs listen on any address in it."""
        _, error = await self._run_ip_command(
            "-6" if ":" in cidr else "-4", "route", verb, "local", cidr, "dev", "lo"
        )
        if error:
            _LOG.warning("failed to update the local route for ClusterIPs", cidr=cidr, error=error)

    async def _run_ip_command(self, *command: str) -> tuple[bytes, str]:
        """Runs the ``ip`` command and returns its stdout and stderr."""
        try:
            process = await self._network.spawn("ip", *command, stdin=DEVNULL, stdout=PIPE, stderr=PIPE)
            output, error = await process.communicate()
        except OSError as failure:
            return b"", str(failure)
        return output, error.decode(errors="replace").strip()
