"""The network of pods whose programs run on the host."""

import asyncio
import re
from collections.abc import Sequence
from typing import NamedTuple

from kube.api.types.core_v1 import Pod, Service
from kube.api.validation.checks import parse_ip
from kube.cri.programs.ports import LOOPBACK, PortPool
from kube.cri.programs.running import ContainerProcessOrTask, ProgramPod, VirtualProcess

Address = tuple[str, int]


class Backend(NamedTuple):
    """The address that serves a pod's port. ``program`` is None if the cluster did not start that server."""

    address: Address
    program: ContainerProcessOrTask | None


class PodNetwork:
    """Gives each port of a pod its own port on 127.0.0.1. Subclasses add Services."""

    host = LOOPBACK
    """The address on which programs listen."""

    def __init__(self) -> None:
        self._ports = PortPool()
        self._pods_by_ip: dict[str, list[ProgramPod]] = {}
        """Pods with ``hostNetwork`` share their node's IP."""

    def add_pod(self, pod: ProgramPod) -> None:
        for ip in pod.ips:
            self._pods_by_ip.setdefault(ip, []).append(pod)

    def remove_pod(self, pod: ProgramPod) -> None:
        for ip in pod.ips:
            self._pods_by_ip[ip].remove(pod)
            if not self._pods_by_ip[ip]:
                del self._pods_by_ip[ip]
        while pod.host_ports:
            self._ports.release(pod.host_ports.popitem()[1])

    def cut_power(self, pod_uid: str) -> None:
        """Called when a pod's node loses power, before its programs are killed."""

    def create_process(self, pod: ProgramPod, container: str) -> VirtualProcess | None:  # noqa: ARG002  # for subclasses
        return None

    async def dial_from_node(
        self,
        pod_uid: str,  # noqa: ARG002  # for subclasses
        address: Address,
    ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Connects a probe or a hook to an address that ``find_backend`` has returned."""
        return await asyncio.open_connection(*address)

    def allocate_port(self, pod: ProgramPod, program: ContainerProcessOrTask, port: int) -> int:
        """Implements ``PodProgram.port``. Raises OSError."""
        if not _declares_port(program, port):
            port = to_pod_port(pod, port)
        program.requested_ports.add(port)
        return self._ensure_host_port(pod, port)

    def _ensure_host_port(self, pod: ProgramPod, port: int) -> int:
        if port not in pod.host_ports:
            pod.host_ports[port] = self._ports.allocate()
        return pod.host_ports[port]

    async def find_backend(self, pod: ProgramPod, port: int) -> Backend | None:
        programs = [each for each in pod.programs.values() if each.is_alive]
        # A sidecar may have requested the port only to connect to it.
        programs.sort(key=lambda each: not _declares_port(each, port))
        for program in programs:
            if port in program.requested_ports and port in pod.host_ports:
                return Backend((LOOPBACK, pod.host_ports[port]), program)
            if await program.is_listening(port):
                return Backend((LOOPBACK, port), program)
        return None if pod.target is None else Backend(pod.target, None)

    async def resolve_address(self, pod: ProgramPod | None, name: str, port: int) -> Address:  # noqa: ARG002  # for subclasses
        """Implements ``PodProgram.address``, and without a pod ``Cluster.address``."""
        raise RuntimeError(f"{name} can't be reached: only nodes in the cluster's own process have Services")

    def link_service(self, pod: ProgramPod, service: Service, port: int) -> Address | None:  # noqa: ARG002  # for subclasses
        """Returns the address of a Service's TCP port for the pod's environment variables, if there is one."""
        return None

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


def to_pod_port(pod: ProgramPod, port: int) -> int:
    """Undoes the rewriting of a port that the program has read from an environment variable."""
    if port in pod.host_ports:
        return port
    return next((own for own, of_host in pod.host_ports.items() if of_host == port), port)


def _declares_port(program: ContainerProcessOrTask, port: int) -> bool:
    return any(number == port for _, number in program.config.ports)
