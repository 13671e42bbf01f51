"""The network of this process's real nodes, which connects their pods to the API server, cluster DNS and pods
on other hosts.

Inside this network, the kube-actors process has the same IP address on every host. A pod that connects to the
``kubernetes`` or ``kube-dns`` Service therefore reaches the process on its own host.
"""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from ipaddress import ip_address
from pathlib import Path
from typing import Final

from kube.actors.network import dns
from kube.actors.network.host_routes import HOST, HostRoutes
from kube.actors.runtime.system import ActorSystem
from kube.api.helpers.services import DEFAULT_CIDR
from kube.apimachinery.meta.struct import EMPTY_MAP
from kube.apiserver.http.address import NetworkListener, advertised_address
from kube.base.unpatched import asyncio
from kube.client.interface import Transport
from kube.cri.network.node_network import NODE_CIDRS, NodeNetwork
from kube.cri.network.policy_rules import Family
from kube.cri.network.vxlan import MAX_VNI, TunnelEndpoint, VxlanTunnels

API_PORT: Final = 6443
"""The port of the API server in the network of the nodes."""


class ClusterNetwork:
    """The network that real nodes share. Start it before the first node.

    The arguments are:
    - ``transport``: the API transport. Without it, there is no DNS server and no route to other hosts.
    - ``enter``: a callback that makes the API server accept connections on an open socket.
    - ``service_ip``: the cluster IP of the ``kube-dns`` Service. Without it, pods query the DNS server
      directly.
    - ``upstreams``: the DNS servers for external names, by default the host's.
    - ``host``: the address at which other hosts reach this process, or empty for a single host.
    - ``node_ips``: overrides the node's addresses if there is a single node.
    - ``lasting``: whether the network outlives this process.
    - ``number``: distinguishes this process from others on its host, and is random by default.
    - ``cluster_cidr``: the pod CIDR, or comma-separated IPv4 and IPv6 CIDRs.
    """

    def __init__(
        self,
        system: ActorSystem,
        transport: Transport | None,
        enter: Callable[[NetworkListener], Awaitable[None]],
        *,
        service_ip: str = "",
        service_cidr: str = DEFAULT_CIDR,
        upstreams: Sequence[str] | None = None,
        host: str = "",
        node_ips: tuple[str, ...] = (),
        number: int = 0,
        lasting: bool = False,
        cluster_cidr: str,
    ) -> None:
        self._system = system
        self._transport = transport
        self._enter = enter
        self._service_ip = service_ip
        self._service_cidr = service_cidr
        self._upstreams = upstreams
        number = number or system.rng.fork("host").randint(1, MAX_VNI)
        self._host = TunnelEndpoint(host, number) if host else None
        self._is_lasting = lasting
        self._node_ips = node_ips
        self._pod_cidrs = cluster_cidr.split(",")
        self.families: tuple[Family, ...] = ("ip", "ip6") if "," in cluster_cidr else ("ip",)
        self._lock = asyncio.Lock()
        self._network: NodeNetwork | None = None
        self.dns_ips: tuple[str, ...] = ()
        """The DNS server addresses given to pods. If empty, pods use this host's resolvers."""

    @property
    def annotations(self) -> Mapping[str, str]:
        """The Node annotations that let other hosts route to the pods on this host."""
        return {HOST: str(self._host)} if self._host is not None else EMPTY_MAP

    async def start(self, folder: Path) -> NodeNetwork:
        """Starts the network on the first call, and returns it. Raises NodeCommandError or OSError."""
        async with self._lock:
            if self._network is None:
                network = NodeNetwork(
                    folder,
                    NODE_CIDRS[: len(self.families)],
                    (self._service_cidr, *self._pod_cidrs),
                    node_ips=self._node_ips,
                    lasting=self._is_lasting,
                )
                await network.start()
                self._network = network
                await self._enter(
                    NetworkListener(await network.listen(API_PORT), network.addresses[0], network.dial)
                )
                if self._transport is not None:
                    await self._start_dns_and_routes(network, self._transport)
            return self._network

    async def _start_dns_and_routes(self, network: NodeNetwork, transport: Transport) -> None:
        settings = dns.ClusterDnsSettings(
            upstreams=dns.parse_upstream_dns_servers(self._upstreams), service_ip=self._service_ip
        )
        listen = partial(network.listen, 53)
        await self._system.components.start(
            lambda: dns.ClusterDns(transport, listen, settings), name=dns.NAME
        )
        self.dns_ips = (self._service_ip or network.addresses[0],)
        if self._host is not None:
            tunnels = VxlanTunnels(network.router, self._host)
            self._system.components.spawn(lambda: HostRoutes(transport, tunnels), name="host-routes")

    async def aclose(self) -> None:
        if self._network is not None:
            await self._network.close()


def get_reachable_host_address(listening: str) -> str:
    """Returns the address that other hosts use to reach a server bound to ``listening``. A loopback address
    implies a single-host cluster, and is returned unchanged.
    """
    try:
        return listening if ip_address(listening).is_loopback else advertised_address(listening)
    except ValueError:
        return advertised_address(listening)
