"""Asks Linux how much of a TCP connection's data its client has not read yet.

It uses sock_diag(7), which needs no privileges. The layouts are those of linux/inet_diag.h and linux/tcp.h.
"""

import socket
import struct
import sys
from collections.abc import Callable, Collection, Iterator
from contextlib import suppress
from typing import Final, NamedTuple

_NETLINK_SOCK_DIAG: Final = 4
_SOCK_DIAG_BY_FAMILY: Final = 20
_NLM_F_REQUEST: Final = 1
_NLM_F_DUMP: Final = 0x300
_INET_DIAG_INFO: Final = 2
_NO_COOKIE: Final = b"\xff" * 8
_TCP_ESTABLISHED: Final = 1
_MAX_DATAGRAM_BYTES: Final = 32 * 1024

_SOCKET_ID: Final = struct.Struct("!HH16s16s")
"""The ports and addresses in inet_diag_sockid, each with the socket's own first."""
_REQUEST: Final = struct.Struct("=IHH8x BBBxI36s4x8s")
"""nlmsghdr and inet_diag_req_v2."""
_RESPONSE: Final = struct.Struct("=IH10x xB2x36s16xI12x")
"""The length and type in nlmsghdr, and the state, ID and idiag_rqueue in inet_diag_msg."""
_ATTRIBUTE: Final = struct.Struct("=HH")
_TCP_INFO: Final = struct.Struct("=120xQQ8xI")
"""tcpi_bytes_acked, tcpi_bytes_received and tcpi_notsent_bytes."""


class _ByteCounts(NamedTuple):
    unread: int
    acknowledged: int
    received: int
    unsent: int


class SocketBacklog:
    """The bytes that wait for one client in this machine's kernel, or in the client's buffer for an HTTP/2 stream."""

    __slots__ = (
        "_end",
        "client_id",
        "family",
        "is_behind",
        "measure_stream",
        "server_id",
        "server_port",
        "unread",
    )

    def __init__(
        self,
        server: tuple[str, int],
        client: tuple[str, int],
        measure_stream: Callable[[], tuple[int, int]] | None = None,
    ) -> None:
        self.measure_stream = measure_stream
        hosts = [host.partition("%")[0].removeprefix("::ffff:") for host, _ in (server, client)]
        self.family = int(socket.AF_INET6 if ":" in hosts[0] else socket.AF_INET)
        server_host, client_host = (socket.inet_pton(self.family, host) for host in hosts)
        self.server_port = server[1]
        self.server_id = _SOCKET_ID.pack(server[1], client[1], server_host, client_host)
        self.client_id = _SOCKET_ID.pack(client[1], server[1], client_host, server_host)
        self._end = 0
        self.unread = 0
        self.is_behind = False
        """Whether some of the unread bytes were waiting at the previous sample too."""

    @property
    def position(self) -> int:
        """The position of the first unread byte in the stream, if there is one."""
        return self._end - self.unread

    def record_sample(self, start: int, size: int) -> None:
        """``start`` is the position of the first unread byte in the stream."""
        self.unread = size
        self.is_behind = size > 0 and start < self._end
        self._end = start + size


def sample_backlogs(backlogs: Collection[SocketBacklog]) -> None:
    sockets = []
    for backlog in backlogs:
        start, size = (0, 0) if backlog.measure_stream is None else backlog.measure_stream()
        if size:
            backlog.record_sample(start, size)
        else:
            backlog.unread, backlog.is_behind = 0, False
            sockets.append(backlog)
    _sample_sockets(sockets)


def _sample_sockets(backlogs: Collection[SocketBacklog]) -> None:
    """Does nothing on other systems, or in a sandbox that denies sock_diag."""
    if sys.platform == "linux" and backlogs:
        # The kernel responds within each call, so there is never a reason to wait.
        kind = socket.SOCK_RAW | socket.SOCK_NONBLOCK
        with suppress(OSError), socket.socket(socket.AF_NETLINK, kind, _NETLINK_SOCK_DIAG) as netlink:
            # Most clients keep up, and listing them takes a third of the time of looking each one up.
            caught_up: set[bytes] = set()
            for family, port in {(each.family, each.server_port) for each in backlogs}:
                caught_up.update(_list_caught_up_clients(netlink, family, port))
            for backlog in backlogs:
                if backlog.client_id in caught_up:
                    backlog.record_sample(0, 0)
                else:
                    backlog.record_sample(*_measure_backlog(netlink, backlog))


def _measure_backlog(netlink: socket.socket, backlog: SocketBacklog) -> tuple[int, int]:
    """Returns the position in the stream at which the backlog starts, and its size."""
    server = _look_up_socket(netlink, backlog.family, backlog.server_id)
    if server is None:
        return 0, 0
    client = _look_up_socket(netlink, backlog.family, backlog.client_id)
    if client is None:  # it is on another machine, or in another network namespace
        return server.acknowledged, server.unsent
    return client.received - client.unread, client.unread + server.unsent


def _encode_request(family: int, socket_id: bytes, *, flags: int = 0, extensions: int = 0) -> bytes:
    header = _REQUEST.size, _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST | flags
    states = 1 << _TCP_ESTABLISHED
    return _REQUEST.pack(*header, family, socket.IPPROTO_TCP, extensions, states, socket_id, _NO_COOKIE)


def _list_caught_up_clients(netlink: socket.socket, family: int, port: int) -> Iterator[bytes]:
    """Yields the IDs of the sockets that are connected to the port and have nothing to read."""
    netlink.send(_encode_request(family, _SOCKET_ID.pack(0, port, b"", b""), flags=_NLM_F_DUMP))
    while datagram := netlink.recv(_MAX_DATAGRAM_BYTES):
        padded = datagram + bytes(_RESPONSE.size)  # the message that ends the list is shorter than the others
        offset = 0
        while offset < len(datagram):
            length, kind, _, socket_id, unread = _RESPONSE.unpack_from(padded, offset)
            if kind != _SOCK_DIAG_BY_FAMILY:
                return
            if not unread:
                yield socket_id
            offset += length


def _look_up_socket(netlink: socket.socket, family: int, socket_id: bytes) -> _ByteCounts | None:
    netlink.send(_encode_request(family, socket_id, extensions=1 << (_INET_DIAG_INFO - 1)))
    response = netlink.recv(_MAX_DATAGRAM_BYTES).ljust(_RESPONSE.size)
    _, kind, state, _, unread = _RESPONSE.unpack_from(response)
    # If no connection matches, the kernel describes a listener on the same port instead.
    if kind != _SOCK_DIAG_BY_FAMILY or state != _TCP_ESTABLISHED:
        return None
    offset = _RESPONSE.size
    while offset < len(response):
        length, kind = _ATTRIBUTE.unpack_from(response, offset)
        if kind == _INET_DIAG_INFO and length >= _ATTRIBUTE.size + _TCP_INFO.size:
            return _ByteCounts(unread, *_TCP_INFO.unpack_from(response, offset + _ATTRIBUTE.size))
        offset += (length + 3) & ~3  # attributes are aligned to four bytes
    return None
