"""Implements the ``publish`` and ``load_balancers`` arguments of ``Cluster``."""

from collections.abc import Mapping
from functools import partial
from typing import Final

from kube.actors.elected import LeaderElectedRunner, LeaderElectionSettings
from kube.actors.network.load_balancers import NAME, LoadBalancers
from kube.actors.network.loopback_ports import (
    ForwardingTarget,
    LoopbackPorts,
    PortError,
    ProtocolPort,
    parse_published_node_ports,
)
from kube.actors.network.programs.network import LoopbackServiceNetwork
from kube.actors.node.machine import KubeletNode
from kube.actors.runtime.system import ActorSystem
from kube.apiserver.server import ListenError
from kube.client.interface import Transport
from kube.client.typed import TypedClient
from kube.cluster.config import RUNTIMES, ClusterConfig
from kube.cluster.nodes.in_process import ClusterNodes
from kube.cluster.service_ports import ServicePublisher, split_published_ports
from kube.cri.interface import RuntimeUnavailableError

_COMPONENT: Final = "service-controller"


class HostPortPublisher:
    """Exposes ports and load balancers on the host. Create it after the nodes (``Cluster.nodes``) have
    started, and call ``aclose`` before they stop.
    """

    def __init__(
        self,
        config: ClusterConfig,
        system: ActorSystem,
        machines: ClusterNodes,
        nodes: Mapping[str, KubeletNode],
        reader: TypedClient,
    ) -> None:
        self._config = config
        self._system = system
        self._machines = machines
        self._by_name = nodes
        self._nodes = machines.programs.real_nodes
        self._has_real_nodes = config.runtimes() != {RUNTIMES[0]} and bool(self._nodes.running_node_ips())
        self._ports = LoopbackPorts("127.0.0.1", self._nodes, system.clock)
        self._services = ServicePublisher(reader, machines.programs.resolve_address)

    async def publish_ports(self) -> dict[str, int]:
        """Opens the host ports and returns the value for ``Cluster.published``. Raises ListenError or
        RuntimeUnavailableError.
        """
        services, of_nodes = split_published_ports(self._config.publish)
        if of_nodes and not self._has_real_nodes and not self._config.programs:
            why = self._machines.runtime[1] or "give one node a runtime such as oci"
            raise RuntimeUnavailableError(f"cannot publish ports, because no node has real containers: {why}")
        published = {each.text: await self._services.publish(each) for each in services}
        for (protocol, number, node), of_host in parse_published_node_ports(of_nodes).items():
            ip = self._by_name[node].config.node_ip if node else ""
            if node and ip not in self._nodes.running_node_ips():
                raise RuntimeUnavailableError(
                    f"cannot publish a port of {node}, because that node is simulated"
                )
            try:
                opened = await self._open_listener(
                    ProtocolPort(protocol, of_host), ForwardingTarget(number, ip)
                )
            except PortError as error:
                raise ListenError(self._ports.address, of_host, str(error.strerror)) from None
            published[f"{node}:{number}/{protocol.lower()}".removeprefix(":")] = opened
        return published

    async def _open_listener(self, port: ProtocolPort, target: ForwardingTarget) -> int:
        if self._has_real_nodes:
            return await self._ports.open_listener(port, target)
        network = self._machines.programs.runner.network
        if port.protocol != "TCP" or not isinstance(network, LoopbackServiceNetwork):
            raise RuntimeUnavailableError(
                f"cannot publish the {port.protocol} port {target.port} of simulated nodes: use a runtime such as oci"
            )
        try:
            return network.publish_node_port(target.port, port.number)
        except OSError as error:
            raise PortError(port, error) from None

    def start_load_balancers(self, transport: Transport, candidacy: LeaderElectionSettings | None) -> None:
        """Starts the load balancer controller. With a shared store it uses leader election, so that only one
        control plane assigns addresses.
        """
        recorder = self._machines.shared.broadcaster.recorder(_COMPONENT)
        make = partial(LoadBalancers, recorder=recorder, nodes=self._nodes if self._has_real_nodes else None)
        if candidacy is not None and self._config.is_store_shared:
            self._system.components.spawn(
                lambda: LeaderElectedRunner(NAME, make, transport, candidacy), name=f"{NAME}-election"
            )
        else:
            self._system.components.spawn(lambda: make(transport), name=NAME)

    async def aclose(self) -> None:
        await self._services.aclose()
        await self._ports.aclose()
