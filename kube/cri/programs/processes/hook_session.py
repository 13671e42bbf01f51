"""The node's responses to the hook in one container's Python processes."""

from collections.abc import Callable, Collection, Mapping
from typing import Final

from kube.cri.programs.control import Methods
from kube.cri.programs.listening_sockets import select_listening
from kube.cri.programs.network import Address, HostRecord, LoopbackNetwork, to_pod_port
from kube.cri.programs.output import ProgramOutput
from kube.cri.programs.ports import LOOPBACK
from kube.cri.programs.processes.hook_setup import describe_remedy
from kube.cri.programs.running import ContainerProcessOrTask, ProgramPod

NOT_ADAPTED: Final = "NotAdapted"
_WILDCARD_HOSTS: Final = ("", "0.0.0.0", "::")
_DISCARD_PORT: Final = 9
_DNS_PORT: Final = 53
_FIRST_EPHEMERAL_PORT: Final = 32768


class HookSession:
    """``list_open_ports`` returns the ports at which ``localhost`` may lead out of the pod."""

    def __init__(
        self,
        network: LoopbackNetwork,
        pod: ProgramPod,
        program: ContainerProcessOrTask,
        output: ProgramOutput,
        list_open_ports: Callable[[], Collection[int]],
    ) -> None:
        self._list_open_ports = list_open_ports
        self._network = network
        self._pod = pod
        self._program = program
        self._output = output
        self._warnings: dict[str, None] = {}
        self._explained_ports: set[int] = set()
        self._chosen_ports: set[int] = set()
        """The ports that the kernel has chosen for this container's sockets."""
        self.rewrite: Callable[[], tuple[Mapping[str, str], Mapping[str, str]]] = lambda: ({}, {})
        """Returns the variables and the arguments for libraries that bypass the hook. See ``ProcessSpec``."""
        self.hostname = LOOPBACK
        self._full_name = LOOPBACK
        if pod.spec is not None:
            spec = pod.spec.spec
            self.hostname = (
                spec.hostname_override or spec.hostname or pod.spec.metadata.name[:63].rstrip("-.")
            )
            domain = f".{spec.subdomain}.{pod.namespace}.svc.cluster.local" if spec.subdomain else ""
            self._full_name = self.hostname + domain
        self._own_hosts = {self.hostname, self._full_name, *pod.ips}

    @property
    def methods(self) -> Methods:
        return {
            each.__name__: each for each in (self.look_up, self.route, self.bind, self.add_port, self.report)
        }

    @property
    def has_warnings(self) -> bool:
        return bool(self._warnings)

    async def look_up(self, host: str) -> HostRecord | None:
        """Returns None if the name does not exist. A pod knows its own name even before it is ready."""
        if host in self._own_hosts:
            return HostRecord(self._full_name, (host,) if host in self._pod.ips else self._pod.ips)
        return await self._network.look_up_host(self._pod, host)

    async def route(self, host: str, port: int, is_tcp: bool) -> Address | None:
        """Returns the address that replaces a destination, or None if the connection is refused."""
        if _is_local(host):
            return await self._route_on_host(host, port) if is_tcp else (host, self._route_datagram(port))
        if host in self._own_hosts:
            if not is_tcp:
                return LOOPBACK, self._route_datagram(port)
            backend = await self._network.find_backend(self._pod, to_pod_port(self._pod, port))
            return None if backend is None else backend.address
        record = await self.look_up(host)
        if record is None:
            return None
        target = record.ips[0] if record.ips else record.name
        if _is_local(target):
            return await self.route(target, port, is_tcp)
        if not self._network.is_cluster_ip(target):
            return (
                (target, port) if await self._network.allows_egress(self._pod, target, port, is_tcp) else None
            )
        if not is_tcp:
            self._warn("It sends UDP to the cluster, but these nodes carry only TCP.")
            return None
        return await self._network.route_connection(self._pod, target, port)

    def _route_datagram(self, port: int) -> int:
        """As in a container, the sender gets no error. Replies go to ephemeral ports, which the node doesn't know."""
        is_own = port in self._pod.bound_ports or port in self._pod.declared_ports
        is_open = port in (_DNS_PORT, *self._list_open_ports()) or port >= _FIRST_EPHEMERAL_PORT
        return port if is_own or is_open else _DISCARD_PORT

    async def _route_on_host(self, host: str, port: int) -> Address | None:
        network, pod = self._network, self._pod
        ip = host.removeprefix("::ffff:") if "127." in host else LOOPBACK
        if network.is_own_listener((ip, port)) and not (ip == LOOPBACK and port in pod.host_ports):
            if target := network.find_shared_target((ip, port)):
                return await network.route_connection(pod, *target)
            return None if await network.would_reset((ip, port)) else (host, port)
        if port in self._list_open_ports() and ip == LOOPBACK and port not in pod.host_ports:
            return host, port
        if name := network.relay_direct_link(pod, host, port) or network.find_linked_name(pod, host, port):
            return await network.route_connection(pod, name, port)
        own_port = network.find_own_port(pod, port)
        if own_port in pod.host_ports.values() or port in pod.bound_ports or network.is_api_port(port):
            return host, own_port
        is_listening = bool(select_listening([(ip, port)]))
        is_of_pod = port in pod.declared_ports or port in pod.target_ports
        backend = await network.find_backend(pod, port) if is_listening or is_of_pod else None
        if backend is not None and backend.program is not None:
            return host, backend.address[1]
        if backend is not None and (is_of_pod or backend.address[1] == port):  # of an address rule
            return backend.address
        if not is_of_pod:
            self._explain_refusal(host, port, is_listening=is_listening)
        return None

    def _explain_refusal(self, host: str, port: int, *, is_listening: bool) -> None:
        if is_listening:
            container = self._program.config
            message = (
                f"Its connection to {host}:{port} was refused, because that server is not in the pod. "
                f"Connect to a Service, or set localhostPorts: [{port}] in the rule."
            )
            if port not in self._explained_ports:
                self._explained_ports.add(port)
                self._pod.record_event(container.name, NOT_ADAPTED, message, True)
                self._output.warn_once((container.image, message), f"{container.image}: {message}")
        elif service := self._network.find_missed_service(self._pod, host, port):
            variable = f"{service.upper().replace('-', '_')}_SERVICE"
            self._warn(
                f"It connects to {host}:{port}, where nothing listens. If it means the Service {service}: "
                f"{variable}_HOST works only with {variable}_PORT, unless the rule's environment sets it to {service}."
            )

    async def bind(self, host: str, port: int, is_tcp: bool) -> Address:
        if not is_tcp and not port:  # a client, which may send to other machines
            return LOOPBACK if host in self._own_hosts else host, port
        if not is_tcp:
            self._pod.bound_ports.add(port)
        elif port in self._chosen_ports:  # the server wants the same port on a further address
            await self.add_port(port, host)
        elif port:
            port = self._network.choose_server_port(self._pod, self._program, port)
        return LOOPBACK if host in self._own_hosts or host in _WILDCARD_HOSTS else host, port

    async def add_port(self, port: int, host: str = "") -> None:
        """Records a port that the kernel has chosen. Outside Linux, the node can't see who listens on it."""
        self._chosen_ports.add(port)
        self._pod.bound_ports.add(port)
        if host not in (LOOPBACK, "::1", "localhost"):
            self._program.fixed_ports.add(port)

    async def report(self, package: str) -> tuple[Mapping[str, str], Mapping[str, str]]:
        self._warn(
            f"It uses {package}, for which Service names, pod IPs and ports in the code are not adapted."
        )
        rewritten = self.rewrite()
        self._network.prepare_for_process(self._pod, is_exec=True)
        return rewritten

    def _warn(self, text: str) -> None:
        if text in self._warnings:
            return
        self._warnings[text] = None
        container = self._program.config
        remedy = f"If that matters, {describe_remedy()}."
        # `kube why` shows only the newest Event, so each one repeats the earlier warnings.
        self._pod.record_event(container.name, NOT_ADAPTED, " ".join((*self._warnings, remedy)), True)
        self._output.warn_once((container.image, container.name, text), f"{container.image}: {text} {remedy}")


def _is_local(host: str) -> bool:
    name = host.lower().removesuffix(".").removeprefix("::ffff:")
    return name in (*_WILDCARD_HOSTS, "::1", "localhost") or name.startswith("127.")
