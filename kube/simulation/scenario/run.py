"""Runs a scenario in virtual or real time."""

import asyncio
import os
from collections.abc import Awaitable, Callable
from math import inf
from typing import Any, Final

from msgspec import Struct

from kube.actors.cluster.cluster import Cluster
from kube.actors.cluster.config import node_config
from kube.api.resources import builtin_table
from kube.api.types.core_v1 import Node, Pod
from kube.base.callbacks import require_sync
from kube.base.chance import Chance
from kube.base.clock import LoopClock
from kube.base.tasks import TaskOwner
from kube.base.version import KUBERNETES_GIT_VERSION, VERSION
from kube.client.cache.informer import SharedInformer
from kube.client.cache.list_watch import Selection
from kube.client.kinds import resource_of
from kube.kubelet.simulated.cluster_script import ClusterScript
from kube.kubelet.simulated.node_failures import FailureKind
from kube.simulation.loop import VirtualTimeLoop
from kube.simulation.scenario.collector import Collector, Stage
from kube.simulation.scenario.definition import Scenario
from kube.simulation.scenario.files import LoadedScenario, load
from kube.simulation.scenario.manifests import has_pods
from kube.simulation.scenario.player import Player
from kube.simulation.scenario.result import Outage, Result, conclude
from kube.simulation.scenario.virtual_cluster import CONTROLLERS, VirtualCluster, machines

EPOCH: Final = 1_767_225_600.0
"""The wall clock's time at the beginning of a run on virtual time: 2026-01-01 00:00 UTC."""
STEPS: Final = 1000
"""How often a run reports its progress."""


class Progress(Struct, frozen=True, kw_only=True):
    """``now`` and ``end`` are seconds of the scenario."""

    now: float
    end: float
    pods: dict[Stage, int]
    nodes: int
    """Those that are ready."""


Report = Callable[[Progress], object]
Connect = Callable[[Cluster], Awaitable[None]]


def simulate(
    scenario: str | os.PathLike[str] | LoadedScenario,
    *,
    seed: int | None = None,
    progress: Report | None = None,
    interruptible: bool = False,
) -> Result:
    """Run a scenario file in virtual time, on a loop of its own. ``seed`` replaces that of the file.

    ``interruptible``: Ctrl-C ends the run early instead of raising KeyboardInterrupt. In a program that has a running
    loop, call this function in a thread. Raises ConfigFileError.
    """
    require_sync("progress", progress)
    loaded = scenario if isinstance(scenario, LoadedScenario) else load(scenario)
    with asyncio.Runner(loop_factory=_loop) as runner:
        return runner.run(ScenarioRun(loaded, seed, progress, interruptible=interruptible).main())


def _loop() -> VirtualTimeLoop:
    loop = VirtualTimeLoop()
    loop.max_turns = 10**15  # a run is as long as its scenario
    return loop


class ScenarioRun:
    """One run, in virtual time if the running loop has it, and otherwise in real time."""

    def __init__(
        self,
        loaded: LoadedScenario,
        seed: int | None = None,
        progress: Report | None = None,
        *,
        interruptible: bool = False,
        connect: Connect | None = None,
    ) -> None:
        """``interruptible``: the end of the task by cancellation ends only the scenario. ``connect``: another process
        schedules; this function is called with the cluster, and returns when that process has begun.
        """
        self.loaded = loaded
        self.seed = loaded.scenario.seed if seed is None else seed
        self._progress = progress
        self._interruptible = interruptible
        self._connect = connect
        workloads = [name for name, objects in loaded.objects.items() if has_pods(objects)]
        self._collector = Collector(loaded.scenario.duration, workloads)
        self._begun = inf

    @property
    def now(self) -> float:
        """The seconds since the beginning of the scenario, up to its end."""
        passed = asyncio.get_running_loop().time() - self._begun
        return min(max(0.0, passed), float(self.loaded.scenario.duration))

    async def main(self) -> Result:
        """Raises ConfigFileError."""
        scenario, chance = self.loaded.scenario, Chance(self.seed)
        is_virtual = isinstance(asyncio.get_running_loop(), VirtualTimeLoop)
        clock = LoopClock(EPOCH) if is_virtual else None
        if is_virtual and self.loaded.has_extenders:
            raise self.loaded.mistake(("scheduler",), "its extenders can be reached only in real time")
        listen = None if self._connect is None else ("127.0.0.1", 0)
        async with (
            (VirtualCluster if is_virtual else Cluster)(
                nodes=tuple(machines(self.loaded) if is_virtual else scenario.node_configs(node_config)),
                simulation=ClusterScript(pods=scenario.pods, images=scenario.images, seed=self.seed),
                seed=self.seed,
                clock=clock,
                listen=listen,
                controllers=CONTROLLERS if is_virtual else ("*",),
                scheduler=self._connect is None,
                scheduler_config=self.loaded.scheduler,
            ) as cluster,
            TaskOwner("measurements") as tasks,
        ):
            if self._connect is not None:
                await self._connect(cluster)
            player = Player(cluster, self.loaded, chance.fork("scenario"), self._collector.workloads)
            await player.prepare()
            node_informer = self._follow(cluster, Node, self._collector.node, tasks)
            pod_informer = self._follow(cluster, Pod, self._collector.pod, tasks)
            await node_informer.wait_synced()
            await pod_informer.wait_synced()
            self._begun = asyncio.get_running_loop().time()
            player.start()
            try:
                await self._wait(scenario)
                end = float(scenario.duration)
            except asyncio.CancelledError:
                task = asyncio.current_task()
                if not self._interruptible or task is None:
                    raise
                task.uncancel()
                end = self.now
            finally:
                await player.aclose()
            return conclude(
                self._collector,
                end,
                pod_informer.lister.list(),
                name=self.loaded.name,
                description=scenario.description,
                scenario=self.loaded.text,
                seed=self.seed,
                version=VERSION,
                kubernetes_version=KUBERNETES_GIT_VERSION,
                scheduler="kube-actors" if self._connect is None else "another process",
                clock="virtual" if is_virtual else "real",
                duration=float(scenario.duration),
                outages=_outages(scenario, end),
            )

    def _follow(self, cluster: Cluster, kind: type, take: Callable[..., None], tasks: TaskOwner) -> Any:
        """An informer that passes every change on to the collector."""
        informer: SharedInformer[Any] = SharedInformer(
            cluster.loopback.admin(),
            Selection(resource_of(builtin_table(), kind)),
            clock=cluster.system.clock,
            chance=Chance(self.seed),
        )

        def changed(old: Any, new: Any) -> None:
            if old is not None or new is not None:
                take(self.now, old, new)

        informer.listen(changed)
        tasks.start(informer.run(), name=kind.__name__)
        return informer

    async def _wait(self, scenario: Scenario) -> None:
        """Until the end of the scenario."""
        collector = self._collector
        for step in range(1, STEPS + 1):
            await asyncio.sleep(
                self._begun + scenario.duration * step / STEPS - asyncio.get_running_loop().time()
            )
            if self._progress is not None:
                self._progress(
                    Progress(
                        now=self.now,
                        end=scenario.duration,
                        pods={stage: int(level.value) for stage, level in collector.stages.items()},
                        nodes=sum([node.is_ready for node in collector.nodes.values()]),
                    )
                )


_EFFECTS: Final[dict[FailureKind, str]] = {
    "power": "without power",
    "partition": "cut off",
    "heartbeats": "without heartbeats",
    "slow": "slow",
}


def _outages(scenario: Scenario, end: float) -> tuple[Outage, ...]:
    """The failures that happen once and to all their nodes at the same time."""
    return tuple(
        [
            Outage(
                begin=each.at,
                end=min(end, each.at + each.duration),
                what=f"{f'zone {each.zone}' if each.zone else each.node} {_EFFECTS[each.kind]}",
            )
            for each in scenario.failures
            if isinstance(each.at, float) and isinstance(each.duration, float)
            if each.every is None and each.probability == 1 and each.at < end
        ]
    )
