"""One run of a whole cluster under faults that a seed decides, with every invariant checked.
``tests.simulation.seeds`` runs many.
"""

import asyncio
from collections import Counter
from collections.abc import Callable
from typing import Any, Final, Protocol

from msgspec.structs import replace

from kube.api.resources import OPTIONAL_VERSIONS
from kube.api.types.apps_v1 import Deployment, ReplicaSet
from kube.api.types.batch_v1 import Job
from kube.api.types.core_v1 import Pod
from kube.base.chance import SeededRandom
from kube.base.concurrency.tasks import TaskOwner
from kube.cluster.components import CONTROLLER_MANAGER_NAME
from kube.cluster.config import default_node_config
from kube.simulation import loop
from tests.simulation.cluster.actions.activity import ADMINISTRATION, USUAL, WITH_CLAIMS
from tests.simulation.cluster.actions.nodes import uncordon
from tests.simulation.cluster.checkers.caches import differences
from tests.simulation.cluster.checkers.complaints import Complaints
from tests.simulation.cluster.checkers.containers import ContainerChecker
from tests.simulation.cluster.checkers.cron_jobs import CronJobChecker
from tests.simulation.cluster.checkers.devices import DeviceChecker
from tests.simulation.cluster.checkers.pods import PodChecker
from tests.simulation.cluster.checkers.protection import ProtectionChecker
from tests.simulation.cluster.checkers.removals import RemovalChecker
from tests.simulation.cluster.checkers.rollouts import RolloutChecker
from tests.simulation.cluster.checkers.settled.state import unsettled
from tests.simulation.cluster.checkers.stateful_sets import StatefulSetChecker
from tests.simulation.cluster.cluster import SimulatedCluster
from tests.simulation.cluster.faults import Faults
from tests.simulation.cluster.known_versions import KnownVersions
from tests.simulation.cluster.storage_driver import StorageDriver
from tests.simulation.cluster.users import Users
from tests.simulation.cluster.witness import Witness
from tests.simulation.outcome import ADMINISTRATION_EVERY, Outcome
from tests.simulation.store.checkers.violation import ViolationError
from tests.simulation.trace import Trace

TURNS: Final = 100_000
TIMEOUT: Final = 240.0
"""Seconds of simulated time within which the cluster must reach the wanted state after the last fault. After five failed
pods in a row, a Job's back-off is 160 s."""
RECOVERY: Final = 60
"""Seconds within which every cache must be up to date: after many failures, a reflector waits 30 to 60 s."""
GRACE_PERIOD: Final = 10.0
"""Seconds without a heartbeat after which a node counts as lost."""
CLAIMS: Final = 0.16
"""The share of the runs whose users also have volumes, devices and quotas."""
YEAR: Final = 367 * 86400.0
"""A little more, because some objects are deleted after a year, counted in whole days."""
CAPACITY: Final = {"cpu": "4", "memory": "8Gi", "pods": "12"}


class Checker(Protocol):
    """Judges every write to the store. ``checked`` counts the writes that concerned its invariant."""

    checked: int

    def written(self, revision: int, old: Any, new: Any) -> None:
        """``old`` and ``new`` are the object before and after the write, or None. Raises ViolationError."""


def run_seed(seed: int, log: Callable[[str], None] | None = None, *, judged: bool = True) -> Outcome:
    """Implements ``tests.simulation.outcome.RunSeed``."""
    with Complaints() as complaints:
        return loop.run(_Run(seed, log, complaints, judged=judged).main())


class _Run:
    def __init__(
        self, seed: int, log: Callable[[str], None] | None, complaints: Complaints, *, judged: bool
    ) -> None:
        self.seed = seed
        self.log = log
        self.judged = judged
        self.complaints = complaints
        self.chance = SeededRandom(seed)
        self.plan = self.chance.fork("plan")
        self.settled = 0.0

    async def main(self) -> Outcome:
        running: Any = asyncio.get_running_loop()
        running.max_turns = TURNS
        self.trace = Trace(running.time, self.log)
        plan = self.plan
        is_administration = self.seed % ADMINISTRATION_EVERY == 0
        has_claims = self.chance.fork("claims").random() < CLAIMS
        activity = ADMINISTRATION if is_administration else WITH_CLAIMS if has_claims else USUAL
        self.cluster = SimulatedCluster(
            self.chance.fork("simulation"),
            self.trace,
            seed=self.seed,
            nodes=[
                replace(default_node_config(number, GRACE_PERIOD), capacity=CAPACITY)
                for number in range(plan.choice((1, 2, 3, 3, 4)))
            ],
            replicas=plan.choice((1, 1, 3)),
            node_monitor_period=1.0,
            node_monitor_grace_period=GRACE_PERIOD,
            runtime_config=dict.fromkeys(OPTIONAL_VERSIONS, is_administration),
        )
        async with self.cluster as cluster:
            self.users = Users(
                cluster,
                self.chance.fork("users"),
                self.trace,
                pause=plan.choice((0.2, 0.3, 0.5, 1.0)),
                kinds=activity.kinds,
                actions=activity.actions,
            )
            self._set_up_checkers(cluster)
            await self.witness.start(cluster.store)
            async with TaskOwner("storage driver") as owner:
                if is_administration:
                    owner.start(StorageDriver(self.users.client).run(), name="storage driver")
                await self._trouble(plan.choice((20.0, 40.0)))
                await self._settle()
                if is_administration:
                    await self._age()
            await self._compare()
        self.witness.stop()
        return Outcome(self.seed, self.trace.digest, running.time(), self.trace.events, dict(self._counts()))

    def _set_up_checkers(self, cluster: SimulatedCluster) -> None:
        manager = cluster.connections[CONTROLLER_MANAGER_NAME]
        manager.known = KnownVersions((Deployment, ReplicaSet), manager.acting_since)
        self.checkers: dict[str, Checker] = {}
        if self.judged:
            self.checkers = {
                "pods": PodChecker(),
                "rollouts": RolloutChecker(manager.known),
                "removals": RemovalChecker(self.users.is_deleting),
                "cron jobs": CronJobChecker(),
                "containers": ContainerChecker(cluster.is_running),
                "devices": DeviceChecker(),
                "protection": ProtectionChecker(),
                "stateful sets": StatefulSetChecker(),
            }
        self.witness = Witness(self._written)

    async def _trouble(self, seconds: float) -> None:
        """Let users and faults act for so many seconds, then end all faults."""
        running = asyncio.get_running_loop()
        faults = Faults(
            self.cluster, self.chance.fork("faults"), self.trace, calm=self.plan.choice((1.0, 3.0))
        )
        async with TaskOwner("simulation") as owner:
            at_work = owner.start(self.users.run(), name="users")
            owner.start(faults.run(), name="faults")
            end = running.time() + seconds
            while running.time() < end:
                await asyncio.sleep(0.5)
                self.check()
                if owner.failure is not None:
                    raise owner.failure
            self.users.stopping = True
            await at_work
            await uncordon(self.users)
        await faults.stop()

    async def _settle(self) -> None:
        """Wait until the cluster is in the state that the users asked for."""
        running = asyncio.get_running_loop()
        begin = running.time()
        while left := list(unsettled(self.witness.objects.values(), self.cluster.wall_clock.now())):
            self.check()
            if running.time() - begin > TIMEOUT:
                raise ViolationError("the cluster converges once faults stop", "; ".join(left))
            await asyncio.sleep(1.0)
        self.settled = running.time() - begin

    async def _age(self) -> None:
        """Let two years pass while no controller runs. Tokens are marked after one, and deleted after another."""
        for _ in range(2):
            await self.cluster.stop_component(CONTROLLER_MANAGER_NAME)
            clock = self.cluster.wall_clock
            clock.set_now(clock.now() + YEAR)
            await self.cluster.start_component(CONTROLLER_MANAGER_NAME)
            await self._settle()

    async def _compare(self) -> None:
        """Every cache must equal a newly built one."""
        for _ in range(RECOVERY):
            self.check()
            different = await differences(self.cluster)
            if not different:
                return
            await asyncio.sleep(1.0)
        raise ViolationError("every cache equals a newly built one", "; ".join(different))

    def _written(self, revision: int, old: Any, new: Any) -> None:
        known = new if old is None else old
        what = "deleted" if new is None else "created" if old is None else "changed"
        name = f"{known.metadata.namespace}/{known.metadata.name}"
        self.trace.event(revision, known.kind, name, what, *_detail(new), self.witness.checksum)
        for checker in self.checkers.values():
            checker.written(revision, old, new)

    def check(self) -> None:
        """Raises the error of a checker, and ViolationError for a component that has failed by itself."""
        if self.witness.failure is not None:
            raise self.witness.failure
        self.complaints.check()
        for info in self.cluster.system.describe():
            if info.restarts > self.cluster.crashes.get(info.path, 0):
                raise ViolationError("no component restarts by itself", f"{info.path} has restarted")

    def _counts(self) -> Counter[str]:
        counts = Counter(self.trace.faults)
        counts["seconds to settle"] = round(self.settled)
        for name, checker in self.checkers.items():
            counts[f"{name} checked"] = checker.checked
        return counts


def _detail(obj: Any) -> tuple[object, ...]:
    """The details of an object that help a person who reads the log."""
    if obj is None:
        return ()
    leaving = "leaving" if obj.metadata.deletion_timestamp is not None else ""
    if isinstance(obj, Pod):
        return obj.status.phase, obj.status.message, obj.spec.node_name, leaving
    if isinstance(obj, (Deployment, ReplicaSet)):
        return obj.spec.replicas, obj.status.available_replicas, leaving
    if isinstance(obj, Job):
        return obj.status.active, obj.status.succeeded, obj.status.failed, leaving
    return (leaving,)
