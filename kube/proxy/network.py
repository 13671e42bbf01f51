"""The network namespace in which a proxier works."""

import socket
from typing import Any, Protocol

from kube.base.process.child import Process, start_process
from kube.base.process.forks import close_in_forks


class SocketFactory(Protocol):
    async def open_socket(
        self, family: int = socket.AF_INET, kind: int = socket.SOCK_STREAM, protocol: int = 0
    ) -> socket.socket:
        """Returns a new non-blocking socket."""


class NodeNetworkNamespace(SocketFactory, Protocol):
    """A node's network namespace. ``kube.cri.machine.NodeLinuxNamespaces`` implements it for nodes that share
    a host.
    """

    async def spawn(self, *command: str, **options: Any) -> Process:
        """Starts a process in the network namespace. ``options`` are passed to ``subprocess.Popen``."""


class ProcessNetworkNamespace:
    """The network namespace of this process."""

    async def spawn(self, *command: str, **options: Any) -> Process:
        return await start_process(*command, **options)

    async def open_socket(
        self, family: int = socket.AF_INET, kind: int = socket.SOCK_STREAM, protocol: int = 0
    ) -> socket.socket:
        made = close_in_forks(socket.socket(family, kind, protocol))
        made.setblocking(False)
        return made
