"""Lets pods and nodes exchange UDP packets with servers outside of the cluster, and ping them.

The router is the network namespace that connects the nodes. Its default route leads to this process, which
resends each packet from a host socket and relays the replies. Servers therefore see the host as the client.
"""

import socket
import struct
from collections.abc import Iterable
from contextlib import suppress
from typing import Final
from zlib import crc32

from kube.base.unpatched import asyncio
from kube.cri.network.packets import (
    ECHO_REPLY_TYPES,
    ECHO_REQUEST_TYPES,
    ICMP,
    UDP,
    Packet,
    build_echo_message,
    build_reply_packet,
    parse_packet,
)

DEVICE: Final = "outside"
_VETH_PEER_NAME: Final = "process"
_MAC_ADDRESS: Final = "0a:58:00:00:00:01"
# With ARP on, packets would be addressed to the veth peer's MAC address. The kernel would then accept them
# and route them a second time. So the script sets ``arp off``.
DEFAULT_ROUTE_SCRIPT: Final = f"""\
ip link show {DEVICE} >/dev/null 2>&1 || ip -force -batch - <<END || true  # IPv6 can be off
link add {DEVICE} address {_MAC_ADDRESS} mtu 65535 gso_max_segs 1 type veth peer name {_VETH_PEER_NAME} mtu 65535
link set {DEVICE} arp off up
link set {_VETH_PEER_NAME} up
route add default dev {DEVICE}
route add ::/0 dev {DEVICE}
END
ip link show {_VETH_PEER_NAME} >/dev/null  # any other failure above is an error
"""
"""A shell script that points the default route at a veth pair. This process reads outbound packets there."""
PACKET_SOCKET: Final = 17
"""``socket.AF_PACKET``, which exists only on Linux."""
IP_ETHER_TYPES: Final = (0x0800, 0x86DD)
"""The EtherTypes of IPv4 and IPv6."""
_DEFRAGMENT_SOCKET_OPTION: Final = 263, 18, struct.pack("=I", 1 | 0x8000 << 16)
"""setsockopt arguments (SOL_PACKET, PACKET_FANOUT) that make the kernel reassemble fragments. This works only
for IPv4, so fragmented IPv6 datagrams are lost.
"""
_PACKETS_PER_BATCH: Final = 64
_MAX_PACKET_BYTES: Final = 65535
MAX_FLOWS: Final = 1024
IDLE_SECONDS: Final = 60.0


class _PacketFlow:
    """The traffic between one client and one server. ``first`` is the flow's first packet."""

    def __init__(self, first: Packet) -> None:
        """Opens a socket on the host to the packet's destination. Raises OSError."""
        self.first = first
        self.used = 0.0
        self._identifier = crc32(repr(first[:3]).encode()) & 0xFFFF
        family = socket.AF_INET6 if ":" in first.destination.ip else socket.AF_INET
        self.socket = self._open_socket(family)
        self.socket.setblocking(False)
        try:
            self.socket.connect(first.destination)
        except OSError:
            self.socket.close()
            raise

    def _open_socket(self, family: int) -> socket.socket:
        if self.first.protocol == UDP:
            return socket.socket(family, socket.SOCK_DGRAM)
        protocol = socket.IPPROTO_ICMPV6 if family == socket.AF_INET6 else socket.IPPROTO_ICMP
        try:
            return socket.socket(family, socket.SOCK_RAW, protocol)
        except PermissionError:  # raw sockets need privileges, but ping sockets usually don't
            opened = socket.socket(family, socket.SOCK_DGRAM, protocol)
            opened.bind(("", self._identifier))
            return opened

    def send(self, payload: bytes) -> None:
        """Sends a payload to the server. Raises OSError."""
        kind = ECHO_REQUEST_TYPES.get(self.first.protocol)
        self.socket.send(payload if kind is None else build_echo_message(kind, self._identifier, payload))

    def receive(self) -> bytes | None:
        """Returns the payload of the next packet, or None if the packet is not a reply to this flow. Raises OSError."""
        data = self.socket.recv(_MAX_PACKET_BYTES)
        kind = ECHO_REPLY_TYPES.get(self.first.protocol)
        if kind is None:
            return data
        if self.first.protocol == ICMP and data[0] >> 4 == 4:  # raw sockets include the IP header
            data = data[(data[0] & 15) * 4 :]
        is_own = data[0] == kind and int.from_bytes(data[4:6], "big") == self._identifier
        return data[6:] if is_own else None


class OutboundPacketRelay:
    def __init__(self) -> None:
        self._links: list[socket.socket] = []
        self._flows: dict[Packet, _PacketFlow] = {}
        """The open flows, in least recently used order. Each key is a packet with its payload removed."""
        self._count = 0

    def start_relaying(self, links: Iterable[socket.socket]) -> None:
        """Starts relaying packets. ``links`` are packet sockets in the router's network namespace: first the
        IPv4 socket, then the IPv6 socket. This object takes ownership of them.
        """
        loop = asyncio.get_running_loop()
        self._links += links
        for link, family in zip(self._links, IP_ETHER_TYPES, strict=True):
            link.bind((_VETH_PEER_NAME, family))
            if family == IP_ETHER_TYPES[0]:
                link.setsockopt(*_DEFRAGMENT_SOCKET_OPTION)
            loop.add_reader(link, self._forward_packets, link)

    def close(self) -> None:
        for flow in tuple(self._flows.values()):
            self._close_flow(flow)
        for link in self._links:
            asyncio.get_running_loop().remove_reader(link)
            link.close()
        self._links.clear()

    def _forward_packets(self, link: socket.socket) -> None:
        with suppress(BlockingIOError):
            for _ in range(_PACKETS_PER_BATCH):
                packet = parse_packet(link.recv(_MAX_PACKET_BYTES))
                if packet is not None:
                    with suppress(OSError):  # drop the packet if the server is unreachable or rejects it
                        self._get_or_create_flow(packet, link).send(packet.payload)

    def _get_or_create_flow(self, packet: Packet, link: socket.socket) -> _PacketFlow:
        """Returns the packet's flow, creating it if needed. Raises OSError."""
        key, loop = packet._replace(payload=b""), asyncio.get_running_loop()
        flow, now = self._flows.pop(key, None), loop.time()
        if flow is None:
            self._close_idle_flows(now)
            flow = _PacketFlow(key)
            loop.add_reader(flow.socket, self._forward_reply, flow, link)
        self._flows[key] = flow
        flow.used = now
        return flow

    def _forward_reply(self, flow: _PacketFlow, link: socket.socket) -> None:
        with suppress(OSError):
            payload = flow.receive()
            if payload is not None:
                self._count = (self._count + 1) & 0xFFFF
                family = IP_ETHER_TYPES[":" in flow.first.source.ip]
                to = _VETH_PEER_NAME, family, 0, 0, bytes.fromhex(_MAC_ADDRESS.replace(":", ""))
                link.sendto(build_reply_packet(flow.first, payload, self._count), to)

    def _close_idle_flows(self, now: float) -> None:
        while self._flows:
            flow = next(iter(self._flows.values()))
            if len(self._flows) < MAX_FLOWS and now - flow.used < IDLE_SECONDS:
                return
            self._close_flow(flow)

    def _close_flow(self, flow: _PacketFlow) -> None:
        del self._flows[flow.first]
        asyncio.get_running_loop().remove_reader(flow.socket)
        flow.socket.close()
