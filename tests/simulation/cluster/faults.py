"""Injects faults into a simulated cluster. A seed decides which, and when."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from kube.base.chance import SeededRandom
from kube.cluster.components import CONTROLLER_MANAGER_NAME, SCHEDULER_NAME
from kube.store.errors import StoreError
from kube.store.local import LocalStore
from tests.simulation.cluster.cluster import SimulatedCluster
from tests.simulation.cluster.connection import CALM, Conditions, Connection
from tests.simulation.trace import Trace

WEATHER: Final = (
    Conditions(lag=0.2),
    Conditions(lag=1.0),
    Conditions(lag=5.0),
    Conditions(lag=0.5, slow=0.2),
    Conditions(slow=0.5),
    Conditions(lag=2.0, unanswered=0.2),
    Conditions(lost=0.2, unanswered=0.05),
)
CRASHES_A_MINUTE: Final = 4
"""How often one actor is crashed. Its supervisor gives up at the sixth crash."""


class Faults:
    """Causes one fault after the other, with a pause after each."""

    def __init__(self, cluster: SimulatedCluster, chance: SeededRandom, trace: Trace, *, calm: float) -> None:
        """``calm``: the longest pause between two faults, in seconds."""
        self._cluster = cluster
        self._chance = chance
        self._trace = trace
        self._calm = calm
        self._crashes: dict[str, list[float]] = {}
        self._stopped: dict[str, None] = {}
        """Components that were stopped and not started again."""

    async def run(self) -> None:
        kinds = [kind for weight, kind in _KINDS for _ in range(weight)]
        for _ in self._cluster.connections:
            await self.weather()
        while True:
            await asyncio.sleep(self._calm * self._chance.random())
            await self._chance.choice(kinds)(self)

    async def stop(self) -> None:
        """End all faults, and start every node and component that is down."""
        cluster = self._cluster
        for connection in cluster.connections.values():
            connection.conditions = CALM
            connection.heal()
        for name, config in cluster.machines.items():
            if name not in cluster.nodes:
                cluster.power_on(config)
        for component in self._stopped:
            await cluster.start_component(component)

    def _connection(self) -> Connection:
        return self._chance.choice(tuple(self._cluster.connections.values()))

    # ---- kinds

    async def weather(self) -> None:
        connection = self._connection()
        connection.conditions = CALM if connection.conditions is not CALM else self._chance.choice(WEATHER)
        if connection.conditions is not CALM:
            self._trace.fault("connection gets worse", connection.name, repr(connection.conditions))

    async def break_watches(self) -> None:
        connection = self._connection()
        if connection.break_watches(self._chance.choice((0.2, 0.5, 1.0))):
            self._trace.fault("watches broken", connection.name)

    async def partition(self) -> None:
        connection = self._connection()
        if not connection.is_cut:
            connection.cut()
            what = "node" if connection.name in self._cluster.machines else "component"
            self._trace.fault(f"{what} cut off", connection.name)

    async def power_off(self) -> None:
        name = self._chance.choice(tuple(self._cluster.machines))
        if name in self._cluster.nodes:
            await self._cluster.power_off(name)
            self._trace.fault("node died", name)

    async def stop_component(self) -> None:
        """End a component's process. The next one begins with empty memory."""
        component = self._chance.choice((SCHEDULER_NAME, CONTROLLER_MANAGER_NAME))
        if component not in self._stopped:
            self._stopped[component] = None
            await self._cluster.stop_component(component)
            self._trace.fault("component stopped", component)

    async def mend(self) -> None:
        """Repair one of the things that do not recover by themselves."""
        cluster = self._cluster
        cut = [name for name, connection in cluster.connections.items() if connection.is_cut]
        dead = [name for name in cluster.machines if name not in cluster.nodes]
        broken = [*cut, *dead, *self._stopped]
        if not broken:
            return
        name = self._chance.choice(broken)
        if name in cut:
            cluster.connections[name].heal()
            self._trace.fault("connection healed", name)
        elif name in dead:
            cluster.power_on(cluster.machines[name])
            self._trace.fault("node returned", name)
        else:
            del self._stopped[name]
            await cluster.start_component(name)
            self._trace.fault("component started", name)

    async def crash(self) -> None:
        """Crash any actor except the API server and the store's members."""
        paths = [info.path for info in self._cluster.system.describe()]
        self._crash([path for path in paths if not path.startswith(("/store-", "/api-server"))])

    async def crash_member(self) -> None:
        paths = [info.path for info in self._cluster.system.describe()]
        self._crash([path for path in paths if path.startswith("/store-")])

    async def crash_api_server(self) -> None:
        self._crash(["/api-server"])

    def _crash(self, paths: list[str]) -> None:
        if not paths:
            return
        path = self._chance.choice(paths)
        now = asyncio.get_running_loop().time()
        recent = [at for at in self._crashes.get(path, []) if now - at < 60.0]
        if len(recent) < CRASHES_A_MINUTE and self._cluster.crash(path):
            self._crashes[path] = [*recent, now]
            self._trace.fault(f"crash of {path.split('/')[1].rstrip('0123456789')}", path)

    async def move_leader(self) -> None:
        store = self._cluster.store
        assert isinstance(store, LocalStore)
        if len(store.front.voters) > 1:
            try:
                await store.move_leader(self._chance.choice(store.front.voters))
            except StoreError as error:
                self._trace.event("refused", type(error).__name__)
            else:
                self._trace.fault("leader moved")


_KINDS: Final[tuple[tuple[int, Callable[[Faults], Awaitable[None]]], ...]] = (
    (8, Faults.weather),
    (6, Faults.break_watches),
    (4, Faults.partition),
    (4, Faults.crash),
    (3, Faults.power_off),
    (2, Faults.stop_component),
    (9, Faults.mend),
    (1, Faults.crash_member),
    (1, Faults.crash_api_server),
    (1, Faults.move_leader),
)
