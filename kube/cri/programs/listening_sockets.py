"""Finds out whether a server listens at a local address, without connecting to it.

Linux lists its sockets through sock_diag(7). Elsewhere, a bind is tried.
"""

import errno
import socket
import struct
import sys
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Final

from kube.cri.programs.ports import LOOPBACK, find_bind_error

_NETLINK_SOCK_DIAG: Final = 4
_SOCK_DIAG_BY_FAMILY: Final = 20
_DUMP_REQUEST: Final = 0x301
_TCP_LISTEN: Final = 10
_REQUEST: Final = struct.Struct("=IHH8x BB2xI48x")
"""nlmsghdr and inet_diag_req_v2."""
_HEADER: Final = struct.Struct("=IH10xi")
"""The length and type in nlmsghdr, and the error number of the message that ends a list."""
_LOCAL_ADDRESS: Final = struct.Struct("!20xH2x16s")


def select_listening(addresses: Iterable[tuple[str, int]]) -> list[tuple[str, int]]:
    """Returns the addresses at which a TCP server listens. 127.0.0.1 stands for ``localhost``, so it includes ::1."""
    wanted = list(addresses)
    if sys.platform == "linux" and wanted:
        # The kernel responds within each call, so there is never a reason to wait.
        kind = socket.SOCK_RAW | socket.SOCK_NONBLOCK
        with suppress(OSError), socket.socket(socket.AF_NETLINK, kind, _NETLINK_SOCK_DIAG) as netlink:
            found = {*_list_sockets(netlink, socket.AF_INET), *_list_sockets(netlink, socket.AF_INET6)}
            return [
                (ip, port) for ip, port in wanted if found & {(ip, port), ("0.0.0.0", port), ("::", port)}
            ]
    return [(ip, port) for ip, port in wanted if _is_bound(port)]


def _is_bound(port: int) -> bool:
    error = find_bind_error(port)
    return error is not None and (error.errno == errno.EADDRINUSE or sys.platform == "win32")


def _list_sockets(netlink: socket.socket, family: int) -> Iterator[tuple[str, int]]:
    header = _REQUEST.size, _SOCK_DIAG_BY_FAMILY, _DUMP_REQUEST
    netlink.send(_REQUEST.pack(*header, family, socket.IPPROTO_TCP, 1 << _TCP_LISTEN))
    while datagram := netlink.recv(1 << 15):
        offset = 0
        while offset < len(datagram):
            length, kind, error = _HEADER.unpack_from(datagram, offset)
            if kind != _SOCK_DIAG_BY_FAMILY:
                if error:
                    raise OSError(-error, "the kernel does not list its sockets")
                return
            port, packed = _LOCAL_ADDRESS.unpack_from(datagram, offset)
            ip = socket.inet_ntop(family, packed[:4] if family == socket.AF_INET else packed)
            yield LOOPBACK if ip == "::1" else ip.removeprefix("::ffff:"), port
            offset += length
