"""The nftables table that forwards host ports to pods. Does no I/O.

Follows the CNI ``portmap`` plugin, which upstream runtimes use.
"""

import ipaddress
import json
from collections.abc import Iterable, Mapping
from typing import Any, Final

from kube.cri.interface import PortMapping
from kube.cri.network.nftables import Chain, NftablesSet, Table

NAME: Final = "inet kube-host-ports"
ENABLE_ROUTE_LOCALNET: Final = "echo 1 > /proc/sys/net/ipv4/conf/all/route_localnet"
"""A shell command to run after the table is first created."""

_ADDRESS_TYPE_BY_FAMILY: Final = frozendict({"ip": "ipv4_addr", "ip6": "ipv6_addr"})
_DNAT_RULES: Final = tuple(
    rule
    for family in _ADDRESS_TYPE_BY_FAMILY
    for rule in (
        f"dnat {family} to {family} daddr . meta l4proto . th dport map @one-address-{family}",
        f"fib daddr type local dnat {family} to meta l4proto . th dport map @any-address-{family}",
    )
)
_CHAINS: Final = {
    "host-ports": Chain(_DNAT_RULES),
    "prerouting": Chain(("jump host-ports",), "type nat hook prerouting priority -100;"),
    "output": Chain(("jump host-ports",), "type nat hook output priority -100;"),
    # Masquerade connections from a pod to its own host port, and from localhost. Otherwise, the replies would
    # bypass the node.
    "postrouting": Chain(
        (
            *(
                f"{family} saddr . {family} daddr @itself-{family} masquerade"
                for family in _ADDRESS_TYPE_BY_FAMILY
            ),
            'oifname != "lo" ip saddr 127.0.0.0/8 masquerade',
        ),
        "type nat hook postrouting priority 100;",
    ),
    # Host ports need the route_localnet sysctl. That sysctl also lets other hosts reach 127.0.0.0/8, so drop
    # their packets.
    "input": Chain(
        ('iifname != "lo" ip daddr 127.0.0.0/8 ct state new,invalid drop',),
        "type filter hook input priority 0;",
    ),
}
_SETS: Final = frozendict(
    {
        name: type_
        for family, address in _ADDRESS_TYPE_BY_FAMILY.items()
        for name, type_ in (
            (f"one-address-{family}", f"{address} . inet_proto . inet_service : {address} . inet_service"),
            (f"any-address-{family}", f"inet_proto . inet_service : {address} . inet_service"),
            (f"itself-{family}", f"{address} . {address}"),
        )
    }
)
TABLE_WITHOUT_HOST_PORTS: Final = Table({name: NftablesSet(type_) for name, type_ in _SETS.items()}, _CHAINS)


def add_host_ports(table: Table, ips: Iterable[str], ports: Iterable[PortMapping]) -> Table:
    added: dict[str, dict[str, str]] = {name: {} for name in _SETS}
    for ip in ips:
        family = "ip6" if ":" in ip else "ip"
        for port in ports:
            if not port.host_port:
                continue
            key, target = f"{port.protocol.lower()} . {port.host_port}", f"{ip} . {port.container_port}"
            host = ipaddress.ip_address(port.host_ip) if port.host_ip else None
            if host is None or host.is_unspecified:
                added[f"any-address-{family}"][key] = target
            elif (host.version == 6) is (family == "ip6"):
                added[f"one-address-{family}"][f"{host} . {key}"] = target
            added[f"itself-{family}"][f"{ip} . {ip}"] = ""
    return _replace_set_elements(
        table, {name: {**table.sets[name].elements, **new} for name, new in added.items() if new}
    )


def remove_host_ports(table: Table, ips: Iterable[str]) -> Table:
    """Returns the table without the host ports of the pod that had these IPs."""
    gone = tuple(f"{ip} . " for ip in ips)
    kept = {
        name: {key: value for key, value in known.elements.items() if not (value or key).startswith(gone)}
        for name, known in table.sets.items()
    }
    return _replace_set_elements(
        table, {name: left for name, left in kept.items() if len(left) < len(table.sets[name].elements)}
    )


def parse_nft_table_json(listing: bytes) -> Table:
    """Parses the output of ``nft --json list table``."""
    elements: dict[str, dict[str, str]] = {}
    for entry in json.loads(listing)["nftables"]:
        for found in (entry.get("set"), entry.get("map")):
            if found is not None:
                pairs = (each if isinstance(each, list) else (each, None) for each in found.get("elem", ()))
                elements[found["name"]] = {
                    _format_element(key): _format_element(value) for key, value in pairs
                }
    return _replace_set_elements(TABLE_WITHOUT_HOST_PORTS, elements)


def _replace_set_elements(table: Table, elements: Mapping[str, Mapping[str, str]]) -> Table:
    if not elements:
        return table
    return Table(
        {**table.sets, **{name: NftablesSet(_SETS[name], each) for name, each in elements.items()}},
        table.chains,
    )


def _format_element(value: Any) -> str:
    return "" if value is None else " . ".join(map(str, value["concat"]))
