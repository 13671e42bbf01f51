"""Finds the TCP port of a Service by any of its addresses, for networks that route connections themselves."""

from typing import Final

from kube.proxy.change_tracker import Changes
from kube.proxy.endpoints import Address
from kube.proxy.service_port import ServicePortName
from kube.proxy.virtual_server import VirtualServer

NODES: Final = ""
"""The address that stands for all nodes, whose ports are the Services' node ports."""


class VirtualServerIndex:
    def __init__(self) -> None:
        self.servers: dict[ServicePortName, VirtualServer] = {}
        self.names: dict[Address, ServicePortName] = {}

    def apply(self, changes: Changes) -> None:
        for name, server in changes.items():
            if name in self.servers:
                for address in _list_addresses(self.servers.pop(name)):
                    if self.names.get(address) == name:  # another Service may have taken it over
                        del self.names[address]
            if server is not None and name.protocol == "TCP":
                self.servers[name] = server
                self.names |= dict.fromkeys(_list_addresses(server), name)

    def find(self, address: Address) -> VirtualServer | None:
        name = self.names.get(address)
        return None if name is None else self.servers[name]


def _list_addresses(server: VirtualServer) -> list[Address]:
    port = server.port
    addresses = [(ip, port.port) for ip in (port.cluster_ip, *port.external_ips, *port.load_balancer_ips)]
    if port.node_port:
        addresses.append((NODES, port.node_port))
    return addresses
