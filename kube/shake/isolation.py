"""Gives a worker process its own network namespace, and detects what its programs try to reach outside of it.

Inside the namespace every address is local, so a connection to the outside is refused immediately. The refusal
shows the address. The runner then checks whether the host could have reached that address.
"""

import asyncio
import ctypes
import errno
import fcntl
import os
import socket
import struct
import sys
from collections.abc import Iterable
from contextlib import suppress
from ipaddress import ip_address, ip_network
from pathlib import Path
from typing import Final, NamedTuple

import dns.exception
import dns.message
import dns.rcode

from kube.actors.network.dns import parse_upstream_dns_servers

assert sys.platform == "linux", "only Linux has namespaces"

_CLONE_NEWNET, _CLONE_NEWUSER = 0x4000_0000, 0x1000_0000
_SIOCSIFFLAGS, _IFF_UP, _LOOPBACK_INDEX = 0x8914, 1, 1
_RTM_NEWROUTE, _NLM_F_REQUEST_ACK_CREATE, _RT_TABLE_MAIN, _RTPROT_BOOT, _RT_SCOPE_HOST = (
    24,
    0x405,
    254,
    3,
    254,
)
_RTN_LOCAL, _RTN_THROW, _RTA_DST, _RTA_OIF = 2, 9, 1, 4
_SO_ATTACH_FILTER: Final = 26
_TCP_HEADER_OFFSETS: Final = frozendict({socket.AF_INET: 20, socket.AF_INET6: 0})
"""A raw socket delivers the IP header only for IPv4."""


class Destination(NamedTuple):
    """An IP address and a TCP port, or a DNS name and the port 0."""

    host: str
    port: int = 0

    @property
    def is_loopback(self) -> bool:
        return bool(self.port) and ip_address(self.host).is_loopback

    def __str__(self) -> str:
        return f"{self.host} port {self.port}" if self.port else self.host


class IsolatedNetwork:
    """Moves this process into a new network namespace. The process must have only one thread. Raises OSError.

    ``cluster_ranges`` are the addresses of simulated pods and Services, which never count as outside.
    """

    def __init__(self, cluster_ranges: Iterable[str]) -> None:
        _enter_new_namespace()
        with socket.socket() as control:
            fcntl.ioctl(control, _SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", _IFF_UP))
        _add_route("0.0.0.0/0", _RTN_LOCAL)
        self._sniffers = [_open_refusal_sniffer(socket.AF_INET)]
        with suppress(OSError):  # the host has no IPv6
            _add_route("::/0", _RTN_LOCAL)
            self._sniffers.append(_open_refusal_sniffer(socket.AF_INET6))
        # Otherwise a connection to a pod would reach the operator's own port with the same number. The
        # kernel counts the connections that fail on a throw route, but not those on an unreachable route.
        for cidr in cluster_ranges:
            with suppress(OSError):  # a repeated range
                _add_route(cidr, _RTN_THROW)
        self._name_servers = []
        for host, port in parse_upstream_dns_servers(None) or [("127.0.0.1", 53)]:
            with suppress(OSError, ValueError):  # a repeated or link-local address
                _add_route(host, _RTN_LOCAL)
                self._name_servers.append(server := socket.socket(_get_family(host), socket.SOCK_DGRAM))
                server.bind((host, port))
        self._attempts: set[Destination] = set()

    def start_recording(self) -> None:
        loop = asyncio.get_running_loop()
        for sniffer in self._sniffers:
            loop.add_reader(sniffer, self._record_refusal, sniffer)
        for server in self._name_servers:
            loop.add_reader(server, self._answer_query, server)

    def list_unreached(self) -> set[Destination]:
        """Returns the failed destinations, except for those at which a program has begun to listen since."""
        self._attempts -= {
            each for each in self._attempts if each.is_loopback and _try_bind(each) == errno.EADDRINUSE
        }
        return self._attempts

    @staticmethod
    def has_unroutable_connections() -> bool:
        """Returns whether a program has tried to connect to an IPv4 address in the cluster's ranges."""
        names, values, *_ = map(str.split, Path("/proc/net/snmp").read_text().splitlines())
        return values[names.index("OutNoRoutes")] != "0"

    def _record_refusal(self, sniffer: socket.socket) -> None:
        packet, (host, *_) = sniffer.recvfrom(64)
        (port,) = struct.unpack_from("!H", packet, _TCP_HEADER_OFFSETS[sniffer.family])
        self._attempts.add(Destination(host, port))

    def _answer_query(self, server: socket.socket) -> None:
        with suppress(OSError, dns.exception.DNSException):
            wire, client = server.recvfrom(4096)
            response = dns.message.make_response(dns.message.from_wire(wire), recursion_available=True)
            response.set_rcode(dns.rcode.NXDOMAIN)
            self._attempts.update(Destination(str(each.name)) for each in response.question)
            server.sendto(response.to_wire(), client)


def _enter_new_namespace() -> None:
    unshare, user, group = ctypes.CDLL(None, use_errno=True).unshare, os.geteuid(), os.getegid()
    if unshare(_CLONE_NEWNET) == 0:
        return
    if unshare(_CLONE_NEWUSER | _CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    for name, text in (
        ("setgroups", "deny"),
        ("uid_map", f"{user} {user} 1"),
        ("gid_map", f"{group} {group} 1"),
    ):
        Path("/proc/self", name).write_text(text)


def _get_family(host: str) -> socket.AddressFamily:
    return socket.AF_INET6 if ":" in host else socket.AF_INET


def _add_route(cidr: str, route_type: int) -> None:
    """Does what ``ip route add`` does, which may not be installed. See rtnetlink(7)."""
    network, is_local = ip_network(cidr, strict=False), route_type == _RTN_LOCAL
    address = network.network_address.packed
    header = (_get_family(cidr), network.prefixlen, _RT_TABLE_MAIN, _RTPROT_BOOT, _RT_SCOPE_HOST * is_local)
    body = struct.pack("BB2xBBBB4xHH", *header, route_type, 4 + len(address), _RTA_DST) + address
    body += struct.pack("HHI", 8, _RTA_OIF, _LOOPBACK_INDEX) * is_local
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as netlink:
        netlink.send(struct.pack("IHH8x", 16 + len(body), _RTM_NEWROUTE, _NLM_F_REQUEST_ACK_CREATE) + body)
        if code := -struct.unpack_from("i", netlink.recv(1024), 16)[0]:
            raise OSError(code, os.strerror(code))


def _open_refusal_sniffer(family: socket.AddressFamily) -> socket.socket:
    """Returns a socket that receives the TCP segments with the sequence number 0, which refuse a connection."""
    instructions = (
        (0x20, 0, 0, _TCP_HEADER_OFFSETS[family] + 4),  # load the sequence number
        (0x15, 0, 1, 0),  # skip the next instruction unless it is 0
        (0x06, 0, 0, 64),  # accept 64 bytes
        (0x06, 0, 0, 0),  # drop the packet
    )
    program = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *each) for each in instructions))
    sniffer = socket.socket(family, socket.SOCK_RAW, socket.IPPROTO_TCP)
    sniffer.setsockopt(
        socket.SOL_SOCKET, _SO_ATTACH_FILTER, struct.pack("HP", len(instructions), ctypes.addressof(program))
    )
    return sniffer


def _try_bind(destination: Destination) -> int | None:
    """Returns the error number, or None. This shows a server without connecting to it."""
    with socket.socket(_get_family(destination.host)) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(destination)
        except OSError as error:
            return error.errno
    return None


def is_reachable_from_host(destination: Destination) -> bool:
    """Returns whether an attempt could have succeeded in the caller's network. A DNS query may block."""
    try:
        if not destination.port:
            return bool(socket.getaddrinfo(destination.host, None))
        if destination.is_loopback:  # an ordinary user can't test a privileged port
            return _try_bind(destination) in (errno.EADDRINUSE, errno.EACCES)
        with socket.socket(_get_family(destination.host), socket.SOCK_DGRAM) as probe:
            probe.connect(destination)  # looks up the route, and sends nothing
    except OSError, UnicodeError:
        return False
    return True
