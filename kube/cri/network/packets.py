"""Parses and builds IP packets that carry UDP datagrams or ICMP echo messages. Does no I/O."""

import struct
from collections.abc import Sequence
from ipaddress import ip_address
from typing import Final, NamedTuple

UDP: Final = 17
ICMP: Final = 1
ICMP6: Final = 58
ECHO_REQUEST_TYPES: Final = frozendict({ICMP: 8, ICMP6: 128})
ECHO_REPLY_TYPES: Final = frozendict({ICMP: 0, ICMP6: 129})
"""The ICMP type of an echo reply, for each protocol."""
_IPV4_FRAGMENT_MASK: Final = 0x3FFF
_HOP_LIMIT: Final = 64


class PacketAddress(NamedTuple):
    """An IP and a port."""

    ip: str
    port: int
    """ICMP has no ports. There, the sender uses the echo identifier, and the receiver uses 0."""


class Packet(NamedTuple):
    protocol: int
    source: PacketAddress
    destination: PacketAddress
    payload: bytes
    """The UDP payload, or the sequence number and data of an ICMP echo message."""


def parse_packet(data: bytes) -> Packet | None:
    """Parses a UDP datagram or an ICMP echo request. Returns None for fragments and all other packets."""
    if data[0] >> 4 == 4:
        start, end, protocol, addresses = (data[0] & 15) * 4, _read_uint(data[2:4]), data[9], data[12:20]
        if _read_uint(data[6:8]) & _IPV4_FRAGMENT_MASK:
            return None
    else:
        start, end, protocol, addresses = 40, 40 + _read_uint(data[4:6]), data[6], data[8:40]
    half, body = len(addresses) // 2, data[start:end]
    if len(body) < 8:
        return None
    source, destination = str(ip_address(addresses[:half])), str(ip_address(addresses[half:]))
    if protocol == UDP:
        ports = _read_uint(body[:2]), _read_uint(body[2:4])
        return Packet(
            protocol, PacketAddress(source, ports[0]), PacketAddress(destination, ports[1]), body[8:]
        )
    if body[0] == ECHO_REQUEST_TYPES.get(protocol):
        return Packet(
            protocol, PacketAddress(source, _read_uint(body[4:6])), PacketAddress(destination, 0), body[6:]
        )
    return None


def build_reply_packet(to: Packet, payload: bytes, number: int) -> bytes:
    """Builds a reply to the packet ``to``. ``number`` becomes the IPv4 identification field, which the
    receiver uses to reassemble fragments.
    """
    source, destination = (ip_address(each.ip).packed for each in (to.destination, to.source))
    if to.protocol == UDP:
        size = 8 + len(payload)
        body = struct.pack("!4H", to.destination.port, to.source.port, size, 0) + payload
        at = 6
    else:
        body, at = build_echo_message(ECHO_REPLY_TYPES[to.protocol], to.source.port, payload), 2
    if len(source) == 16 or to.protocol == UDP:
        covered = source, destination, struct.pack("!2I", len(body), to.protocol), body
        body = body[:at] + struct.pack("!H", _checksum(covered) or 0xFFFF) + body[at + 2 :]
    if len(source) == 16:
        return struct.pack("!IHBB", 6 << 28, len(body), to.protocol, _HOP_LIMIT) + source + destination + body
    head = struct.pack("!BBHHHBBH", 0x45, 0, 20 + len(body), number, 0, _HOP_LIMIT, to.protocol, 0)
    checksum = struct.pack("!H", _checksum((head, source, destination)))
    return head[:10] + checksum + source + destination + body


def build_echo_message(kind: int, identifier: int, payload: bytes) -> bytes:
    """Builds an ICMP echo message. For ICMPv6, the checksum is left as zero, because computing it requires
    the IP addresses.
    """
    message = struct.pack("!BBHH", kind, 0, 0, identifier) + payload
    if kind in {ECHO_REQUEST_TYPES[ICMP6], ECHO_REPLY_TYPES[ICMP6]}:
        return message
    return message[:2] + struct.pack("!H", _checksum((message,))) + message[4:]


def _read_uint(data: bytes) -> int:
    return int.from_bytes(data, "big")


def _checksum(parts: Sequence[bytes]) -> int:
    """Computes the Internet checksum (RFC 1071). Instead of summing 16-bit words, this reads the data as one
    big integer modulo 0xFFFF. The result is the same, because 2**16 % 0xFFFF is 1.
    """
    data = b"".join(parts)
    return -_read_uint(data + bytes(len(data) % 2)) % 0xFFFF
