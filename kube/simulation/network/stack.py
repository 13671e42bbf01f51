"""Binds ports, resolves names and opens connections for the process that calls."""

import asyncio
import errno
import itertools
import socket
from collections.abc import Sequence
from contextlib import ExitStack
from contextvars import Context
from functools import partial
from ipaddress import ip_address
from typing import Final

from kube.base.cache import memoize
from kube.base.concurrency.virtual_process import CURRENT_PROCESS
from kube.simulation.network.findings import Findings
from kube.simulation.network.hosts import Address, SimulatedHost, SimulatedProcess
from kube.simulation.network.real_servers import RealServers
from kube.simulation.network.rule_usage import RuleUsage
from kube.simulation.network.tcp import (
    ConnectedSocket,
    ListeningSocket,
    MemorySocket,
    PacketLostError,
    TcpPath,
    build_os_error,
)
from kube.simulation.network.timeline import DeliveryTimeline

LOOPBACK: Final = "127.0.0.1"
ANY_ADDRESS: Final = "0.0.0.0"
TEST_HOST_NAME: Final = "host.test"
OUTSIDE_ADVICE: Final = (
    "Hosts outside the cluster can't be reached on virtual time: run a stand-in as a pod, or as a server of the test, "
    f"which pods reach as {TEST_HOST_NAME}"
)
_TEST_HOST_IP: Final = "198.51.100.1"
_IPV4_EQUIVALENTS: Final = frozendict(
    {"": ANY_ADDRESS, "::": ANY_ADDRESS, "::1": LOOPBACK, "localhost": LOOPBACK}
)
_FIRST_DESCRIPTOR: Final = 1 << 30
"""No real file has such a descriptor, so a system call that is given one fails."""
_SYN_TIMEOUTS: Final = (1, 2, 4, 8, 16, 32, 64)
"""The seconds that Linux waits after each attempt to connect."""
_ARP_TIMEOUT_SECONDS: Final = 3.0
_LOOPBACK_LATENCY: Final = 0.0005


class HostGoneError(PacketLostError):
    """The address belongs to a running node, but no pod has it any more."""


class Router:
    """Decides where a host's packets go. This base class knows no other hosts."""

    def __init__(self, problem: str = "") -> None:
        self._problem = problem

    async def resolve(self, source: SimulatedHost, name: str) -> list[str]:  # noqa: ARG002  # for subclasses
        """Returns a name's addresses. Raises socket.gaierror."""
        raise socket.gaierror(socket.EAI_NONAME, f"{name} is not known, because {self._problem}")

    def find_name(self, ip: str) -> str:
        """Returns the DNS name of an address, or the address if it has none."""
        return ip

    def translate(self, source: SimulatedHost, address: Address) -> Address:  # noqa: ARG002  # for subclasses
        """Replaces a Service's address by that of an endpoint. Raises OSError or PacketLostError."""
        return address

    def find_host(self, source: SimulatedHost, address: Address) -> SimulatedHost:  # noqa: ARG002  # for subclasses
        """Returns the host that a new connection reaches. Raises OSError or PacketLostError."""
        raise build_os_error(errno.ENETUNREACH, self._problem)

    def draw_latency(self) -> float:
        return _LOOPBACK_LATENCY

    def get_delay(self, source: SimulatedHost, target: SimulatedHost) -> float:  # noqa: ARG002  # for subclasses
        """Returns the seconds that faults add to the latency. Raises PacketLostError."""
        return 0.0


_NO_CLUSTER: Final = Router(f"no Cluster with programs= is running. {OUTSIDE_ADVICE}")
_SEVERAL_CLUSTERS: Final = Router(
    "several clusters with programs are running: stop all but one, or call from a pod"
)


class NetworkStack:
    """The sockets of all hosts on one event loop. Implements ``tcp.Kernel``."""

    def __init__(
        self, loop: asyncio.AbstractEventLoop, ended_processes: list[SimulatedProcess], findings: Findings
    ) -> None:
        self.findings = findings
        self.loop = loop
        self.context = Context()
        self.sockets: dict[int, MemorySocket] = {}
        self.timeline = DeliveryTimeline(loop.time)
        self.rule_usage = RuleUsage()
        self.test_host = SimulatedHost("the test", _TEST_HOST_IP)
        self.max_start_delay = 0.0
        """The most seconds from the start of a container until its code runs, as an interpreter needs to load it."""
        self.clusters: list[Router] = []
        """The routers of the running clusters."""
        self.routers: dict[SimulatedHost, Router] = {}
        """The router of each pod."""
        self._ended_processes = ended_processes
        self.has_had_containers = False
        self._process_numbers = itertools.count()
        self._test_process = self.create_process(self.test_host, "the test")
        self.real_servers = RealServers(self)
        self._relay_processes: dict[SimulatedHost, SimulatedProcess] = {}
        self._descriptors = itertools.count(_FIRST_DESCRIPTOR)

    def allocate_descriptor(self) -> int:
        return next(self._descriptors)

    def create_process(self, host: SimulatedHost, name: str, start_delay: float = 0.0) -> SimulatedProcess:
        number = next(self._process_numbers)
        self.has_had_containers |= host is not self.test_host
        return SimulatedProcess(
            self.loop,
            host,
            name,
            self.timeline,
            self._ended_processes,
            number=number,
            start_delay=start_delay,
        )

    def disconnect_real_server(self, host: SimulatedHost) -> None:
        """Ends the connections that reach a real server through a pod."""
        if process := self._relay_processes.pop(host, None):
            process.kill()

    def get_caller(self) -> SimulatedProcess:
        process: SimulatedProcess = CURRENT_PROCESS.get() or self._test_process
        if process.has_ended:
            raise build_os_error(errno.ENETDOWN, f"{process.name} has ended")
        return process

    def _get_router(self, host: SimulatedHost) -> Router:
        if host is not self.test_host or not self.clusters:
            return self.routers.get(host, _NO_CLUSTER)
        return self.clusters[0] if len(self.clusters) == 1 else _SEVERAL_CLUSTERS

    async def resolve(self, name: str) -> list[str]:
        """Returns the addresses for a name or an address. Raises socket.gaierror."""
        host = self.get_caller().host
        name = name.lower()
        name = _IPV4_EQUIVALENTS.get(name, name)
        if _is_ip_address(name):
            return [name]
        if name == TEST_HOST_NAME:
            return [self.test_host.ip]
        if name in (host.name, host.hostname):
            return [host.ip]
        try:
            return await self._get_router(host).resolve(host, name)
        except socket.gaierror as error:
            self.timeline.record_failure(f"{host} -> {name}: {error.strerror}")
            raise

    def find_name(self, ip: str) -> str:
        return "localhost" if ip == LOOPBACK else self._get_router(self.get_caller().host).find_name(ip)

    def bind(self, ips: Sequence[str], port: int, cleanup: ExitStack) -> ListeningSocket:
        """Binds one socket to all of the addresses. ``cleanup`` is closed with it. Raises OSError."""
        process = self.get_caller()
        host = process.host
        while not port:
            candidate = host.next_ephemeral_port()
            if not host.listeners.get(candidate):
                port = candidate
        bound = host.listeners.setdefault(port, {})
        for ip in ips:
            if not _is_local(host, ip):
                raise build_os_error(errno.EADDRNOTAVAIL, f"{ip} is not an address of {host}")
            if ip in bound or (bound and ANY_ADDRESS in (ip, *bound)):
                raise build_os_error(errno.EADDRINUSE, f"{host} already listens on port {port}")
        listener = ListeningSocket(self, process, (ips[0], port), cleanup.close)
        for ip in dict.fromkeys(ips):
            bound[ip] = listener
            cleanup.callback(bound.pop, ip)
        return listener

    async def connect(self, address: Address) -> ConnectedSocket:
        """Connects the calling process to an IP address. Raises OSError."""
        process = self.get_caller()
        source = process.host
        router = self._get_router(source)
        name = router.find_name(address[0]).removesuffix(".svc.cluster.local").removesuffix(".default")
        path = TcpPath(
            f"{source} -> {name}:{address[1]}", router.draw_latency(), router.get_delay, self.timeline
        )
        try:
            await asyncio.sleep(2 * path.latency)
            target, endpoint = await self._send_syn(source, address, router, path)
            if target is not source:
                path = path._replace(name=f"{path.name} ({target})")
            return self._establish(process, address, target, endpoint, path)
        except OSError as error:
            path.report(str(error.strerror))
            raise

    def connect_from_node(self, target: SimulatedHost, address: Address) -> ConnectedSocket:
        """Connects a kubelet to one of its pods, which no policy or fault prevents. Raises OSError."""
        path = TcpPath("", _LOOPBACK_LATENCY, _NO_CLUSTER.get_delay, None)
        return self._establish(self._test_process, address, target, address, path)

    async def _send_syn(
        self, source: SimulatedHost, address: Address, router: Router, path: TcpPath
    ) -> tuple[SimulatedHost, Address]:
        """Retries until a host gets the request. Returns that host, and the address there."""
        if _is_local(source, address[0]):
            return source, (LOOPBACK, address[1]) if address[0] == ANY_ADDRESS else address
        endpoint = None
        reason = ""
        for timeout in _SYN_TIMEOUTS:
            try:
                # Connection tracking sends a retransmission to the same endpoint.
                endpoint = endpoint or router.translate(source, address)
                target = router.find_host(source, endpoint)
                if delay := router.get_delay(source, target):
                    await asyncio.sleep(2 * delay)
                    router.get_delay(target, source)  # the host may have become unreachable meanwhile
                return target, endpoint
            except PacketLostError as loss:
                if reason != str(loss):
                    reason = str(loss)
                    path.report(f"connecting hangs, because {reason}")
                if isinstance(loss, HostGoneError):
                    await asyncio.sleep(_ARP_TIMEOUT_SECONDS)
                    raise build_os_error(errno.EHOSTUNREACH, reason) from None
            await asyncio.sleep(timeout)
        raise build_os_error(errno.ETIMEDOUT, reason)

    def _establish(
        self,
        process: SimulatedProcess,
        dialed: Address,
        target: SimulatedHost,
        endpoint: Address,
        path: TcpPath,
    ) -> ConnectedSocket:
        ip, port = endpoint
        bound = target.listeners.get(port, {})
        listener = bound.get(ip) or bound.get(ANY_ADDRESS)
        if listener is None and bound:
            raise build_os_error(
                errno.ECONNREFUSED, f"{target} listens only on {next(iter(bound))}, not on 0.0.0.0"
            )
        is_loopback = ip.startswith("127.")
        address, relay_host = target.get_real_server(), target
        if is_loopback and port in process.localhost_ports:
            address, relay_host = ("localhost", port), self.test_host  # that server outlives the pod
        if listener is not None and listener.is_listening:
            owner = listener.process
            accept = listener.enqueue
        elif target.has_power and address:
            if relay_host not in self._relay_processes:
                relay = self.create_process(relay_host, f"the relay of {relay_host}")
                self._relay_processes[relay_host] = relay
            owner = self._relay_processes[relay_host]
            accept = partial(self.real_servers.add_relay, address, self.real_servers.connect(address))
        else:
            reason = f"{target} does not listen on port {port}"
            if is_loopback and target is not self.test_host:
                reason += f". To reach your machine's server, set localhostPorts: [{port}] in the rule"
            raise build_os_error(errno.ECONNREFUSED, reason)
        local = LOOPBACK if is_loopback else process.host.ip, process.host.next_ephemeral_port()
        client = ConnectedSocket(self, process, (local, dialed), path)
        accept(ConnectedSocket(self, owner, (endpoint, local), path, client))
        return client


def _is_local(host: SimulatedHost, ip: str) -> bool:
    return ip in (ANY_ADDRESS, host.ip) or ip.startswith("127.")


@memoize(1024)
def _is_ip_address(text: str) -> bool:
    try:
        ip_address(text)
    except ValueError:
        return False
    return True
