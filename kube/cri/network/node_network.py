"""Connects this process's nodes to each other and to the process itself. ``vxlan`` connects them to nodes on
other hosts.

Each node has a veth link to a dedicated network namespace, called the router. The host's network is not
modified. If a node is killed, the kernel removes its link and all routes that use it.
"""

import ipaddress
import json
import os
import re
import socket
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from kube.base.logging import get_logger
from kube.base.unpatched import asyncio
from kube.cri.address_pool import RESERVED
from kube.cri.machine import NodeCommandError, NodeLinuxNamespaces
from kube.cri.network import links, outbound, outbound_packets
from kube.cri.network.outbound_packets import OutboundPacketRelay
from kube.cri.relay import TCPProxy

NODE_CIDRS: Final = ("172.30.0.0/20", "fd00:172:30::/64")
"""The default node CIDRs, chosen to avoid the common pod and Service ranges."""
_RESOLV_CONF: Final = Path("/etc/resolv.conf")
_LOOPBACK_NAMESERVER_PATTERN: Final = re.compile(
    r"^[ \t]*nameserver[ \t]+(127\.\S+|::1|0\.0\.0\.0)(?!\S)", re.MULTILINE
)
_LOG: Final = get_logger(__name__)


class NodeNetwork:
    """Connects nodes through a separate network namespace, which acts as their router.

    Without root, pass ``within=network.router`` to each node's ``NodeLinuxNamespaces``.
    """

    def __init__(
        self,
        folder: Path,
        cidrs: Sequence[str] = NODE_CIDRS[:1],
        other_cidrs: Sequence[str] = (),
        *,
        node_ips: tuple[str, ...] = (),
        lasting: bool = False,
    ) -> None:
        self.router = NodeLinuxNamespaces("router", folder, lasting=lasting)
        self._is_lasting = lasting
        self.addresses = tuple(str(ipaddress.ip_network(cidr)[1]) for cidr in cidrs)
        """The IPs at which nodes and pods reach this process."""
        self._cidrs = tuple(cidrs)
        """One node CIDR per IP family."""
        self._other_cidrs = tuple(other_cidrs)
        """The pod and Service CIDRs, whose traffic also stays in the cluster."""
        self._node_ips = node_ips
        """Fixed IPs, for a network with a single node."""
        self._lock = asyncio.Lock()
        self._nodes: list[NodeLinuxNamespaces] = []
        self._sockets: list[socket.socket] = []
        self._packets = OutboundPacketRelay()
        self._outbound = TCPProxy("outbound", outbound.dial_original_destination)

    async def start(self) -> None:
        """Sets up the network namespace that routes the nodes' traffic. Raises NodeCommandError if this host
        does not support it.
        """
        await self.router.start()
        commands = [f"ip addr replace {address} dev lo" for address in self.addresses]
        commands += [
            f"ip {links.unreachable_route_command(cidr)}" for cidr in (*self._cidrs, *self._other_cidrs)
        ]
        await self.router.run(
            "sh",
            "-e",
            stdin=_join_commands(
                (links.ENABLE_ROUTING_SCRIPT, *commands, outbound_packets.DEFAULT_ROUTE_SCRIPT)
            ),
        )
        self._packets.start_relaying(
            [
                await self.router.open_socket(outbound_packets.PACKET_SOCKET, socket.SOCK_DGRAM)
                for _ in outbound_packets.IP_ETHER_TYPES
            ]
        )
        for listening in await self.listen(outbound.PORT):
            await self._outbound.start_accepting(listening)
        try:
            await self.router.run("nft", "-f", "-", stdin=outbound.TCP_REDIRECT_RULES.encode())
        except NodeCommandError as error:
            _LOG.warning("pods can't reach addresses outside of the cluster", error=str(error))

    async def close(self) -> None:
        await self._outbound.aclose()
        self._packets.close()
        for each in self._sockets:
            each.close()
        if self._is_lasting:
            self.router.disconnect_from_init_process()
        else:
            await self.router.close()

    async def connect_node(self, machine: NodeLinuxNamespaces, number: int) -> tuple[str, ...]:
        """Creates a node's ``eth0`` and returns the node's IPs. A node that is already connected keeps its
        IPs. Raises RuntimeServiceError.

        The IPs are derived from the node's ``number``, so that nodes in separate processes get different IPs
        without sharing an allocator.
        """
        self._nodes = [*[each for each in self._nodes if each.is_running], machine]
        with suppress(NodeCommandError):
            (link,) = json.loads(await machine.run("ip", "-json", "addr", "show", "eth0"))
            return tuple(each["local"] for each in link["addr_info"] if each["scope"] == "global")
        await machine.run("sh", "-e", stdin=links.ENABLE_ROUTING_SCRIPT.encode())
        async with self._lock:
            ips = self._node_ips or await self._allocate_node_ips(number)
            link = links.VethLink(f"node{machine.pid}", ips, self.addresses)
            namespace = os.open(machine.netns, os.O_RDONLY)
            try:
                commands = link.build_link_creation_commands(f"/proc/self/fd/{namespace}")
                await self.router.run(
                    "ip", "-batch", "-", stdin=_join_commands(commands), pass_fds=(namespace,)
                )
            finally:
                os.close(namespace)
            await machine.run(
                "ip", "-batch", "-", stdin=_join_commands(link.build_in_namespace_ip_commands())
            )
        return link.ips

    def resolv_conf(self) -> str:
        """Returns the host's ``/etc/resolv.conf``, adapted for nodes and pods. Loopback name servers, which
        they can't reach, are replaced by this process's DNS forwarder.
        """
        try:
            text = _RESOLV_CONF.read_text(errors="replace")
        except OSError:  # without this file, the host has no name servers to pass on
            return ""
        return _LOOPBACK_NAMESERVER_PATTERN.sub(f"nameserver {self.addresses[0]}", text)

    async def dial(self, ip: str, port: int) -> socket.socket | None:
        """Connects to a node, which may belong to another process. Raises OSError or NodeCommandError.

        Returns None if ``ip`` is not a node address, or if no local node is running.
        """
        node = next((each for each in self._nodes if each.is_running), None)
        try:
            is_here = any(ipaddress.ip_address(ip) in ipaddress.ip_network(cidr) for cidr in self._cidrs)
        except ValueError:  # a host name, not an IP
            return None
        if node is None or not is_here:
            return None
        # Connect from a local node, not from the router. Every process's router has the same IP, so replies
        # would reach the wrong process.
        made = await node.open_socket(socket.AF_INET6 if ":" in ip else socket.AF_INET)
        try:
            await asyncio.get_running_loop().sock_connect(made, (ip, port))
        except BaseException:
            made.close()
            raise
        return made

    async def route_pod_cidrs(self, pod_cidrs: Iterable[str], node_ips: Sequence[str]) -> None:
        """Routes a node's pod CIDRs to that node. Raises NodeCommandError."""
        interfaces = await self._get_interfaces_by_ip()
        gateways = {ipaddress.ip_address(ip).version: ip for ip in node_ips}
        commands = []
        for cidr in pod_cidrs:
            gateway = gateways[ipaddress.ip_network(cidr).version]
            commands.append(f"route replace {cidr} via {gateway} dev {interfaces[gateway]} onlink")
        await self.router.run("ip", "-batch", "-", stdin=_join_commands(commands))

    async def listen(self, port: int, kind: int = socket.SOCK_STREAM) -> tuple[socket.socket, ...]:
        """Listens on ``port`` at every IP through which nodes and pods reach this process. The sockets are
        closed when the network is closed.

        Raises OSError.
        """
        opened = []
        for address in self.addresses:
            family = socket.AF_INET6 if ":" in address else socket.AF_INET
            opened.append(await self.router.open_socket(family, kind))
            self._sockets.append(opened[-1])
            opened[-1].setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            opened[-1].bind((address, port))
            if kind == socket.SOCK_STREAM:
                opened[-1].listen(1024)
        return tuple(opened)

    async def _get_interfaces_by_ip(self) -> dict[str, str]:
        """Maps each node IP to the veth interface that connects the node to the router namespace. The oldest
        interface comes first.
        """
        aliases = links.parse_interface_aliases(await self.router.run(*links.LIST_VETH_LINKS_COMMAND))
        return {ip: name for name, ips in aliases.items() for ip in ips}

    async def _allocate_node_ips(self, number: int) -> tuple[str, ...]:
        taken, found = await self._get_interfaces_by_ip(), []
        for network in map(ipaddress.ip_network, self._cidrs):
            places = network.num_addresses - RESERVED - 1  # the last address is IPv4's broadcast address
            addresses = (str(network[RESERVED + (number + step) % places]) for step in range(places))
            found.append(next(address for address in addresses if address not in taken))
        return tuple(found)


def _join_commands(commands: Iterable[str]) -> bytes:
    return "\n".join(commands).encode()
