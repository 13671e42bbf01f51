"""Lets pods and nodes open TCP connections to addresses outside of the cluster.

A separate network namespace acts as the router between nodes. It is not connected to the host's network, so
the host needs no configuration. The router redirects outbound connections to this process, which proxies
them. External servers therefore see the host as the client.
"""

import socket
import struct
from typing import Final

from kube.base.streams import open_connection
from kube.base.unpatched import asyncio
from kube.cri.network.outbound_packets import DEVICE
from kube.cri.relay import Streams

PORT: Final = 15001
TCP_REDIRECT_RULES: Final = f"""\
add table inet outbound
delete table inet outbound
table inet outbound {{
    chain prerouting {{
        type nat hook prerouting priority -100;
        meta l4proto tcp fib daddr oifname "{DEVICE}" redirect to :{PORT}
    }}
}}
"""
"""The nftables rules that redirect TCP connections to the outbound proxy if their destination is outside of
the cluster.
"""

CONNECT_SECONDS: Final = 30.0
_SO_ORIGINAL_DST: Final = 80
"""The Linux socket option that returns a redirected connection's original destination, as a sockaddr_in or
sockaddr_in6.
"""


async def dial_original_destination(client: socket.socket) -> Streams:
    """Connects to the original destination of a redirected client. Raises OSError."""
    host, port = _original_destination(client)
    async with asyncio.timeout(CONNECT_SECONDS):
        return await open_connection(host, port)


def _original_destination(connection: socket.socket) -> tuple[str, int]:
    if connection.family == socket.AF_INET6:
        found = connection.getsockopt(socket.IPPROTO_IPV6, _SO_ORIGINAL_DST, 28)
        return socket.inet_ntop(socket.AF_INET6, found[8:24]), struct.unpack_from("!H", found, 2)[0]
    found = connection.getsockopt(socket.IPPROTO_IP, _SO_ORIGINAL_DST, 16)
    return socket.inet_ntoa(found[4:8]), struct.unpack_from("!H", found, 2)[0]
