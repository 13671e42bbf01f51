"""Deletes the conntrack entries of UDP flows to removed endpoints.

The kernel sends every packet of a flow to the endpoint that it chose for the first packet. A UDP client that
reuses its port would keep sending to a removed endpoint, so the flow's conntrack entry must be deleted.

The protocol is ctnetlink (linux/netfilter/nfnetlink_conntrack.h). The kernel responds synchronously.
"""

import socket
import struct
from collections.abc import Collection, Iterator, Mapping
from ipaddress import ip_address
from typing import Final, NamedTuple

from kube.proxy.endpoints import Address

NETLINK_NETFILTER: Final = 12
_GET, _DELETE = 0x101, 0x102
_REQUEST, _ACK, _DUMP = 0x1, 0x4, 0x300
_ERROR, _DONE = 0x2, 0x3
_NLA_F_NESTED: Final = 0x8000

# Netlink attribute numbers for the fields of a conntrack entry. The address attributes are keyed by IP
# version.
_TUPLE_ORIG, _TUPLE_REPLY, _ID, _FILTER = 1, 2, 12, 25
_TUPLE_IP, _TUPLE_PROTO = 1, 2
_IP_SRC, _IP_DST = {4: 1, 6: 3}, {4: 2, 6: 4}
_PROTO_NUM, _PROTO_SRC_PORT, _PROTO_DST_PORT = 1, 2, 3
_MATCH_PROTO_NUM: Final = 1 << 3
_RECEIVE_BUFFER_BYTES: Final = 1 << 16


class ConntrackFlow(NamedTuple):
    original: bytes
    """The conntrack tuple (addresses and ports) of the client's packets. It identifies the flow."""
    number: bytes
    service: Address
    """The Service address that the client sends to."""
    endpoint: Address
    """The endpoint address that replies."""


def delete_stale_udp_flows(
    netlink: socket.socket, version: int, services: Mapping[Address, Collection[Address]]
) -> int:
    """Deletes the conntrack entries of UDP flows to removed endpoints, and returns how many it deleted.
    Raises OSError.

    ``services`` maps each Service address to its current endpoints. For a node port, the address has an empty
    IP. ``version`` is the IP version.
    """
    stale = []
    for flow in _list_udp_flows(netlink, version):
        endpoints = services.get(flow.service, services.get(("", flow.service[1])))
        if endpoints is not None and flow.endpoint not in endpoints:
            stale.append(flow)
    for flow in stale:
        body = _encode_attribute(_TUPLE_ORIG | _NLA_F_NESTED, flow.original) + _encode_attribute(
            _ID, flow.number
        )
        netlink.send(_encode_netlink_message(_DELETE, _REQUEST | _ACK, version, body))
        for _ in _read_netlink_responses(netlink):
            pass
    return len(stale)


def _list_udp_flows(netlink: socket.socket, version: int) -> Iterator[ConntrackFlow]:
    protocol = _encode_attribute(
        _TUPLE_PROTO | _NLA_F_NESTED, _encode_attribute(_PROTO_NUM, bytes([socket.IPPROTO_UDP]))
    )
    match = _encode_attribute(
        _FILTER | _NLA_F_NESTED, _encode_attribute(1, struct.pack("=I", _MATCH_PROTO_NUM))
    )
    body = _encode_attribute(_TUPLE_ORIG | _NLA_F_NESTED, protocol) + match
    netlink.send(_encode_netlink_message(_GET, _REQUEST | _DUMP, version, body))
    for entry in _read_netlink_responses(netlink):
        found = dict(_parse_attributes(entry[4:]))
        service = _parse_conntrack_tuple_address(found[_TUPLE_ORIG], _IP_DST[version], _PROTO_DST_PORT)
        endpoint = _parse_conntrack_tuple_address(found[_TUPLE_REPLY], _IP_SRC[version], _PROTO_SRC_PORT)
        yield ConntrackFlow(found[_TUPLE_ORIG], found[_ID], service, endpoint)


def _parse_conntrack_tuple_address(tuple_: bytes, ip: int, port: int) -> Address:
    parts = dict(_parse_attributes(tuple_))
    packed = dict(_parse_attributes(parts[_TUPLE_IP]))[ip]
    (number,) = struct.unpack("!H", dict(_parse_attributes(parts[_TUPLE_PROTO]))[port])
    return str(ip_address(packed)), number


def _encode_netlink_message(kind: int, flags: int, version: int, body: bytes) -> bytes:
    family = socket.AF_INET if version == 4 else socket.AF_INET6
    return struct.pack("=IHHII", 20 + len(body), kind, flags, 0, 0) + struct.pack("!BBH", family, 0, 0) + body


def _encode_attribute(kind: int, value: bytes) -> bytes:
    return struct.pack("=HH", 4 + len(value), kind) + value + bytes(-len(value) % 4)


def _parse_attributes(data: bytes) -> Iterator[tuple[int, bytes]]:
    while len(data) >= 4:
        length, kind = struct.unpack_from("=HH", data)
        yield kind & ~_NLA_F_NESTED, data[4:length]
        data = data[(length + 3) & ~3 :]


def _read_netlink_responses(netlink: socket.socket) -> Iterator[bytes]:
    """Yields the body of each response message. An entry that was already deleted is not an error."""
    while True:
        data = netlink.recv(_RECEIVE_BUFFER_BYTES)
        while data:
            length, kind = struct.unpack_from("=IH", data)
            body, data = data[16:length], data[(length + 3) & ~3 :]
            if kind == _DONE:
                return
            if kind == _ERROR:
                (number,) = struct.unpack_from("=i", body)
                if number not in (0, -2):
                    raise OSError(-number, "the kernel rejected a conntrack request")
                return
            yield body
