"""Notices the sockets that C code opens, which no patch can put on the in-memory network."""

import gc
import os
import socket
import sys
from collections.abc import Callable, Container
from contextlib import ExitStack, suppress
from pathlib import Path

from kube.simulation.network.findings import REAL_TIME_ADVICE, Findings


class NativeSockets:
    """The system always assigns the lowest free descriptor, so two cheap calls show whether anything was opened,
    and where. On Windows, sockets are no descriptors, and none is found.
    """

    def __init__(
        self, findings: Findings, list_relays: Callable[[], Container[int]], cleanup: ExitStack
    ) -> None:
        self.is_watching = sys.platform != "win32"
        """Is cleared by the first warning about C code, so that it is not reported twice."""
        self.tunnel_ports: set[int] = set()
        self._findings = findings
        self._list_relays = list_relays
        self._known_ports = {0} | {get_ports(int(each.name))[0] for each in Path("/dev/fd").glob("*")}
        self._probe = self._lowest_free = os.open(os.devnull, os.O_RDONLY)
        cleanup.callback(os.close, self._probe)

    def check(self) -> None:
        if not self.is_watching:
            return
        try:
            os.close(free := os.dup(self._probe))
        except OSError:
            return
        if free != self._lowest_free:
            low, high = sorted((free, self._lowest_free))
            self._lowest_free = free
            for descriptor in range(low, high + 1):
                if descriptor != free:
                    self._inspect(descriptor)

    def _inspect(self, descriptor: int) -> None:
        ports = local, remote = get_ports(descriptor)
        if local in self._known_ports or self.tunnel_ports.intersection(ports):
            return
        self._known_ports.add(local)
        # Searching Python's objects is slow, and another thread may close its socket meanwhile.
        if (
            not (descriptor in self._list_relays() or _has_python_object(descriptor))
            and get_ports(descriptor)[0] == local
        ):
            self.is_watching = False
            self._findings.warn(
                f"A library has opened a socket {'to' if remote else 'on'} port {remote or local} from C, so it uses "
                "the real network, without the cluster's names, virtual time or faults. Use a library that is built "
                f"on asyncio or on Python's sockets, or {REAL_TIME_ADVICE}."
            )


def get_ports(descriptor: int) -> tuple[int, int]:
    """Returns the local and the remote port. A missing port is 0."""
    local = remote = 0
    with suppress(OSError):
        # With a default timeout, Python makes each socket that it wraps non-blocking. Windows can't read the mode.
        must_restore = (
            os.name != "nt" and socket.getdefaulttimeout() is not None and os.get_blocking(descriptor)
        )
        sock = socket.SocketType(fileno=descriptor)
        try:
            if must_restore:
                sock.setblocking(True)
            if sock.family in (socket.AF_INET, socket.AF_INET6):
                local = sock.getsockname()[1]
                remote = sock.getpeername()[1]
        finally:
            sock.detach()
    return local, remote


def _has_python_object(descriptor: int) -> bool:
    sockets = (each for each in gc.get_objects() if issubclass(type(each), socket.socket))
    return descriptor in map(socket.SocketType.fileno, sockets)
