"""Determines the address that a server advertises to other hosts and to other networks on this host."""

import socket
from collections.abc import Awaitable, Callable
from ipaddress import ip_address
from typing import Final

from msgspec import Struct

PLACEHOLDER_IP: Final = "192.0.2.1"
"""A TEST-NET-1 placeholder (RFC 5737) for a server that other hosts cannot reach. Endpoints may not contain
loopback addresses.
"""


def advertised_address(host: str) -> str:
    """Returns `host` if it is a routable IP address, otherwise the address of the default route's interface.

    This is upstream's ResolveBindAddress. The interface is found by connecting a UDP socket, which sends no
    packet.
    """
    try:
        given = ip_address(host)
    except ValueError:
        given = None
    if given is not None and not given.is_loopback and not given.is_unspecified:
        return str(given)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        try:
            probe.connect((PLACEHOLDER_IP, 9))
        except OSError:
            return PLACEHOLDER_IP
        found: str = probe.getsockname()[0]
    return PLACEHOLDER_IP if ip_address(found).is_loopback else found


class NetworkListener(Struct, frozen=True):
    """The API server's listening sockets and IP address in an additional network, such as the nodes' network."""

    sockets: tuple[socket.socket, ...]
    ip: str
    dial: Callable[[str, int], Awaitable[socket.socket | None]] | None = None
    """Opens a connection into the listener's network. Returns None if the address is outside that network."""

    @property
    def port(self) -> int:
        port: int = self.sockets[0].getsockname()[1]
        return port
