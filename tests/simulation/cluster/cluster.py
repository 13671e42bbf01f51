"""The complete cluster on a virtual-time loop. Each component has its own connection and can be crashed."""

from typing import Any, Final

from kube.actors.node.machine import SimulatedNode, SimulatedNodes
from kube.actors.runtime.cell import ActorCell
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import Pod
from kube.apiserver.authentication.interface import build_node_user_info
from kube.base.chance import SeededRandom
from kube.base.clock import LoopClock
from kube.client.event_broadcaster import EventBroadcaster
from kube.client.interface import Transport
from kube.client.typed import TypedClient
from kube.cluster.cluster import Cluster
from kube.cluster.plan import ClusterExtensions
from kube.kubelet.config import KubeletConfig
from tests.simulation.cluster.connection import Connection
from tests.simulation.trace import Trace

EPOCH: Final = 1_700_000_000.0
"""The wall clock's time at the beginning of a run."""


class SimulatedCrashError(Exception):
    """The simulation makes an actor fail with this error."""


class SimulatedCluster(Cluster):
    """Takes the settings of ``Cluster``. Make it inside the loop that it runs on."""

    def __init__(self, chance: SeededRandom, trace: Trace, **settings: Any) -> None:
        self.wall_clock = LoopClock(EPOCH)
        extensions = ClusterExtensions(
            wrap_transport=self._connect, node_parts=lambda config, _: self._create_parts(config)
        )
        settings |= {"clock": self.wall_clock, "extensions": extensions}
        super().__init__(**settings)
        self.connections: dict[str, Connection] = {}
        self.crashes: dict[str, int] = {}
        """How often the simulation has crashed each actor, by path."""
        self._chance = chance
        self._trace = trace
        self.machines: dict[str, KubeletConfig] = {}
        """Every machine, switched on or off; ``nodes`` has those that are on."""
        self._broadcasters: dict[str, EventBroadcaster] = {}
        self._starts = 0

    def _connect(self, component: str, _user: UserInfo, inner: Transport) -> Transport:
        """A component has the same connection after each of its starts."""
        if component == "kubelet":  # the nodes would share this transport; here each node has its own
            return inner
        connection = self.connections.get(component)
        if connection is None:
            chance = self._chance.fork(f"connection of {component}")
            connection = self.connections[component] = Connection(inner, component, chance, self._trace)
        return connection

    def _create_parts(self, config: KubeletConfig) -> SimulatedNodes:
        """Each node has its own client, so that it can be cut off alone, and starts with empty memory."""
        name = config.node_name
        self.machines[name] = config
        user = build_node_user_info(name)
        client = TypedClient(self._connect(name, user, self.loopback.transport(user)))
        self._starts += 1
        chance = self._chance.fork(f"start {self._starts} of a machine")
        system = self.system
        broadcaster = EventBroadcaster(client, system.clock, chance.fork("events"), metrics=system.metrics)
        self._broadcasters[name] = broadcaster
        return SimulatedNodes(client, broadcaster, chance)

    async def stop(self) -> None:
        for broadcaster in self._broadcasters.values():
            await broadcaster.aclose()
        await super().stop()

    # ---- machines

    def power_on(self, config: KubeletConfig) -> None:
        """Start a machine without containers. It takes over its Node if there is one."""
        node = self.nodes[config.node_name] = self._create_parts(config).create_node(config)
        node.spawn(self.system)

    async def power_off(self, name: str) -> None:
        """Its containers are gone, and the API server is not informed."""
        await self.kill_node(name)
        await self._broadcasters.pop(name).aclose()

    async def scrap(self, name: str) -> None:
        """Switch a machine off for good. A user has to delete its Node."""
        if name in self.nodes:
            await self.power_off(name)
        del self.machines[name]
        del self.connections[name]

    def is_running(self, pod: Pod) -> bool:
        """Whether the machine of the pod's node runs a container of the pod, whatever the API server knows."""
        node = self.nodes.get(pod.spec.node_name)
        runtime = node.runtime if isinstance(node, SimulatedNode) else None
        return runtime is not None and runtime.is_running(pod.metadata.uid)

    # ---- crashes

    def crash(self, path: str) -> bool:
        """Make an actor fail as if its handler had raised an error; its supervisor restarts it. False if it
        does not run.
        """
        cell = self._cell(path)
        if cell is None or cell.state.value != "running":
            return False
        self.crashes[path] = self.crashes.get(path, 0) + 1
        cell.fail(SimulatedCrashError(path))
        return True

    def actor(self, path: str) -> Any:
        """The actor object at a path, whose memory the checks compare. Raises LookupError."""
        cell = self._cell(path)
        if cell is None:
            raise LookupError(path)
        return cell.actor

    def _cell(self, path: str) -> ActorCell | None:
        return next(
            (cell for cell in self.system.walk_cells() if cell.path == path), None
        )  # the system's own view
