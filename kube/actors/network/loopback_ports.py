"""Forwards ports on the host's loopback interface to the real nodes of this process.

The nodes are in a separate network, so this process accepts each connection and proxies it to a node.
"""

import errno
import os
import re
import socket
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple

from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.process.forks import close_in_forks
from kube.base.reserve_guard import GuardedListener
from kube.base.unpatched import asyncio
from kube.cri.interface import RuntimeServiceError
from kube.proxy.endpoints import Address
from kube.proxy.userspace.balancer import Frontend
from kube.proxy.userspace.tcp import TcpListener
from kube.proxy.userspace.udp import UdpListener
lazy from kube.cri.node_runtime import NodeRuntime

_PORT_MAPPING_PATTERN: Final = re.compile(r"([0-9]{1,5}):(?:([a-z0-9.-]+):)?([0-9]{1,5})(?:/(tcp|udp))?")
_MAX_PORT: Final = 65535
_ERRNO_MESSAGES: Final = frozendict(
    {
        errno.EADDRINUSE: "the port is in use",
        errno.EACCES: "only root may open this port, unless the sysctl net.ipv4.ip_unprivileged_port_start is lowered",
    }
)


class ProtocolPort(NamedTuple):
    protocol: str
    """TCP or UDP."""
    number: int


class NodePort(NamedTuple):
    protocol: str
    number: int
    node: str
    """The name of a node, or "" for all nodes."""


class ForwardingTarget(NamedTuple):
    port: int
    ip: str = ""
    """The destination IP. If empty, the nodes' addresses are tried in order."""
    source_ranges: tuple[str, ...] = ()
    """The CIDRs of the allowed clients. If empty, all clients are allowed."""


class PortError(OSError):
    """A port can't be opened. ``strerror`` says why."""

    def __init__(self, port: ProtocolPort, cause: OSError) -> None:
        number = cause.errno or 0
        super().__init__(number, _ERRNO_MESSAGES.get(number) or os.strerror(number))
        self.port = port


def parse_published_node_ports(texts: Iterable[str]) -> dict[NodePort, int]:
    """Parses ``--publish`` values into a mapping from node port to host port. Raises ValueError."""
    found: dict[NodePort, int] = {}
    for text in texts:
        match = _PORT_MAPPING_PATTERN.fullmatch(text.lower())
        if match is None or int(match[1]) > _MAX_PORT or not 0 < int(match[3]) <= _MAX_PORT:
            raise ValueError(
                f"cannot publish {text!r}: give a port of 127.0.0.1 and a port of the nodes, "
                "as in 8080:30080 or 5353:30053/udp"
            )
        port = NodePort((match[4] or "tcp").upper(), int(match[3]), match[2] or "")
        if port in found:
            raise ValueError(f"the nodes' port {port.number} is published twice: leave out {text}")
        found[port] = int(match[1])
    return found


class RealNodeNetworkAccess:
    """Opens sockets inside the network of the real (not simulated) nodes."""

    def __init__(self, running: Callable[[], Sequence[NodeRuntime]]) -> None:
        self._running = running
        """Returns the running nodes."""

    def running_node_ips(self) -> list[str]:
        return [node.node_ip for node in self._running()]

    async def open_socket(
        self, family: int = socket.AF_INET, kind: int = socket.SOCK_STREAM, protocol: int = 0
    ) -> socket.socket:
        """Opens a socket in the network of a running node. Raises OSError."""
        nodes = self._running()
        if not nodes:
            raise ConnectionRefusedError("no real node is running")
        try:
            return await nodes[0].machine.open_socket(family, kind, protocol)
        except RuntimeServiceError as error:  # the node has just stopped
            raise ConnectionRefusedError(str(error)) from error


class LoopbackPorts:
    """The listening ports on one address in 127.0.0.0/8. On Linux, every address in that range is usable
    without setup.
    """

    def __init__(self, address: str, nodes: RealNodeNetworkAccess, clock: Clock) -> None:
        self.address = address
        self._nodes = nodes
        self._clock = clock
        self._tasks = TaskOwner(f"ports of {address}")
        self._listeners: dict[ProtocolPort, TcpListener | UdpListener] = {}
        self._targets: dict[ProtocolPort, ForwardingTarget] = {}

    async def open_listener(self, port: ProtocolPort, target: ForwardingTarget) -> int:
        """Starts listening and returns the port number; port 0 picks a free port. Raises PortError."""
        is_tcp = port.protocol == "TCP"
        listening = socket.socket(socket.AF_INET, socket.SOCK_STREAM if is_tcp else socket.SOCK_DGRAM)
        close_in_forks(listening)
        opened = port

        def choose_endpoints(client: str) -> Sequence[Address]:
            return self._get_endpoints_for_client(self._targets.get(opened), client)

        make = TcpListener if is_tcp else partial(UdpListener, clock=self._clock)
        listener = make(self._nodes, choose_endpoints, self._tasks)
        listening = GuardedListener(listening)
        try:
            await listener.listen(listening, (self.address, port.number))
        except BaseException as error:
            listening.close()
            if isinstance(error, OSError):
                raise PortError(port, error) from None
            raise
        opened = ProtocolPort(port.protocol, listening.getsockname()[1])
        self._listeners[opened], self._targets[opened] = listener, target
        return opened.number

    async def update(self, wanted: Mapping[ProtocolPort, ForwardingTarget]) -> None:
        """Opens and closes listeners to match ``wanted``. Established connections stay open. Raises PortError."""
        for port in self._listeners.keys() - wanted.keys():
            self._listeners.pop(port).close()
        self._targets = dict(wanted)
        for port, target in wanted.items():
            if port not in self._listeners:
                await self.open_listener(port, target)

    async def aclose(self) -> None:
        await self.update({})
        await self._tasks.aclose()
        await asyncio.sleep(0)  # transports close their sockets in the next loop iteration

    def _get_endpoints_for_client(self, target: ForwardingTarget | None, client: str) -> Sequence[Address]:
        if target is None or not Frontend((), target.source_ranges).accepts(client):
            return ()
        if target.ip:
            return [(target.ip, target.port)]
        return [(ip, target.port) for ip in self._nodes.running_node_ips()]
