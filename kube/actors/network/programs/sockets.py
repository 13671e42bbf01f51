"""A listener's socket, which on Linux can hold back or refuse connections and still keep its address."""

import socket
import struct
from collections.abc import Callable, Coroutine
from contextlib import suppress
from enum import Enum, auto
from typing import Any, Final

from kube.base.concurrency.tasks import TaskOwner
from kube.base.process.descriptors import require_free_descriptor
from kube.base.reserve_guard import GuardedListener
from kube.cri.programs.network import Address
from kube.proxy.userspace.tcp import BACKLOG, ForwardedConnection, TcpAcceptor

_IP_MINTTL: Final = 21
"""Linux drops the packets whose time to live is below this option."""
_MAX_TTL: Final = 255
_SO_MEMINFO: Final = 55
_DROPS_IN_MEMINFO: Final = struct.Struct("32xI")


class Mode(Enum):
    ACCEPT = auto()
    HOLD = auto()
    """A ``connect`` gets no response, so the client's kernel tries again after a second."""
    REFUSE = auto()


class ListenerSocket:
    """It listens at once, so that no cancellation can leave it half open. Raises OSError."""

    def __init__(
        self,
        address: Address,
        forward: Callable[[ForwardedConnection], Coroutine[Any, Any, None]],
        tasks: TaskOwner,
    ) -> None:
        require_free_descriptor()
        self._socket = GuardedListener(socket.create_server(address, backlog=BACKLOG))
        self.address: Address = self._socket.getsockname()
        self._forward = forward
        self._tasks = tasks
        self._mode = Mode.ACCEPT
        self._start_accepting()

    def set_mode(self, mode: Mode) -> None:
        """Needs Linux. Raises OSError."""
        if mode is self._mode:
            return
        if mode is Mode.REFUSE:
            self._stop_listening()
        else:
            with suppress(OSError):  # a kernel that lacks the option accepts instead
                self._socket.setsockopt(socket.IPPROTO_IP, _IP_MINTTL, _MAX_TTL if mode is Mode.HOLD else 0)
            if self._mode is Mode.REFUSE:
                self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                self._socket.listen(BACKLOG)
                self._start_accepting()
        self._mode = mode

    def count_held_connections(self) -> int:
        """Counts the packets that the kernel has dropped, including retries. Needs Linux. Raises OSError."""
        info = self._socket.getsockopt(socket.SOL_SOCKET, _SO_MEMINFO, _DROPS_IN_MEMINFO.size)
        return int(_DROPS_IN_MEMINFO.unpack(info)[0])

    def _start_accepting(self) -> None:
        self._acceptor = TcpAcceptor(self._forward, self._tasks)
        self._starting = self._tasks.start(self._acceptor.start_accepting(self._socket), name="listen")

    def _stop_listening(self) -> None:
        # An event loop stops accepting only by closing its descriptor.
        kept = GuardedListener(socket.socket(fileno=socket.dup(self._socket.fileno())))
        self.close()
        self._socket = kept
        with suppress(OSError):
            kept.shutdown(socket.SHUT_RD)
            kept.bind(self.address)  # needed, and allowed, only if the kernel had chosen the port
        # Otherwise another server could take the port, and get the pod's connections.
        kept.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 0)

    def close(self) -> None:
        if self._mode is Mode.REFUSE:
            self._socket.close()
            return
        self._starting.cancel()
        self._acceptor.close()
        if not self._acceptor.owns_socket:
            self._socket.close()
