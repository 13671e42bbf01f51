"""Implements the ``publish`` and ``load_balancers`` arguments of ``Cluster``."""

from collections.abc import Mapping
from functools import partial
from typing import TYPE_CHECKING, Final

from kube.actors.elected import LeaderElectedRunner, LeaderElectionSettings
from kube.actors.network.load_balancers import NAME, LoadBalancers
from kube.actors.network.loopback_ports import (
    ForwardingTarget,
    LoopbackPorts,
    PortError,
    ProtocolPort,
    RealNodeNetworkAccess,
    parse_published_node_ports,
)
from kube.actors.node.machine import KubeletNode
from kube.actors.runtime.system import ActorSystem
from kube.apiserver.server import ListenError
from kube.client.interface import Transport
from kube.cluster.config import RUNTIMES, ClusterConfig
from kube.cluster.nodes import ClusterNodes
from kube.cri.interface import RuntimeUnavailableError

if TYPE_CHECKING:
    from kube.cri.node_runtime import NodeRuntime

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
    ) -> None:
        self._config = config
        self._system = system
        self._machines = machines
        self._by_name = nodes
        self._nodes = RealNodeNetworkAccess(partial(_get_real_node_runtimes, nodes))
        self._has_real_nodes = config.runtimes() != {RUNTIMES[0]} and bool(self._nodes.running_node_ips())
        self._ports = LoopbackPorts("127.0.0.1", self._nodes, system.clock)

    async def publish_ports(self) -> dict[str, int]:
        """Opens the host ports and returns the value for ``Cluster.published``. Raises ListenError or
        RuntimeUnavailableError.
        """
        if self._config.publish and not self._has_real_nodes:
            why = self._machines.runtime[1] or "give one node a runtime such as oci"
            raise RuntimeUnavailableError(f"cannot publish ports, because no node has real containers: {why}")
        published = {}
        for (protocol, number, node), of_host in parse_published_node_ports(self._config.publish).items():
            ip = self._by_name[node].config.node_ip if node else ""
            if node and ip not in self._nodes.running_node_ips():
                raise RuntimeUnavailableError(
                    f"cannot publish a port of {node}, because that node is simulated"
                )
            try:
                opened = await self._ports.open_listener(
                    ProtocolPort(protocol, of_host), ForwardingTarget(number, ip)
                )
            except PortError as error:
                raise ListenError(self._ports.address, of_host, str(error.strerror)) from None
            published[f"{node}:{number}/{protocol.lower()}".removeprefix(":")] = opened
        return published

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
        await self._ports.aclose()


def _get_real_node_runtimes(nodes: Mapping[str, KubeletNode]) -> list["NodeRuntime"]:
    from kube.actors.node.container_node import ContainerNode  # noqa: PLC0415  # lazy import: most clusters are simulated

    return [node.machine for node in nodes.values() if isinstance(node, ContainerNode)]
