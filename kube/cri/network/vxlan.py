"""Connects the node networks of several hosts by tunneling node and pod traffic over VXLAN.

The VXLAN interface is in the network namespace that routes between nodes, and only its UDP socket is on the
host. This setup requires root. Each process uses its own VXLAN network identifier (VNI), so several processes
can share a host.
"""

import ipaddress
import re
import socket
from asyncio.subprocess import DEVNULL, PIPE
from collections.abc import Iterable, Mapping
from contextlib import suppress
from hashlib import sha256
from typing import Final, NamedTuple, Self

from kube.base.process.child import communicate_or_kill
from kube.base.unpatched import asyncio
from kube.cri.machine import NodeCommandError, NodeLinuxNamespaces
from kube.cri.network.links import unreachable_route_command

PORT: Final = 8472
"""The Linux default VXLAN port, which Flannel also uses. All VNIs share it."""
MAX_VNI: Final = (1 << 24) - 1
_TUNNEL_ENDPOINT_PATTERN: Final = re.compile(r"([0-9a-f.:]+) id (\d{1,8})")
DEVICE: Final = "hosts"
"""The name of the network interface that carries packets to other hosts."""
# A packet from the same host still carries the route that its sender cached. Crossing a bridge makes the
# kernel look the route up again.
_BRIDGE_SETUP_COMMANDS: Final = """\
link add switch type bridge
link add {device} address {hardware} mtu {mtu} type veth peer name port mtu {mtu}
link set vxlan master switch up
link set port master switch up
link set switch up
link set {device} up
"""
"""``ip`` commands that attach the VXLAN interface to a bridge."""
# After a restart, a node may briefly have a direct route too. A high metric lets the direct route win.
_TUNNEL_ROUTE_METRIC: Final = 2000
"""The metric of VXLAN tunnel routes."""
_MTU: Final = 1500
"""The MTU of pod and node links."""
_VXLAN_OVERHEAD_BYTES: Final = frozendict({4: 50, 6: 70})
"""The VXLAN overhead in bytes for each IP version of the underlying network."""
_PATH_MTU: Final = frozendict({4: (socket.IPPROTO_IP, 14), 6: (socket.IPPROTO_IPV6, 24)})
"""The Linux socket option that returns a connected socket's path MTU, for each IP version."""


class TunnelEndpoint(NamedTuple):
    """A process's VXLAN tunnel endpoint: its host's IP and its VNI."""

    ip: str
    number: int

    def __str__(self) -> str:
        return f"{self.ip} id {self.number}"

    @classmethod
    def parse(cls, text: str) -> Self | None:
        """Parses ``IP id VNI``. Returns None if the string is invalid."""
        found = _TUNNEL_ENDPOINT_PATTERN.fullmatch(text)
        with suppress(ValueError):
            if found is not None and 0 < int(found[2]) <= MAX_VNI:
                return cls(str(ipaddress.ip_address(found[1])), int(found[2]))
        return None

    @property
    def _short_hash(self) -> str:
        return sha256(str(self).encode()).hexdigest()[:10]

    @property
    def mac_address(self) -> str:
        """The MAC address of this endpoint's VXLAN interface."""
        return ":".join(("0a", *(self._short_hash[i : i + 2] for i in range(0, 10, 2))))

    @property
    def gateway(self) -> str:
        """The link-local next hop for routes to this endpoint. Every host can compute this address from the
        Node objects, so no neighbor discovery is needed.
        """
        return str(ipaddress.IPv6Address((0xFE80 << 112) + int(self._short_hash, 16)))


class VxlanTunnels:
    """The routes from one router to the routers of other hosts. The VXLAN interface is created with the first route."""

    def __init__(self, router: NodeLinuxNamespaces, own: TunnelEndpoint) -> None:
        self.own = own
        self._router = router
        self._routes: Mapping[str, TunnelEndpoint] = {}

    async def set_routes(self, routes: Mapping[str, TunnelEndpoint]) -> None:
        """Replaces all routes to other hosts with ``routes``. Raises NodeCommandError, after which the next call
        sets all routes again.
        """
        old, self._routes = self._routes, {}
        if not routes and not old:
            return
        await self._ensure_vxlan_interface(next(iter(routes.values()), self.own))
        hosts, gone = set(routes.values()), set(old.values()) - set(routes.values())
        await self._run_network_commands_in_batch(
            "bridge", (f"fdb replace {_format_bridge_fdb_entry(host)}" for host in hosts)
        )
        changes = [
            f"neigh replace {host.gateway} lladdr {host.mac_address} nud permanent dev {DEVICE}"
            for host in hosts
        ]
        changes += [
            f"route replace {cidr} via inet6 {host.gateway} dev {DEVICE} metric {_TUNNEL_ROUTE_METRIC} onlink"
            for cidr, host in routes.items()
        ]
        # Add an "unreachable" route as a fallback, in case the tunnel route is deleted.
        changes += map(unreachable_route_command, routes)
        await self._run_network_commands_in_batch("ip", changes)
        with suppress(NodeCommandError):  # some entries may already be deleted
            await self._run_network_commands_in_batch(
                "ip", (f"route del {cidr} dev {DEVICE}" for cidr in old.keys() - routes.keys())
            )
            await self._run_network_commands_in_batch(
                "ip", (f"neigh del {host.gateway} dev {DEVICE}" for host in gone)
            )
            await self._run_network_commands_in_batch(
                "bridge", (f"fdb del {_format_bridge_fdb_entry(host)}" for host in gone)
            )
        self._routes = routes

    async def _ensure_vxlan_interface(self, other: TunnelEndpoint) -> None:
        with suppress(NodeCommandError):
            await self._router.run("ip", "link", "show", "vxlan")
            return
        own, mtu = self.own, _get_tunnel_mtu(other.ip)
        command = (
            f"ip link add vxlan netns {self._router.netns} mtu {mtu} "
            f"type vxlan id {own.number} local {own.ip} dstport {PORT} nolearning"
        )
        await _run_command_on_host(*command.split())
        await self._run_network_commands_in_batch(
            "ip", (_BRIDGE_SETUP_COMMANDS.format(device=DEVICE, hardware=own.mac_address, mtu=mtu),)
        )

    async def _run_network_commands_in_batch(self, program: str, commands: Iterable[str]) -> None:
        if lines := "\n".join(commands):
            await self._router.run(program, "-force", "-batch", "-", stdin=lines.encode())


def _format_bridge_fdb_entry(host: TunnelEndpoint) -> str:
    return f"{host.mac_address} dev vxlan dst {host.ip} vni {host.number}"


def _get_tunnel_mtu(ip: str) -> int:
    """Returns the largest packet size that fits in one VXLAN packet to a host."""
    version = ipaddress.ip_address(ip).version
    with socket.socket(socket.AF_INET6 if version == 6 else socket.AF_INET, socket.SOCK_DGRAM) as probe:
        try:
            probe.connect((ip, PORT))
            return min(_MTU, probe.getsockopt(*_PATH_MTU[version]) - _VXLAN_OVERHEAD_BYTES[version])
        except OSError:
            return _MTU - _VXLAN_OVERHEAD_BYTES[version]


async def _run_command_on_host(*command: str) -> None:
    """Runs a command on the host. On failure, raises NodeCommandError with the last line of stderr."""
    process = await asyncio.create_subprocess_exec(*command, stdin=DEVNULL, stdout=DEVNULL, stderr=PIPE)
    _, errors = await communicate_or_kill(process)
    if process.returncode:
        raise NodeCommandError(errors.decode(errors="replace").strip().rpartition("\n")[2])
