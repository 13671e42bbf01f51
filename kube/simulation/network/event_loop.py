"""Runs asyncio's own transports, servers and TLS on in-memory sockets, so that they behave as on a real network."""

import asyncio
import itertools
import socket
import weakref
from asyncio import constants, selector_events, sslproto, trsock
from collections.abc import Callable, Coroutine, Sequence
from contextlib import ExitStack, suppress
from contextvars import Context, copy_context
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

from kube.simulation.network.findings import REAL_TIME_ADVICE, Findings
from kube.simulation.network.options import read_options
lazy from kube.simulation.network import pods, stack
lazy from kube.simulation.network.hosts import SimulatedProcess
lazy from kube.simulation.network.tcp import ConnectedSocket

if TYPE_CHECKING:
    _SocketTransport = Any
else:
    _SocketTransport = selector_events._SelectorSocketTransport  # noqa: SLF001  # an event loop creates transports


class _Transport(_SocketTransport):  # type: ignore[misc]  # the base class has no complete stub
    _sendfile_compatible = constants._SendfileMode.FALLBACK  # noqa: SLF001  # the system call needs a real socket

    def __repr__(self) -> str:
        return f"<in-memory transport {self._extra['sockname']} to {self._extra['peername']}>"

    def is_closing(self) -> bool:
        """Keeps a StreamWriter from giving a ResourceWarning after the run."""
        return bool(self._closing or self._loop.is_closed())

    def __del__(self) -> None:
        """Gives no ResourceWarning: nothing leaks, and a killed container can't close its transports."""


class _PollableSocket(trsock.TransportSocket):
    """The socket that a transport shows. httpx polls its descriptor to find out whether an idle connection was
    closed, and treats -1 as readable.
    """

    __slots__ = ("_loop",)
    _sock: ConnectedSocket

    def __init__(self, sock: Any, loop: InMemoryNetworkLoop) -> None:
        super().__init__(sock)
        self._loop = loop

    def fileno(self) -> int:
        return -1 if self._sock.is_closed or self._sock.is_readable() else self._loop.idle_socket.fileno()


def _hash_by_first_use(future: Any) -> int:
    """Replaces the default hash, which is a memory address. asyncio, aiohttp and anyio wake and cancel sets of
    futures and tasks, and the order would differ between runs.
    """
    number: int = future.number or next(future.get_loop().future_numbers)
    future.number = number
    return number


class _Future(asyncio.Future[Any]):
    number = 0
    __hash__ = _hash_by_first_use


class _Task(asyncio.Task[Any]):
    number = 0
    __hash__ = _hash_by_first_use

    def cancel(self, msg: Any = None) -> bool:
        """Asyncio's method would hide the exception of a task that has failed already."""
        return not self.done() and super().cancel(msg)


def _create_task(loop: asyncio.AbstractEventLoop, coro: Coroutine[Any, Any, Any], **options: Any) -> _Task:
    return _Task(coro, loop=loop, **options)


class InMemoryNetworkLoop(selector_events.BaseSelectorEventLoop):
    """The network methods of the virtual-time loop."""

    def __init__(self) -> None:
        asyncio.BaseEventLoop.__init__(self)  # the direct base class would open a selector and a socket pair
        self.future_numbers = itertools.count(1)
        self._has_network = False
        self._ended_processes: list[SimulatedProcess] = []
        self._transports: weakref.WeakValueDictionary[int, _Transport] = weakref.WeakValueDictionary()
        self.findings = Findings()
        self.stand_ins: weakref.WeakKeyDictionary[socket.socket, Any] = weakref.WeakKeyDictionary()
        """The in-memory socket for each real one that the code under test has connected or bound."""
        self._real_sockets = ExitStack()

    @cached_property
    def network(self) -> stack.NetworkStack:
        """The network is created at its first use, so that other runs don't pay for it."""
        self._has_network = True
        if self.get_task_factory() is None:
            self.set_task_factory(_create_task)
        network = stack.NetworkStack(self, self._ended_processes, self.findings)
        self._real_sockets.callback(network.real_servers.close)
        return network

    @cached_property
    def idle_socket(self) -> socket.socket:
        """A real socket that never becomes readable, because it has no address."""
        return self._real_sockets.enter_context(socket.socket(type=socket.SOCK_DGRAM))

    def create_pod_network(self, *arguments: Any) -> pods.VirtualPodNetwork:
        """Called by a ``Cluster`` with programs, which is in a lower layer and can't import this package."""
        return pods.VirtualPodNetwork(self.network, *arguments)

    def isolate_modules(self, argv: Sequence[str], directory: Path) -> None:  # noqa: ARG002  # for subclasses
        """From now on, the current container imports the modules of the application ``argv[0]`` for itself."""
        raise self.findings.refuse(f"importing {argv[0]} for each container", "pass patch=True")

    def create_future(self) -> asyncio.Future[Any]:
        return _Future(loop=self) if self._has_network else asyncio.Future(loop=self)

    def close(self) -> None:
        asyncio.BaseEventLoop.close(self)
        self._real_sockets.close()
        for sock in list(self.stand_ins):
            sock.close()

    async def getaddrinfo(
        self,
        host: Any,
        port: Any,
        *,
        family: int = 0,
        type: int = 0,  # noqa: A002  # asyncio's signature
        proto: int = 0,
        flags: int = 0,
    ) -> Any:
        if family not in (socket.AF_UNSPEC, socket.AF_INET):
            raise socket.gaierror(socket.EAI_FAMILY, "the network of virtual time has only IPv4")
        if host is None:
            host = stack.ANY_ADDRESS if flags & socket.AI_PASSIVE else stack.LOOPBACK
        kind = socket.SocketKind(type or socket.SOCK_STREAM)
        proto = proto or (socket.IPPROTO_UDP if kind == socket.SOCK_DGRAM else socket.IPPROTO_TCP)
        ips = await self.network.resolve(_decode(host))
        return [(socket.AF_INET, kind, proto, "", (ip, _parse_port(port))) for ip in ips]

    async def getnameinfo(self, sockaddr: Any, flags: int = 0) -> tuple[str, str]:
        ip, port = sockaddr[:2]
        name = ip if flags & socket.NI_NUMERICHOST else self.network.find_name(ip)
        if name == ip and flags & socket.NI_NAMEREQD:
            raise socket.gaierror(socket.EAI_NONAME, f"{ip} has no name in the cluster")
        return name, str(port)

    async def create_server(
        self, protocol_factory: Any, host: Any = None, port: Any = None, *, sock: Any = None, **options: Any
    ) -> asyncio.Server:
        if (sock is None) == (host is None and port is None):
            raise ValueError("give either host and port, or sock")
        cleanup = ExitStack()
        if sock is not None:
            self.require_tcp(sock)
            host, port = sock.getsockname()[:2]
            if bound := self.stand_ins.get(sock):
                bound.close()
            cleanup.enter_context(self._real_sockets.enter_context(sock))
        names = [host or ""] if isinstance(host, str | None) else host
        ips = [ip for name in names for ip in await self.network.resolve(name)]
        listener: Any = self.network.bind(ips, _parse_port(port), cleanup)
        if sock is not None:
            listener.set_options(read_options(sock))
        elif options.get("keep_alive"):
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        try:
            return await super().create_server(protocol_factory, sock=listener, **options)
        except BaseException:
            listener.close()
            raise

    async def create_connection(
        self, protocol_factory: Any, host: Any = None, port: Any = None, *, sock: Any = None, **options: Any
    ) -> Any:
        if (sock is None) == (host is None and port is None):
            raise ValueError("give either host and port, or sock")
        if sock is None:
            sock = await self._connect(host, port)
            if options.get("ssl") and options.get("server_hostname") is None:
                options["server_hostname"] = host
        elif isinstance(sock, socket.socket):
            if sock not in self.stand_ins:
                raise self.findings.refuse("a real connection", "pass a host and a port to create_connection")
            with sock as real:
                sock = self.stand_ins.pop(real)
        try:
            return await super().create_connection(protocol_factory, sock=sock, **options)
        except BaseException:
            sock.close()
            raise

    async def sock_connect(self, sock: socket.socket, address: Any) -> None:
        """Connects in memory. The real socket stays unconnected."""
        self.require_tcp(sock)
        options = read_options(sock)
        connection = await self._connect(*address[:2])
        connection.set_options(options)
        if bound := self.stand_ins.get(sock):
            bound.close()
        self.stand_ins[sock] = connection

    def require_tcp(self, sock: socket.socket) -> None:
        if not is_tcp(sock):
            raise self.findings.refuse("a UDP or Unix socket", f"use TCP, or {REAL_TIME_ADVICE}")

    async def _connect(self, host: str | bytes | None, port: int | str | None) -> ConnectedSocket:
        number = _parse_port(port)
        *others, last = await self.network.resolve(_decode(host or stack.LOOPBACK))
        for ip in others:
            with suppress(OSError):
                return await self.network.connect((ip, number))
        return await self.network.connect((last, number))

    # asyncio's transports and servers call the following methods.

    def _make_socket_transport(
        self, sock: Any, protocol: Any, waiter: Any = None, **options: Any
    ) -> _Transport:
        transport = _Transport(self, sock, protocol, waiter, **options)
        transport._extra["socket"] = _PollableSocket(sock, self)  # noqa: SLF001  # an event loop creates transports
        return transport

    def _make_ssl_transport(
        self, sock: Any, protocol: Any, sslcontext: Any, waiter: Any = None, **options: Any
    ) -> Any:
        for_socket = {name: options.pop(name) for name in ("extra", "server", "context") if name in options}
        tls = sslproto.SSLProtocol(self, protocol, sslcontext, waiter, **options)
        self._make_socket_transport(sock, tls, **for_socket)
        return tls._app_transport  # noqa: SLF001  # an event loop creates transports

    def _add_reader(
        self, fd: int, callback: Callable[..., object], *args: Any, context: Context | None = None
    ) -> None:
        if sock := self.network.sockets.get(fd):
            sock.reader.callback = context or copy_context(), callback, args
            sock.reader.schedule()

    def _add_writer(
        self, fd: int, callback: Callable[..., object], *args: Any, context: Context | None = None
    ) -> None:
        if sock := self.network.sockets.get(fd):
            sock.writer.callback = context or copy_context(), callback, args
            sock.writer.schedule()

    def _remove_reader(self, fd: int) -> None:
        if sock := self.network.sockets.get(fd):
            sock.reader.callback = None

    def _remove_writer(self, fd: int) -> None:
        if sock := self.network.sockets.get(fd):
            sock.writer.callback = None


def is_tcp(sock: socket.socket) -> bool:
    return sock.type == socket.SOCK_STREAM and sock.family in (socket.AF_INET, socket.AF_INET6)


def _decode(text: str | bytes) -> str:
    return text.decode() if isinstance(text, bytes) else text


def _parse_port(port: int | str | bytes | None) -> int:
    if isinstance(port, str | bytes) and port and not port.isdigit():
        return socket.getservbyname(_decode(port))
    number = int(port or 0)
    if not 0 <= number <= 65535:
        raise OverflowError("port must be 0-65535")
    return number
