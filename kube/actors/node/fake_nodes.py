"""The machines behind nodes that users have created with KWOK's annotation. Implements ``Machines`` of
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
from kube.api.helpers.nodes import addresses
from kube.api.types.core_v1 import Node, NodeStatus, Pod
from kube.cri.simulated.images import SimulatedImages
from kube.cri.simulated.probes import SimulatedProbes
from kube.cri.simulated.streams import SimulatedStreams
from kube.kubelet.config import COMPONENT, KubeletConfig
from kube.kubelet.node.state import Declare, NodeState
from kube.kubelet.node.status import default_labels
from kube.kubelet.server.streams import KubeletServer
from kube.kubelet.simulated.played_pods import PlayedPods

FIRST: Final = 30_000
"""The number of the first machine. Their addresses are made from the numbers."""
CAPACITY: Final = {"cpu": "1k", "memory": "1Ti", "pods": "1M"}
"""The size of KWOK's nodes, if the user has given none."""


class FakeNodes:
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
        """``nodes`` are those of the cluster, by name, and ``played`` the servers of those without a kubelet. ``make``
        returns the configuration of a usual node by its number, and ``killed`` that of a node without power by its name.
        """
        self._system = system
        self._nodes = nodes
        self._played = played
        self._shared = shared
        self._make = make
        self._killed = killed
        self._numbers: dict[str, int] = {}
        self._free: list[int] = []
        """The numbers of nodes that are gone."""
        self._unused = itertools.count(FIRST)
        self._addresses: dict[str, str] = {}
        self._running: dict[str, str] = {}
        """The uids of the nodes that have a kubelet, by name."""
        self._jq = JqProcess()
        self.evaluate = self._jq.evaluate
        self.aclose = self._jq.aclose

    async def start(self, node: Node) -> None:
        name = node.metadata.name
        if self._running.get(name) != node.metadata.uid:
            await self._stop(name)  # it was made for an earlier Node of this name
        # An annotation must not bring one of the cluster's own nodes back to life.
        killed = self._killed(name)
        if name in self._nodes or (killed is not None and killed.register_node):
            return
        self._played.pop(name, None)
        machine = self._nodes[name] = self._shared().node(self._config(node))
        self._running[name] = node.metadata.uid
        machine.spawn(self._system)

    async def play(self, node: Node, pods: Callable[[], Iterable[Pod]]) -> None:
        name = node.metadata.name
        await self._stop(name)
        if name in self._nodes:
            return
        shared, clock = self._shared(), self._system.clock
        runtime = PlayedPods(clock, self._system.timers.after, shared.chance, pods)
        state = NodeState(
            self._config(node),
            runtime,
            SimulatedImages(clock, shared.chance),
            SimulatedProbes(runtime, clock),
            recorder=shared.broadcaster.recorder(COMPONENT, name),
            clock=clock,
            declared=shared.declared,
        )
        state.see(node)
        self._played[name] = KubeletServer(state, runtime, SimulatedStreams(runtime, clock))

    async def leave(self, name: str) -> None:
        await self._stop(name)
        self._played.pop(name, None)
        self._addresses.pop(name, None)
        if (number := self._numbers.pop(name, None)) is not None:
            heapq.heappush(self._free, number)

    def names(self) -> Iterable[str]:
        return self._numbers.keys()

    def runs(self, name: str) -> bool:
        """Whether the node's kubelet was started here."""
        return name in self._running

    def declare(self, usage: Declare) -> None:
        self._shared().declared.of = usage

    def address(self, name: str) -> str:
        return self._make(self._number(name)).node_ip

    async def _stop(self, name: str) -> None:
        if self._running.pop(name, None) is not None:
            await self._nodes.pop(name).kill()

    def _config(self, node: Node) -> KubeletConfig:
        name = node.metadata.name
        config = described_config(node, self._make(self._number(name)))
        self._addresses[name] = config.node_ip
        return config

    def _number(self, name: str) -> int:
        """Skips the numbers whose addresses other nodes already have, for example from an earlier run of the cluster."""
        while name not in self._numbers:
            number = heapq.heappop(self._free) if self._free else next(self._unused)
            if self._make(number).node_ip not in self._addresses.values():
                self._numbers[name] = number
        return self._numbers[name]


def described_config(node: Node, usual: KubeletConfig) -> KubeletConfig:
    """A machine as the Node describes it, which may be the copy of a real one. The rest is as in ``usual``."""
    name, labels, status = node.metadata.name, node.metadata.labels, node.status
    given = {resource: str(amount) for resource, amount in status.capacity.items()}
    # The other amounts follow the capacity, in which users may change extended resources later.
    allocatable = {key: amount for key, amount in status.allocatable.items() if amount != given.get(key)}
    config = replace(
        usual,
        node_name=name,
        node_ip=next(filter(_is_ip, addresses(node, "InternalIP")), usual.node_ip),
        register_node=False,  # or a kubelet that starts late would create the Node again that its user has deleted
        capacity={**CAPACITY, **given},
        pod_cidr=node.spec.pod_cidr,
        architecture=labels.get("kubernetes.io/arch") or status.node_info.architecture or usual.architecture,
        operating_system=labels.get("kubernetes.io/os")
        or status.node_info.operating_system
        or usual.operating_system,
        described=NodeStatus(addresses=status.addresses, allocatable=allocatable, node_info=status.node_info),
    )
    return replace(config, labels={key: labels[key] for key in default_labels(config) if key in labels})


def _is_ip(text: str) -> bool:
    try:
        ip_address(text)
    except ValueError:
        return False
    return True
