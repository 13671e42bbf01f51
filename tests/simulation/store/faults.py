"""Injects faults into a simulated store. A seed decides which, and when."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress

from kube.base.chance import SeededRandom
from kube.etcd.member.reconfiguration import StandaloneStore
from kube.store.errors import StoreError
from tests.simulation.store.disk import PowerLossError
from tests.simulation.store.network import CALM, Conditions
from tests.simulation.store.process import Process
from tests.simulation.store.store import SimulatedStore
from tests.simulation.store.world import CrashPoint, Host, Shape
from tests.simulation.trace import Trace

FASTEST = 2.0
"""The rate of a clock that runs fast."""
LEAST_MEMBERS = 2
MOST_MEMBERS = 6
_WEATHER = (
    Conditions(loss=0.02),
    Conditions(loss=0.2),
    Conditions(slow=0.3, slow_delay=0.3),
    Conditions(slow=0.1, slow_delay=1.5),
    Conditions(duplicate=0.2),
    Conditions(duplicate=0.1, slow=0.2, loss=0.05),
)


class Faults:
    """Causes one fault after the other, with a pause after each."""

    def __init__(self, cluster: SimulatedStore, chance: SeededRandom, trace: Trace, *, calm: float) -> None:
        """``calm``: the longest pause between two faults, in seconds."""
        self._cluster = cluster
        self._world = cluster.world
        self._chance = chance
        self._trace = trace
        self._calm = calm
        on_disk = self._world.shape is not Shape.MEMORY
        self._kinds: tuple[tuple[int, Callable[[], Awaitable[None]]], ...] = (
            (4, self._partition),
            (4, self._weather),
            (3, self._pause),
            (5, self._crash),
            (0 if self._world.shape is Shape.STANDALONE else 1, self._shut_down),
            (1, self._skew),
            (4 if on_disk else 0, self._lose_power),
            (2 if on_disk else 0, self._trouble_disk),
            (2, self._move_leader),
            (2, self._overthrow),
            (5 if self._world.shape is Shape.STANDALONE else 0, self._change_members),
        )

    async def run(self) -> None:
        kinds = [each for weight, each in self._kinds for _ in range(weight)]
        while True:
            await asyncio.sleep(self._calm * self._chance.random())
            await self._chance.choice(kinds)()

    async def stop(self) -> None:
        """End all faults, and start every member that is down."""
        cluster = self._cluster
        self._world.calm()
        self._world.network.heal()
        self._world.network.conditions = CALM
        for process in cluster.processes.values():
            process.clock.rate = 1.0
            process.power.fuse = None
            process.power.io_errors = 0
            process.power.slow = 0.0
            for platter in process.platters.values():
                platter.capacity = None
        for member, host in self._world.hosts.items():
            process = cluster.process_of(member)
            if host is Host.PAUSED:
                process.resume(member)
            elif host is Host.DOWN:
                await process.boot(member)

    # ---- kinds

    def _pick_member(self) -> int:
        """A member, the leader more often than the others."""
        leader = self._world.leader
        if leader and self._chance.random() < 0.5:
            return leader
        return self._chance.choice(tuple(self._world.members))

    async def _partition(self) -> None:
        chance = self._chance
        members = tuple(self._world.members)
        if len(members) == 1:
            return
        if self._world.network.is_cut and chance.random() < 0.7:
            self._world.network.heal()
            self._trace.event("healed")
            return
        one = self._pick_member()
        side = [one] if chance.random() < 0.6 else [each for each in members if chance.random() < 0.5]
        both = chance.random() < 0.6
        inwards = chance.random() < 0.5
        for a in side:
            for b in members:
                if b in side:
                    continue
                if both or not inwards:
                    self._world.network.cut(a, b)
                if both or inwards:
                    self._world.network.cut(b, a)
        self._trace.fault("partition" if both else "partition one way", *side)

    async def _weather(self) -> None:
        network = self._world.network
        network.conditions = CALM if network.conditions is not CALM else self._chance.choice(_WEATHER)
        self._trace.event("weather", repr(network.conditions))

    async def _pause(self) -> None:
        cluster = self._cluster
        paused = [member for member, host in self._world.hosts.items() if host is Host.PAUSED]
        if paused:
            member = self._chance.choice(paused)
            cluster.process_of(member).resume(member)
            return
        member = self._pick_member()
        if self._world.hosts[member] is Host.RUNNING:
            cluster.process_of(member).pause(member)
            self._trace.fault("pause", member)

    async def _crash(self) -> None:
        self._world.crash(self._pick_member(), self._chance.choice(tuple(CrashPoint)))

    async def _shut_down(self) -> None:
        cluster = self._cluster
        down = [member for member, host in self._world.hosts.items() if host is Host.DOWN]
        if down:
            member = self._chance.choice(down)
            with suppress(PowerLossError):  # a machine that fails meanwhile comes back with all its members
                await cluster.process_of(member).boot(member)
            return
        member = self._pick_member()
        if self._world.hosts[member] is Host.RUNNING and self._world.members[member] is not None:
            self._trace.fault("shut down", member)
            await cluster.process_of(member).shut_down(member)

    async def _skew(self) -> None:
        clock = self._chance.choice(tuple(self._cluster.processes.values())).clock
        clock.rate = 1.0 if clock.rate != 1.0 else self._chance.choice((0.5, 0.9, 1.2, FASTEST))
        clock.step(self._chance.choice((-3600.0, -1.0, 1.0, 3600.0)))
        self._trace.fault("clock skew")

    async def _lose_power(self) -> None:
        """One machine, or sometimes every machine, loses its power: at once, or during one of its next disk
        operations.
        """
        chance = self._chance
        processes = tuple(self._cluster.processes.values())
        victims = processes if chance.random() < 0.2 else (chance.choice(processes),)
        for process in victims:
            if chance.random() < 0.3:
                process.power.cut()
            else:
                process.power.fuse = 1 + int(chance.random() * 60)

    async def _trouble_disk(self) -> None:
        """Make a disk full, broken or slow, or repair it."""
        chance = self._chance
        process = chance.choice(tuple(self._cluster.processes.values()))
        platter = process.platters[chance.choice(process.members)]
        if platter.capacity is not None or process.power.slow:
            platter.capacity = None
            process.power.slow = 0.0
            return
        roll = chance.random()
        if roll < 0.4:
            platter.capacity = platter.used + int(chance.random() * 3000)
        elif roll < 0.7:
            process.power.io_errors = 1
        else:
            process.power.slow = 1.5

    async def _move_leader(self) -> None:
        cluster = self._cluster
        leader = self._world.leader
        store = cluster.process_of(leader).store if leader else None
        if store is not None:
            target = self._chance.choice(tuple(self._world.members))
            self._trace.fault("leaders moved", leader, target)
            self._world.tasks.start(self._attempt(store.move_leader(target)), name="move leader")

    async def _change_members(self) -> None:
        """Ask any member to add or remove a member or to promote a learner. The store often refuses."""
        cluster, chance = self._cluster, self._chance
        up = [process for process in cluster.processes.values() if process.store is not None]
        if not up:
            return
        at = chance.choice(up)
        assert isinstance(at.store, StandaloneStore)
        learners = [info.id for info in at.store.front.table.members if info.is_learner]
        roll = chance.random()
        if learners and roll < 0.6:
            change = self._promote(at.store, chance.choice(learners))
        elif len(cluster.processes) >= MOST_MEMBERS or (
            roll > 0.7 and len(cluster.processes) > LEAST_MEMBERS
        ):
            change = self._remove(at, chance.choice(tuple(cluster.processes)), fail=chance.random() < 0.3)
        else:
            change = cluster.add_member(at)
        self._world.tasks.start(self._attempt(change), name="change members")

    async def _promote(self, store: StandaloneStore, learner: int) -> None:
        await store.promote_member(learner)
        self._trace.fault("members promoted", learner)

    async def _remove(self, at: Process, member: int, *, fail: bool) -> None:
        """With ``fail``, the remaining machines lose their power afterwards: they must start without the
        removed member.
        """
        await self._cluster.remove_member(at, member)
        for process in tuple(self._cluster.processes.values()) if fail else ():
            process.power.cut()

    async def _attempt(self, change: Awaitable[None]) -> None:
        """A change may be refused, or it may time out and happen all the same."""
        try:
            await change
        except StoreError as error:
            self._trace.event("refused", type(error).__name__)
        except PowerLossError:
            self._trace.event("the machine of a new member fails at once")

    async def _overthrow(self) -> None:
        """Cut a leader off while it appends entries, and let it return when the next leader fails.

        In such histories the finer rules of Raft matter (figures 7 and 8 of the paper).
        """
        cluster, chance = self._cluster, self._chance
        first = self._world.leader
        if not first or len(self._world.members) < 3 or self._world.network.is_cut:
            return
        together = chance.choice(tuple(self._world.members)) if chance.random() < 0.5 else first
        for other in self._world.members:
            if other not in (first, together):
                self._world.network.cut(first, other)
                self._world.network.cut(together, other)
                if chance.random() < 0.7:
                    self._world.network.cut(other, first)
                    self._world.network.cut(other, together)
        self._trace.fault("overthrow", first, together)
        for _ in range(12):
            await asyncio.sleep(0.3)
            if self._world.leader not in (0, first):
                break
        await asyncio.sleep(0.3 * chance.random())
        second = self._world.leader
        if second not in (0, first):
            process = cluster.process_of(second)
            if self._world.shape is Shape.STANDALONE and chance.random() < 0.5:
                process.power.cut()
            elif chance.random() < 0.5:
                process.pause(second)
            else:
                self._world.crash(second, chance.choice(tuple(CrashPoint)))
        self._world.network.heal()
