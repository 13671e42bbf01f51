"""The node's responses to the hook in one container's Python processes."""

from typing import Final

from kube.cri.programs.control import Methods
from kube.cri.programs.network import Address, HostRecord, PodNetwork, to_pod_port
from kube.cri.programs.output import ProgramOutput
from kube.cri.programs.ports import LOOPBACK
from kube.cri.programs.processes.hook_setup import describe_remedy
from kube.cri.programs.running import ContainerProcessOrTask, ProgramPod

NOT_ADAPTED: Final = "NotAdapted"
_LOCAL_HOSTS: Final = ("", "0.0.0.0", "::", "::1", "localhost", LOOPBACK)


class HookSession:
    def __init__(
        self, network: PodNetwork, pod: ProgramPod, program: ContainerProcessOrTask, output: ProgramOutput
    ) -> None:
        self._network = network
        self._pod = pod
        self._program = program
        self._output = output
        self._warnings: dict[str, None] = {}
        self._chosen_ports: set[int] = set()
        """The ports that the kernel has chosen for this container's sockets."""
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
        if host in _LOCAL_HOSTS or host.startswith("127."):
            return await self._route_on_host(host, port) if is_tcp else (host, port)
        if host in self._own_hosts:
            if not is_tcp:
                return LOOPBACK, port
            backend = await self._network.find_backend(self._pod, to_pod_port(self._pod, port))
            return None if backend is None else backend.address
        record = await self.look_up(host)
        if record is None:
            return None
        target = record.ips[0] if record.ips else record.name
        if not self._network.is_cluster_ip(target):
            return target, port
        if not is_tcp:
            self._warn("It sends UDP to the cluster, but these nodes carry only TCP.")
            return None
        return await self._network.route_connection(self._pod, target, port)

    async def _route_on_host(self, host: str, port: int) -> Address | None:
        network, pod = self._network, self._pod
        ip = LOOPBACK if host == "localhost" else host
        if network.is_own_listener((ip, port)) and not (ip == LOOPBACK and port in pod.host_ports):
            return None if await network.would_reset((ip, port)) else (host, port)
        if name := network.relay_direct_link(pod, host, port) or network.find_linked_name(pod, host):
            return await network.route_connection(pod, name, port)
        own_port = network.find_own_port(pod, port)
        is_of_pod = port in pod.declared_ports or port in pod.target_ports
        if own_port == port and is_of_pod and network.get_port_holder(port) is not pod:
            # Until the pod's server listens, the port must not lead to the machine's own.
            backend = await network.find_backend(pod, port)
            return None if backend is None else backend.address
        if own_port == port and (service := self._network.find_missed_service(self._pod, host, port)):
            variable = f"{service.upper().replace('-', '_')}_SERVICE"
            self._warn(
                f"It connects to {host}:{port}, where nothing listens. If it means the Service {service}: "
                f"{variable}_HOST works only with {variable}_PORT, unless the rule's environment sets it to {service}."
            )
        return host, own_port

    async def bind(self, host: str, port: int, is_tcp: bool) -> Address:
        if is_tcp and port in self._chosen_ports:  # the server wants the same port on a further address
            await self.add_port(port, host)
        elif is_tcp and port:
            port = self._network.choose_server_port(self._pod, self._program, port)
        return LOOPBACK if host in self._own_hosts else host, port

    async def add_port(self, port: int, host: str = "") -> None:
        """Records a port that the kernel has chosen. Outside Linux, the node can't see who listens on it."""
        self._chosen_ports.add(port)
        if host not in (LOOPBACK, "::1", "localhost"):
            self._program.fixed_ports.add(port)

    async def report(self, package: str) -> None:
        self._warn(
            f"It uses {package}, for which Service names, pod IPs and ports in the code are not adapted."
        )

    def _warn(self, text: str) -> None:
        if text in self._warnings:
            return
        self._warnings[text] = None
        container = self._program.config
        remedy = f"If that matters, {describe_remedy()}."
        # `kube why` shows only the newest Event, so each one repeats the earlier warnings.
        self._pod.record_event(container.name, NOT_ADAPTED, " ".join((*self._warnings, remedy)), True)
        self._output.warn_once((container.image, container.name, text), f"{container.image}: {text} {remedy}")
