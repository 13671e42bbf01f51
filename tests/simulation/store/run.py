"""One run of a whole store under faults that a seed decides, with every invariant checked.
``tests.simulation.seeds`` runs many.
"""

import asyncio
import logging
from collections import Counter
from collections.abc import Callable
from functools import partial

from kube.base.chance import SeededRandom
from kube.base.concurrency.tasks import TaskOwner
from kube.simulation import loop
from kube.store.config import StoreConfig
from kube.store.errors import CompactedError
from kube.store.kv import Put
from kube.store.raft.messages import RaftSnapshot
from tests.simulation.outcome import Outcome
from tests.simulation.store.checkers.consistency import check_history
from tests.simulation.store.checkers.leases import check_gone, check_leases, overtime
from tests.simulation.store.checkers.raft import RaftChecker, check_hashes
from tests.simulation.store.checkers.replay import Replay
from tests.simulation.store.checkers.violation import ViolationError
from tests.simulation.store.checkers.watch import check_complete, check_watch
from tests.simulation.store.faults import FASTEST, Faults
from tests.simulation.store.history import History
from tests.simulation.store.store import SimulatedStore
from tests.simulation.store.watchers import WatchClient
from tests.simulation.store.witness import Onlooker
from tests.simulation.store.workload import Client, Pace
from tests.simulation.store.world import Shape, World
from tests.simulation.trace import Trace

SHAPES = (Shape.MEMORY, Shape.DIRECTORY, Shape.STANDALONE, Shape.STANDALONE)
INITIAL = RaftSnapshot(1, 1)
"""The log of each member of a standalone store begins with this snapshot."""
TIMEOUT = 30.0
"""Seconds of simulated time within which a store must serve again after the last fault."""
OUTLIVED = 0.12
"""The share of runs that wait until every lease has ended, which takes half as long as the rest of the
run.
"""


def run_seed(seed: int, log: Callable[[str], None] | None = None, *, judged: bool = True) -> Outcome:
    """Implements ``tests.simulation.outcome.RunSeed``."""
    # The actor runtime would print a traceback for each injected crash. SimulatedMember reports the other errors.
    logger = logging.getLogger("kube.user")
    level = logger.level
    logger.setLevel(logging.CRITICAL)
    try:
        return loop.run(_Run(seed, log, judged=judged).main())
    finally:
        logger.setLevel(level)


class _Run:
    def __init__(self, seed: int, log: Callable[[str], None] | None, *, judged: bool) -> None:
        self.seed = seed
        self.log = log
        self.judged = judged
        self.outlived = 0
        self.chance = SeededRandom(seed)
        self.plan = self.chance.fork("plan")

    async def main(self) -> Outcome:
        running = asyncio.get_running_loop()
        self.trace = Trace(running.time, self.log)
        self.shape = self.plan.choice(SHAPES)
        self.history = History()
        self.replay = Replay()
        self.checker = RaftChecker(
            running.time, self.replay, INITIAL if self.shape is Shape.STANDALONE else None
        )
        self.onlooker = Onlooker()
        self.world = World(
            self.shape,
            _config(self.plan),
            self.chance,
            self.trace,
            self.checker if self.judged else self.onlooker,
        )
        self.cluster = SimulatedStore(self.world)
        self.world.append_entries = self.plan.choice((1, 4, 1024, 1024))
        await self.cluster.start()
        clients, watchers = self._clients(), self._watchers()
        everybody: list[Client | WatchClient] = [*clients, *watchers]
        async with TaskOwner("clients") as owner:
            for each in everybody:
                owner.start(each.run(), name=f"client {each.number}")
            await self._trouble(self.plan.choice((4.0, 6.0, 10.0)))
            for each in everybody:
                each.stopping = True
            await self._settle(clients[0], watchers)
            if self.chance.fork("leases").random() < OUTLIVED:
                await self._outlive_leases()
        await self.cluster.stop()
        self.world.check()
        self._trace_history()
        counts: Counter[str] = Counter()
        if self.judged:
            self._judge()
            counts = self._counts()
        return Outcome(self.seed, self.trace.digest, running.time(), self.trace.events, dict(counts))

    def _trace_history(self) -> None:
        """Add every request and answer of every client to the trace."""
        for operation in self.history.operations:
            self.trace.event("operation", operation)
        for watch in self.history.watches:
            self.trace.event("watch", watch.client, watch.responses, watch.error)

    def _judge(self) -> None:
        check_history(self.history, self.replay)
        check_leases(self.history, self.replay, self.checker.times, fastest=FASTEST)
        for watch in self.history.watches:
            check_watch(watch, self.replay)

    def _clients(self) -> list[Client]:
        plan = self.plan
        pace = Pace(think=(0.0, plan.choice((0.05, 0.15, 0.3))), timeout=plan.choice((0.0, 0.0, 0.4)))
        return [
            Client(
                number,
                partial(self.cluster.store, number),
                self.history,
                self.chance.fork(f"client {number}"),
                trace=self.trace,
                pace=pace,
            )
            for number in range(1, 1 + plan.choice((2, 4, 5)))
        ]

    def _watchers(self) -> list[WatchClient]:
        return [
            WatchClient(
                100 + number,
                partial(self.cluster.store, number),
                self.history,
                self.chance.fork(f"watcher {number}"),
                trace=self.trace,
                newest=self._newest,
                compacted=self._compacted,
            )
            for number in range(3)
        ]

    def _newest(self) -> int:
        """The newest revision that a watch may have seen. A member that waits for its disk may already have
        applied entries and sent events that the checker finds in its log only later.
        """
        running = [member.machine.kv.revision for member in self.world.members.values() if member is not None]
        seen = self.replay.state.revision if self.judged else self.onlooker.revision
        return max(seen, self.history.acknowledged, *running)

    def _compacted(self) -> int:
        return self.replay.state.compact_revision if self.judged else self.onlooker.compact_revision

    async def _trouble(self, seconds: float) -> None:
        """Cause faults for so many seconds, then end them."""
        running = asyncio.get_running_loop()
        calm = self.plan.choice((0.4, 1.0, 2.0))
        faults = Faults(self.cluster, self.chance.fork("faults"), self.trace, calm=calm)
        async with TaskOwner("faults") as owner:
            owner.start(faults.run(), name="faults")
            end = running.time() + seconds
            while running.time() < end:
                await asyncio.sleep(0.5)
                self.world.check()
                if owner.failure is not None:
                    raise owner.failure
        await faults.stop()
        await self._until_up()
        await self.cluster.reconcile(running.time() + TIMEOUT)

    async def _until_up(self) -> None:
        """Wait until every machine runs and every change of members is finished."""
        running = asyncio.get_running_loop()
        deadline = running.time() + TIMEOUT
        while len(self.world.tasks) or None in self.world.members.values():
            self.world.check()
            if running.time() > deadline:
                raise ViolationError("progress once faults stop", f"members are down: {self.world.hosts}")
            await asyncio.sleep(0.1)

    def _counts(self) -> Counter[str]:
        counts = Counter(self.trace.faults)
        operations, watches = self.history.operations, self.history.watches
        counts[f"runs in {self.shape.value}"] += 1
        counts["operations"] = len(operations)
        counts["unknown"] = sum(each.unknown for each in operations)
        counts["answered"] = sum(each.answered for each in operations)
        counts["watches"] = len(watches)
        counts["watch events"] = sum(len(each.batch.events) for watch in watches for each in watch.responses)
        counts["watches compacted"] = sum(isinstance(each.error, CompactedError) for each in watches)
        counts["entries"] = self.replay.index
        counts["leases outlived"] = self.outlived
        counts["terms"] = len(self.checker.leaders)
        counts["steps"] = self.checker.steps
        counts["snapshots installed"] = self.checker.installed
        return counts

    async def _settle(self, client: Client, watchers: list[WatchClient]) -> None:
        """After the faults, a write must succeed, reach every member, and be seen by every watch."""
        running = asyncio.get_running_loop()
        cluster = self.cluster
        deadline = running.time() + TIMEOUT
        while True:
            self.world.check()
            result = await client.ask(Put(b"last", b"last-%d" % self.history.next()))
            revision = int(getattr(result, "revision", 0))
            if revision:
                break
            if running.time() > deadline:
                raise ViolationError("progress once faults stop", f"no write was acknowledged: {result!r}")
            await asyncio.sleep(0.1)
        while not self._all_have(revision):
            self.world.check()
            await cluster.reconcile(deadline)  # a forwarded change of members may have come late
            if running.time() > deadline:
                behind = {id_: member and member.applied_index for id_, member in self.world.members.items()}
                raise ViolationError("progress once faults stop", f"members do not catch up: {behind}")
            await asyncio.sleep(0.1)
        if self.judged:
            running_members = [member for member in self.world.members.values() if member is not None]
            for member in running_members:
                self.checker.compare_whole(member)
            check_hashes(running_members)
        for watcher in watchers:
            if not await watcher.drain(revision) and watcher.record is not None:
                check_complete(watcher.record, revision)

    async def _outlive_leases(self) -> None:
        """Nothing renews the leases any more, so each must end in time on every member."""
        running = asyncio.get_running_loop()
        deadline = running.time() + TIMEOUT
        leader, since = 0, 0.0
        last = max(max(each.begin, each.end) for each in self.history.operations)
        self.outlived = len(self._leases())
        while leases := self._leases():
            self.world.check()
            now = running.time()
            if self.world.leader != leader:
                leader, since = self.world.leader, max(now, last)
            if now > deadline:
                raise ViolationError(
                    "progress once faults stop", f"there are leases, and no lasting leader: {leases}"
                )
            check_gone(leases, since=since, now=now, overtime=overtime(self.world.config))
            await asyncio.sleep(0.2)

    def _leases(self) -> dict[int, int]:
        """The granted seconds of every lease on any member, by id."""
        lessors = [member.machine.lessor for member in self.world.members.values() if member is not None]
        return {lease: lessor.get(lease).ttl for lessor in lessors for lease in lessor.ids()}

    def _all_have(self, revision: int) -> bool:
        return all(
            member is not None and member.machine.kv.revision >= revision and not member.unsettled
            for member in self.world.members.values()
        )


def _config(plan: SeededRandom) -> StoreConfig:
    return StoreConfig(
        replicas=plan.choice((1, 3, 3, 3, 5)),
        tick=0.1,
        request_timeout=2.0,
        snapshot_entries=plan.choice((15, 40, 10_000)),
        catch_up_entries=plan.choice((0, 5, 15)),
    )
