"""The network of pods whose programs run on the host."""

import errno
import os
import re
from collections.abc import Collection, Sequence
from typing import NamedTuple

from kube.api.types.core_v1 import Pod, Service
from kube.api.validation.checks import parse_ip
from kube.base.streams import open_connection
from kube.base.unpatched import asyncio
from kube.cri.programs.context import ContainerContext
from kube.cri.programs.coroutines import PodFunction
from kube.cri.programs.listening_sockets import select_listening
from kube.cri.programs.peers import PeerDirectory
from kube.cri.programs.ports import LOOPBACK, PortPool, find_bind_error, has_listener
from kube.cri.programs.rules import ImageRule
from kube.cri.programs.running import ContainerProcessOrTask, ProgramPod, VirtualProcess

Address = tuple[str, int]


class PortBackend(NamedTuple):
    """The address that serves a pod's port. ``program`` is None if the cluster did not start that server."""

    address: Address
    program: ContainerProcessOrTask | None


class HostRecord(NamedTuple):
    """A canonical name and its addresses. Without any, the host's resolver is asked for ``name``."""

    name: str
    ips: Sequence[str] = ()


class LoopbackNetwork:
    """Gives each port of a pod its own port on 127.0.0.1. Subclasses add Services."""

    host = LOOPBACK
    """The address on which programs listen."""
    is_virtual = False
    """Whether this is the network of virtual time, which has no processes and no ports of the host."""

    def __init__(self) -> None:
        self._ports = PortPool()
        self._pods_by_ip: dict[str, list[ProgramPod]] = {}
        """Pods with ``hostNetwork`` share their node's IP."""
        self._fixed_ports: dict[int, ProgramPod] = {}
        """The pods whose programs listen on a port of their own choice."""
        self._binders: dict[int, ContainerProcessOrTask] = {}
        """For those ports, the program whose hook has last asked to bind each."""

    def add_pod(self, pod: ProgramPod) -> None:
        pod.added_at = asyncio.get_running_loop().time()
        for ip in pod.ips:
            self._pods_by_ip.setdefault(ip, []).append(pod)

    def remove_pod(self, pod: ProgramPod) -> None:
        pod.is_removed = True
        for ip in pod.ips:
            self._pods_by_ip[ip].remove(pod)
            if not self._pods_by_ip[ip]:
                del self._pods_by_ip[ip]
        for port in [port for port, owner in self._fixed_ports.items() if owner is pod]:
            del self._fixed_ports[port]
            self._binders.pop(port, None)
        while pod.host_ports:
            self._ports.release(pod.host_ports.popitem()[1])

    def cut_power(self, pod_uid: str) -> None:
        """Called when a pod's node loses power, before its programs are killed."""

    def find_function(self, rule: ImageRule) -> PodFunction | None:
        """Returns what runs on the event loop for a rule, or None if it needs a process. Raises RuntimeServiceError."""
        return rule.run

    def create_process(
        self, _pod: ProgramPod, _context: ContainerContext, _rule: ImageRule, /
    ) -> VirtualProcess | None:
        return None

    async def dial_from_node(
        self,
        pod_uid: str,  # noqa: ARG002  # for subclasses
        address: Address,
    ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Connects a probe or a hook to an address that ``find_backend`` has returned."""
        return await open_connection(*address)

    def allocate_port(self, pod: ProgramPod, program: ContainerProcessOrTask, port: int) -> int:
        """Implements ``PodProgram.port``. Raises OSError."""
        if not _declares_port(program, port):
            port = to_pod_port(pod, port)
        program.requested_ports.add(port)
        return self._ensure_host_port(pod, port)

    def _ensure_host_port(self, pod: ProgramPod, port: int) -> int:
        if pod.is_removed:
            raise OSError(errno.ENETDOWN, "the pod has been removed")
        if port not in pod.host_ports:
            pod.host_ports[port] = self._ports.allocate()
        return pod.host_ports[port]

    def reserve_fixed_port(self, pod: ProgramPod, port: int) -> bool:
        """Notes that the pod's program may listen on this very port of the host. Returns whether that is free."""
        if port not in self._fixed_ports and not has_listener(port):
            self._fixed_ports[port] = pod
        return self._fixed_ports.get(port) is pod

    def describe_port_conflict(self, port: int) -> str:
        holder = self._fixed_ports.get(port)
        if holder is not None and holder.spec is not None:
            return f"is in use on this host, by the pod {holder.namespace}/{holder.spec.metadata.name}"
        needs_root = os.name != "nt" and isinstance(find_bind_error(port), PermissionError)
        return f"{'needs root' if needs_root else 'is in use'} on this host"

    def choose_server_port(self, pod: ProgramPod, program: ContainerProcessOrTask, port: int) -> int:
        """Returns the port of the host for a server that is about to bind ``port``. Raises OSError."""
        if pod.is_removed or to_pod_port(pod, port) in pod.host_ports:
            return self.allocate_port(pod, program, port)
        if self._fixed_ports.get(port) is pod:
            if port in self._binders and self._binders[port].is_alive:
                return port
            # Another process of the host may have taken the port since it was reserved.
            del self._fixed_ports[port]
            self._binders.pop(port, None)
        if not self.reserve_fixed_port(pod, port):
            return self.allocate_port(pod, program, port)
        self._binders[port] = program
        program.fixed_ports.add(port)
        return port

    def find_own_port(self, pod: ProgramPod, port: int) -> int:
        """Returns the port of the host that a pod means by ``localhost:port``. Raises OSError."""
        holder = self._fixed_ports.get(port)
        if holder is pod and port not in pod.host_ports:
            return port
        # A probe that comes before the server's bind must not reach another replica.
        if holder is not None and port in (*pod.declared_ports, *pod.target_ports):
            return self._ensure_host_port(pod, port)
        return pod.host_ports.get(port, port)

    def abandon_leaked_ports(self, pod: ProgramPod, exited: ContainerProcessOrTask) -> None:
        """A coroutine can exit with its server open. Its next start then gets another port."""
        others = {port for each in pod.programs.values() for port in each.requested_ports}
        for port in sorted((exited.requested_ports - others) & pod.host_ports.keys()):
            if has_listener(pod.host_ports[port]):
                self._ports.release(pod.host_ports.pop(port))

    async def find_backend(self, pod: ProgramPod, port: int) -> PortBackend | None:
        programs = [each for each in pod.programs.values() if each.is_alive]
        # A sidecar may have requested the port only to connect to it.
        programs.sort(key=lambda each: not _declares_port(each, port))
        for program in programs:
            if port in program.requested_ports and port in pod.host_ports:
                return PortBackend((LOOPBACK, pod.host_ports[port]), program)
            if await program.is_listening(port):
                return PortBackend((LOOPBACK, port), program)
        return None if pod.target is None else PortBackend(pod.target, None)

    async def refuses_connections(self, pods: Sequence[Pod], port: int) -> bool:
        """Returns whether one of the pods has refused a connection to the port, and none listens on it now."""
        uids = {each.metadata.uid for each in pods}
        ips = {each.status.pod_ip for each in pods}
        found = [each for ip in ips for each in self._pods_by_ip.get(ip, ()) if each.uid in uids]
        if len(found) < len(pods) or not any(port in each.refused_ports for each in found):
            return False
        for pod in found:
            backend = await self.find_backend(pod, port)
            if backend is not None and (backend.program is None or select_listening([backend.address])):
                return False
        return True

    async def resolve_address(self, pod: ProgramPod | None, name: str, port: int) -> Address:  # noqa: ARG002  # for subclasses
        """Implements ``PodProgram.address``, and without a pod ``Cluster.address``."""
        raise RuntimeError(f"{name} can't be reached: only nodes in the cluster's own process have Services")

    async def find_ready_pods(self, host: str, namespace: str) -> list[Pod] | None:  # noqa: ARG002  # for subclasses
        """Returns the ready pods behind a Service's name, or None if the name does not resolve."""
        return []

    def link_service(self, pod: ProgramPod, service: Service, port: int) -> Address | None:  # noqa: ARG002  # for subclasses
        """Returns the address of a Service's TCP port for the pod's environment variables, if there is one."""
        return None

    async def open_peer_directory(self, pod: ProgramPod) -> PeerDirectory:  # noqa: ARG002  # for subclasses
        return PeerDirectory()

    def prepare_for_process(self, pod: ProgramPod, *, is_exec: bool) -> None:
        """Called when a process has got its addresses, and is about to start."""

    async def wait_for_new_names(self, pod: ProgramPod, names: Collection[str]) -> None:
        """Waits briefly for Services that may be in the same manifests as a new pod."""

    async def wait_for_any_name(self, pod: ProgramPod, names: Collection[str]) -> str:  # noqa: ARG002  # for subclasses
        """Returns one of the names as soon as cluster DNS knows it, which may be never."""
        return await asyncio.Future[str]()

    async def look_up_host(self, pod: ProgramPod, host: str) -> HostRecord | None:  # noqa: ARG002  # for subclasses
        """Resolves a name or an IP address as cluster DNS does. Returns None if it does not exist."""
        return HostRecord(host)

    async def allows_egress(self, pod: ProgramPod, host: str, port: int, is_tcp: bool) -> bool:  # noqa: ARG002  # for subclasses
        """Returns whether the pod's NetworkPolicies let it reach a host outside of the cluster."""
        return True

    def is_cluster_ip(self, host: str) -> bool:
        return host in self._pods_by_ip

    async def route_connection(self, pod: ProgramPod, target: str, port: int) -> Address | None:
        """Returns a listener for a cluster IP or a qualified name, or None if it has no endpoints."""
        return await self.resolve_address(pod, target, port)

    def relay_direct_link(self, pod: ProgramPod, ip: str, port: int) -> str:  # noqa: ARG002  # for subclasses
        """If the address replaced a Service's name, and one of its pods holds the port, returns that name. The
        caller routes the connection, so that it is balanced and faults apply.
        """
        return ""

    def is_own_listener(self, address: Address) -> bool:  # noqa: ARG002  # for subclasses
        return False

    def is_api_port(self, port: int) -> bool:  # noqa: ARG002  # for subclasses
        return False

    def find_shared_target(self, address: Address) -> Address | None:  # noqa: ARG002  # for subclasses
        """Returns the name and the port behind a listener that can't tell its clients apart."""
        return None

    def find_linked_name(self, pod: ProgramPod, ip: str, port: int) -> str:  # noqa: ARG002  # for subclasses
        """Returns the name that a loopback address stands for, if it stands for only one."""
        return ""

    async def would_reset(self, address: Address) -> bool:  # noqa: ARG002  # for subclasses
        """Returns whether the address is that of a listener behind which no pod listens."""
        return False

    def find_missed_service(self, pod: ProgramPod, host: str, port: int) -> str:  # noqa: ARG002  # for subclasses
        """Returns the name of a Service that has the port, if nothing listens at this local address."""
        return ""

    async def list_unsupported(self, pod: Pod) -> Sequence[str]:  # noqa: ARG002  # for subclasses
        """Describes what this network does not do for a pod. Raises ApiError."""
        return ("Services can't be reached from this node",)

    async def aclose(self) -> None:
        self._ports.close()


def check_port(port: object) -> None:
    """Raises TypeError or ValueError unless the user has passed a port number."""
    if not isinstance(port, int) or isinstance(port, bool):
        raise TypeError(f"a port is a number, such as 80, not {port!r}")
    if not 0 <= port <= 0xFFFF:
        raise ValueError(f"a port is a number up to 65535, not {port}")


def check_address(name: object, port: object) -> None:
    """Raises TypeError or ValueError unless the user has passed a host name and a port number."""
    check_port(port)
    if not isinstance(name, str):
        raise TypeError(f'the name is a string, such as "web", not {name!r}')
    if not re.fullmatch(r"[\w.-]{1,254}", name) and parse_ip(name) is None:
        raise ValueError(f'{name!r} is not a host name: pass one such as "web" or "web.NAMESPACE"')


def find_target_ports(service: Service, pod: Pod) -> dict[int, int]:
    """Maps a Service's TCP ports to those of the pod. The result is empty unless the Service selects the pod."""
    selector = service.spec.selector
    if service.metadata.namespace != pod.metadata.namespace or not selector:
        return {}
    if not selector.items() <= pod.metadata.labels.items():
        return {}
    named: dict[object, int] = {
        port.name: port.container_port for each in pod.spec.containers for port in each.ports
    }
    targets = {
        each.port: named.get(each.target_port, each.target_port)
        for each in service.spec.ports
        if each.protocol == "TCP"
    }
    return {port: target for port, target in targets.items() if isinstance(target, int)}


def to_pod_port(pod: ProgramPod, port: int) -> int:
    """Undoes the rewriting of a port that the program has read from an environment variable."""
    if port in pod.host_ports:
        return port
    return next((own for own, of_host in pod.host_ports.items() if of_host == port), port)


def _declares_port(program: ContainerProcessOrTask, port: int) -> bool:
    return any(number == port for _, number in program.config.ports)
