"""A simulated cloud that provides machines for autoscaled node groups. Implements
``kube.autoscaler.provider.CloudProvider``.
"""

from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from itertools import count

from kube.actors.node.machine import KubeletNode
from kube.api.helpers.nodes import ZONE_LABEL
from kube.api.types.core_v1 import Node
from kube.autoscaler.provider import UpcomingNode, build_template_node
from kube.base.chance import SeededRandom
from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner
from kube.cri.simulated.distributions import draw_if_distribution
from kube.kubelet.config import KubeletConfig
from kube.kubelet.simulated.node_groups import NodeGroup, find_node_group


class SimulatedCloudProvider:
    def __init__(
        self,
        groups: Sequence[NodeGroup],
        first: Iterable[KubeletConfig],
        nodes: Mapping[str, KubeletNode],
        *,
        clock: Clock,
        chance: SeededRandom,
        make: Callable[[int], KubeletConfig],
        start: Callable[[KubeletConfig], Awaitable[None]],
        stop: Callable[[str], Awaitable[None]],
    ) -> None:
        """The ``first`` argument lists the cluster's initial nodes, and ``nodes`` holds the running ones. The
        callback ``make(n)`` returns the default kubelet configuration for node number n.
        """
        self._groups = groups
        self._nodes = nodes
        self._clock = clock
        self._rng = chance
        self._make = make
        self._start = start
        self._stop = stop
        self._tasks = TaskOwner("cloud")
        self.aclose = self._tasks.aclose
        self.upcoming: dict[str, UpcomingNode] = {}
        self._addresses: dict[str, str] = {}
        """The IP address of every existing machine, by node name."""
        self._last: dict[str, int] = {}
        """The highest node number used in each group, so that names are never reused."""
        for config in first:
            self._record_node_ip_and_index(config)
            group = find_node_group(groups, config.node_name, config.labels)
            if group is not None and group.max is not None and config.register_node:
                self.upcoming[config.node_name] = UpcomingNode(build_template_node(config), clock.monotonic())

    def create(self, group: NodeGroup, zones: Sequence[str]) -> None:
        for zone, usual in zip(zones, self._unused_node_configs(), strict=False):
            name = f"{group.name}-{self._last.get(group.name, -1) + 1}"
            self.launch_machine(group.config(name, zone, usual), draw_if_distribution(group.boot, self._rng))

    def iter_autoscaled_configs(self, nodes: Iterable[Node]) -> Iterator[KubeletConfig]:
        """Yields the configurations of the Nodes that were added in an earlier run of the cluster."""
        unused = self._unused_node_configs()
        for node in nodes:
            name, zone = node.metadata.name, node.metadata.labels.get(ZONE_LABEL, "")
            group = find_node_group(self._groups, name, {})
            if group is not None and group.max is not None and name not in self._addresses:
                yield group.config(name, zone, next(unused))

    async def delete(self, name: str) -> None:
        self.upcoming.pop(name, None)
        self._addresses.pop(name, None)
        await self._stop(name)

    def _unused_node_configs(self) -> Iterator[KubeletConfig]:
        taken = {*self._addresses.values(), *(node.config.node_ip for node in self._nodes.values())}
        return (each for each in map(self._make, count(len(taken))) if each.node_ip not in taken)

    def _record_node_ip_and_index(self, config: KubeletConfig) -> None:
        self._addresses[config.node_name] = config.node_ip
        group, _, number = config.node_name.rpartition("-")
        if number.isdecimal():
            self._last[group] = max(int(number), self._last.get(group, -1))

    def launch_machine(self, config: KubeletConfig, boot: float) -> None:
        if not self._tasks.closed:
            self._record_node_ip_and_index(config)
            self.upcoming[config.node_name] = UpcomingNode(
                build_template_node(config), self._clock.monotonic()
            )
            self._tasks.start(self._boot_node_after_delay(config, boot), name=config.node_name)

    async def _boot_node_after_delay(self, config: KubeletConfig, seconds: float) -> None:
        await self._clock.sleep(seconds)
        if config.node_name in self._addresses:  # the node may have been deleted while booting
            await self._start(config)
