"""Simulates the Nodes that users create with KWOK's annotation. Implements ``SimulatedMachines`` from
``kube.controllers.kwok.controller``.
"""

import heapq
import itertools
from collections.abc import Callable, Iterable
from ipaddress import ip_address
from typing import Final

from msgspec.structs import replace

from kube.actors.jq_process import JqProcess
from kube.actors.node.machine import KubeletNode, SimulatedNodes
from kube.actors.runtime.system import ActorSystem
from kube.api.helpers.nodes import get_node_addresses_of_type
from kube.api.types.core_v1 import Node, NodeStatus, Pod
from kube.cri.simulated.images import SimulatedImages
from kube.cri.simulated.probes import SimulatedProbes
from kube.cri.simulated.streams import SimulatedStreams
from kube.kubelet.config import COMPONENT, KubeletConfig
from kube.kubelet.node.state import NodeState, UsageProvider
from kube.kubelet.node.status import default_node_labels
from kube.kubelet.server.streams import KubeletServer
from kube.kubelet.simulated.played_pods import KwokPodRuntime

FIRST_NODE_NUMBER: Final = 30_000
"""The first number assigned to a fake node. A node's IP address is derived from its number."""
CAPACITY: Final = {"cpu": "1k", "memory": "1Ti", "pods": "1M"}
"""The default capacity of a KWOK node."""


class FakeNodeManager:
    def __init__(
        self,
        system: ActorSystem,
        nodes: dict[str, KubeletNode],
        played: dict[str, KubeletServer],
        shared: Callable[[], SimulatedNodes],
        make: Callable[[int], KubeletConfig],
        *,
        killed: Callable[[str], KubeletConfig | None],
    ) -> None:
        """Takes these arguments:
        - ``nodes`` holds the cluster's nodes, by name.
        - ``played`` holds the kubelet API servers of the nodes that KWOK Stages simulate.
        - ``make(n)`` returns the default kubelet configuration of the n-th node.
        - ``killed(name)`` returns the configuration of a powered-off node.
        """
        self._system = system
        self._nodes = nodes
        self._kwok_servers = played
        self._shared = shared
        self._make = make
        self._killed = killed
        self._numbers: dict[str, int] = {}
        self._free: list[int] = []
        """A heap of the node numbers that deleted nodes have freed. A node's number determines its IP address."""
        self._unused = itertools.count(FIRST_NODE_NUMBER)
        self._addresses: dict[str, str] = {}
        self._running: dict[str, str] = {}
        """The uids of the nodes that have a kubelet, by name."""
        self._jq = JqProcess()
        self.evaluate_jq = self._jq.evaluate
        self.aclose = self._jq.aclose

    async def start(self, node: Node) -> None:
        name = node.metadata.name
        if self._running.get(name) != node.metadata.uid:
            await self._stop_node(name)  # stop the kubelet of an earlier Node with this name
        # Don't start a kubelet if the node already has one. Also don't restart one of the cluster's regular
        # (non-KWOK) nodes that was powered off.
        killed = self._killed(name)
        if name in self._nodes or (killed is not None and killed.register_node):
            return
        self._kwok_servers.pop(name, None)
        machine = self._nodes[name] = self._shared().create_node(self._build_config(node))
        self._running[name] = node.metadata.uid
        machine.spawn(self._system)

    async def serve_kubelet_api(self, node: Node, pods: Callable[[], Iterable[Pod]]) -> None:
        name = node.metadata.name
        await self._stop_node(name)
        if name in self._nodes:
            return
        shared, clock = self._shared(), self._system.clock
        runtime = KwokPodRuntime(clock, self._system.timers.call_later, shared.chance, pods)
        state = NodeState(
            self._build_config(node),
            runtime,
            SimulatedImages(clock, shared.chance),
            SimulatedProbes(runtime, clock),
            recorder=shared.broadcaster.recorder(COMPONENT, name),
            clock=clock,
            declared=shared.declared,
        )
        state.cache_node_if_newer(node)
        self._kwok_servers[name] = KubeletServer(state, runtime, SimulatedStreams(runtime, clock))

    async def stop_machine(self, name: str) -> None:
        await self._stop_node(name)
        self._kwok_servers.pop(name, None)
        self._addresses.pop(name, None)
        if (number := self._numbers.pop(name, None)) is not None:
            heapq.heappush(self._free, number)

    def node_names(self) -> Iterable[str]:
        return self._numbers.keys()

    def has_kubelet(self, name: str) -> bool:
        """Returns whether this simulator started a kubelet for the node."""
        return name in self._running

    def set_resource_usage_provider(self, usage: UsageProvider) -> None:
        self._shared().declared.of = usage

    def node_address(self, name: str) -> str:
        return self._make(self._allocate_node_ip_index(name)).node_ip

    async def _stop_node(self, name: str) -> None:
        if self._running.pop(name, None) is not None:
            await self._nodes.pop(name).kill()

    def _build_config(self, node: Node) -> KubeletConfig:
        name = node.metadata.name
        config = config_from_node(node, self._make(self._allocate_node_ip_index(name)))
        self._addresses[name] = config.node_ip
        return config

    def _allocate_node_ip_index(self, name: str) -> int:
        """Returns the number that determines the node's IP address, allocating one if needed. A number is
        skipped if its address is taken, for example by a node from an earlier run.
        """
        while name not in self._numbers:
            number = heapq.heappop(self._free) if self._free else next(self._unused)
            if self._make(number).node_ip not in self._addresses.values():
                self._numbers[name] = number
        return self._numbers[name]


def config_from_node(node: Node, usual: KubeletConfig) -> KubeletConfig:
    """Builds a kubelet configuration from a Node, which may come from a real cluster. ``usual`` supplies the
    defaults.
    """
    name, labels, status = node.metadata.name, node.metadata.labels, node.status
    given = {resource: str(amount) for resource, amount in status.capacity.items()}
    # An omitted allocatable value follows later changes of the capacity. So keep only the values that differ.
    allocatable = {key: amount for key, amount in status.allocatable.items() if amount != given.get(key)}
    config = replace(
        usual,
        node_name=name,
        node_ip=next(filter(_is_ip, get_node_addresses_of_type(node, "InternalIP")), usual.node_ip),
        register_node=False,  # a kubelet that registers itself could recreate a deleted Node
        capacity={**CAPACITY, **given},
        pod_cidr=node.spec.pod_cidr,
        architecture=labels.get("kubernetes.io/arch") or status.node_info.architecture or usual.architecture,
        operating_system=labels.get("kubernetes.io/os")
        or status.node_info.operating_system
        or usual.operating_system,
        described=NodeStatus(addresses=status.addresses, allocatable=allocatable, node_info=status.node_info),
    )
    return replace(config, labels={key: labels[key] for key in default_node_labels(config) if key in labels})


def _is_ip(text: str) -> bool:
    try:
        ip_address(text)
    except ValueError:
        return False
    return True
