"""Builds the commands for veth links between a network namespace and its router. Does no I/O.

A link is a veth pair that connects a pod to its node, or a node to its host's router. The inner end is
``eth0``, and the outer end has a unique name.

Traffic is routed instead of bridged, so kube-proxy and NetworkPolicy rules see all of it. Deleting an
interface also deletes its addresses and routes.
"""

import json
from collections.abc import Mapping, Sequence
from typing import Final

import msgspec

ENABLE_ROUTING_SCRIPT: Final = """\
cd /proc/sys/net
echo 1 > ipv4/ip_forward
echo 1 > ipv4/conf/default/rp_filter  # drops packets whose source is not at the link's other end
echo 0 > ipv4/icmp_ratelimit  # the kernel limits errors about routes anyway, and both limits together stop them
if [ -d ipv6 ]; then
    echo 1 > ipv6/conf/all/forwarding
    echo 0 > ipv6/conf/default/accept_dad  # saves a second: only the router gives out addresses
fi
"""
"""A shell script that configures a namespace as a router. It must run before any links are created."""


class VethLink(msgspec.Struct, frozen=True):
    """A veth pair that connects a network namespace to the namespace that routes its traffic. ``name`` is the
    interface on the routing side, and ``gateways`` holds the gateway address for each IP in ``ips``.

    ``label`` and the IPs are stored in the interface's alias, so that they can be recovered after a restart.
    """

    name: str
    ips: tuple[str, ...]
    gateways: tuple[str, ...]
    label: str = ""

    def build_link_creation_commands(self, namespace: str) -> list[str]:
        """Returns the ``ip -batch`` commands that create the link. ``namespace`` is a name or a path."""
        commands = [
            f"link add {self.name} type veth peer name eth0 netns {namespace}",
            f'link set {self.name} alias "{" ".join((self.label, *self.ips)).strip()}" up',
        ]
        for ip, gateway in zip(self.ips, self.gateways, strict=True):
            commands += [
                f"addr add {_format_host_address(gateway)} dev {self.name}",
                f"route replace {ip} dev {self.name}",
            ]
        return commands

    def build_in_namespace_ip_commands(self) -> list[str]:
        """Returns the commands that configure ``eth0`` inside the namespace. The link must already exist."""
        commands = ["link set lo up", "link set eth0 up"]
        for ip, gateway in zip(self.ips, self.gateways, strict=True):
            commands += [
                f"addr add {_format_host_address(ip)} dev eth0",
                f"route add default via {gateway} dev eth0 onlink",
            ]
        return commands


LIST_VETH_LINKS_COMMAND: Final = ("ip", "-json", "link", "show", "type", "veth")


def parse_interface_aliases(listing: bytes) -> Mapping[str, Sequence[str]]:
    """Parses a JSON listing from ``ip link``. Maps each interface name to its alias (``ifalias``), split into
    words. The oldest interface comes first.
    """
    links = sorted(json.loads(listing or b"[]"), key=lambda link: int(link["ifindex"]))
    return {link["ifname"]: link.get("ifalias", "").split() for link in links}


def unreachable_route_command(cidr: str) -> str:
    """Returns an ``ip`` command that makes a CIDR unreachable, except where a more specific route exists."""
    return f"route replace unreachable {cidr} metric 4000"


def _format_host_address(ip: str) -> str:
    return f"{ip}/128 nodad" if ":" in ip else f"{ip}/32"
