"""Asks Linux how much of a TCP connection's data its client has not read yet.

It uses sock_diag(7), which needs no privileges. The layouts are those of linux/inet_diag.h and linux/tcp.h.
"""

import socket
import struct
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import Final

_NETLINK_SOCK_DIAG: Final = 4
_SOCK_DIAG_BY_FAMILY: Final = 20
_NLM_F_REQUEST: Final = 1
_INET_DIAG_INFO: Final = 2
_ALL_STATES: Final = 0xFFFFFFFF
_NO_COOKIE: Final = b"\xff" * 8
_TCP_ESTABLISHED: Final = 1
_MAX_RESPONSE_BYTES: Final = 2048

_REQUEST: Final = struct.Struct("=IHH8x BBBxI 48s")
"""nlmsghdr and inet_diag_req_v2."""
_SOCKET_ID: Final = struct.Struct("!HH16s16s4x8s")
_RESPONSE: Final = struct.Struct("=4xH10x xB54xI12x")
"""The type in nlmsghdr, and idiag_state and idiag_rqueue in inet_diag_msg."""
_ATTRIBUTE: Final = struct.Struct("=HH")
_TCP_INFO: Final = struct.Struct("=120xQQ8xI")
"""tcpi_bytes_acked, tcpi_bytes_received and tcpi_notsent_bytes."""


@contextmanager
def open_sock_diag() -> Iterator[socket.socket | None]:
    """Yields None on other systems, and in a sandbox that denies such sockets."""
    with ExitStack() as stack:
        netlink = None
        if sys.platform == "linux":
            with suppress(OSError):
                kind = socket.SOCK_RAW | socket.SOCK_NONBLOCK
                netlink = stack.enter_context(socket.socket(socket.AF_NETLINK, kind, _NETLINK_SOCK_DIAG))
        yield netlink


class SocketBacklog:
    """The bytes that wait for one client in this machine's kernel."""

    __slots__ = ("_client_request", "_server_request", "_written", "is_behind", "unread")

    def __init__(self, server: tuple[str, int], client: tuple[str, int]) -> None:
        self._server_request = _encode_request(server, client)
        self._client_request = _encode_request(client, server)
        self._written = 0
        """The position in the stream at which the last sample's backlog ended."""
        self.unread = 0
        self.is_behind = False
        """Whether some of the unread bytes were waiting at the previous sample too."""

    def sample(self, netlink: socket.socket) -> None:
        read, self.unread = self._measure_backlog(netlink)
        self.is_behind = self.unread > 0 and read < self._written
        self._written = read + self.unread

    def _measure_backlog(self, netlink: socket.socket) -> tuple[int, int]:
        """Returns the position in the stream at which the backlog starts, and its size."""
        client, unread = _look_up_socket(netlink, self._client_request)
        if client and not unread:
            return 0, 0
        server, _ = _look_up_socket(netlink, self._server_request)
        acknowledged, _, unsent = _decode_tcp_info(server)
        if not client:  # it is on another machine, or in another network namespace
            return acknowledged, unsent
        _, received, _ = _decode_tcp_info(client)
        return max(0, received - unread), unread + unsent


def _encode_request(own: tuple[str, int], peer: tuple[str, int]) -> bytes:
    family = socket.AF_INET6 if ":" in own[0] else socket.AF_INET
    hosts = [socket.inet_pton(family, address[0].partition("%")[0]) for address in (own, peer)]
    header = _REQUEST.size, _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST
    extensions = 1 << (_INET_DIAG_INFO - 1)
    socket_id = _SOCKET_ID.pack(own[1], peer[1], *hosts, _NO_COOKIE)
    return _REQUEST.pack(*header, family, socket.IPPROTO_TCP, extensions, _ALL_STATES, socket_id)


def _look_up_socket(netlink: socket.socket, request: bytes) -> tuple[bytes, int]:
    """Returns the kernel's response and the socket's unread bytes. The response is empty if the socket is unknown."""
    try:
        netlink.send(request)  # the kernel queues its response before this call returns
        response = netlink.recv(_MAX_RESPONSE_BYTES)
        kind, state, unread = _RESPONSE.unpack_from(response)
    except (OSError, struct.error):
        return b"", 0
    # If no connection matches, the kernel describes a listener on the same port instead.
    if kind != _SOCK_DIAG_BY_FAMILY or state != _TCP_ESTABLISHED:
        return b"", 0
    return response, unread


def _decode_tcp_info(response: bytes) -> tuple[int, ...]:
    offset = _RESPONSE.size
    while offset < len(response):
        length, kind = _ATTRIBUTE.unpack_from(response, offset)
        if kind == _INET_DIAG_INFO and length >= _ATTRIBUTE.size + _TCP_INFO.size:
            return _TCP_INFO.unpack_from(response, offset + _ATTRIBUTE.size)
        offset += (length + 3) & ~3
    return 0, 0, 0
