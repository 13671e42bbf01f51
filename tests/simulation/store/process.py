"""One process of a simulated store, with its members as actors, its clock, its disks and its machine's
power.
"""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial

from msgspec.structs import replace

from kube.actors.runtime.supervision import Restart, Supervision
from kube.actors.runtime.system import ActorSystem
from kube.actors.store_member import StoreMember
from kube.base.backoff import Backoff
from kube.base.chance import SeededRandom
from kube.base.concurrency.tasks import TaskOwner
from kube.etcd.member.reconfiguration import StandaloneStore
from kube.etcd.member.standalone import MemberClientRequestHandler
from kube.store.local import LocalStore
from kube.store.member import Input, Member, Tick
from kube.store.raft.messages import RaftSnapshot
from kube.store.wal.directory import StoreDirectory
from kube.store.wal.log import WalOptions
from kube.store.wal.rebuild import open_or_rebuild_members
from kube.store.wal.segment import WalIdentity
from kube.store.wal.storage import StorageOptions
from tests.simulation.clocks import SkewedClock
from tests.simulation.store.disk import Platter, Power, PowerLossError, SimulatedDisk, SimulatedSyncer
from tests.simulation.store.network import SimulatedNetwork
from tests.simulation.store.peers import Fabric
from tests.simulation.store.witness import SimulatedCrashError, WitnessedStorage, WitnessedWalStorage
from tests.simulation.store.world import CrashPoint, Host, Shape, World

CLUSTER_ID = 1
EPOCH = 1_700_000_000.0
SMALL = StorageOptions(
    wal=WalOptions(segment_bytes=4096, allocation=2048, reserve=1024), snapshot_bytes=3000, piece_bytes=512
)
"""Sizes so small that a run of some seconds begins new segments and writes snapshots."""
EXPECTED = (SimulatedCrashError, PowerLossError, OSError, asyncio.CancelledError)
"""The errors with which a member may fail."""


class SimulatedMember(StoreMember):
    """A member that can be paused, and that reports every step to the witness."""

    def __init__(self, process: Process, member: int) -> None:
        assert process.store is not None
        super().__init__(process.store, member)
        self._process = process
        self._power = process.power
        self._number = member

    def _start_member(self) -> None:
        self._guard(super()._start_member)
        assert self._member is not None
        self._process.member_started(self._member, self)

    def receive_batch(self, messages: list[Input]) -> Awaitable[None] | None:
        world = self._process.world
        if not self._power.on or self._process.retired:
            return None
        if world.hosts[self._number] is Host.PAUSED:
            world.held[self._number].extend(messages)
            return None
        world.crash_now(self._number, CrashPoint.BETWEEN)
        return self._guard(partial(self._handle, messages))

    def _handle(self, messages: list[Input]) -> Awaitable[None] | None:
        waiting = super().receive_batch(messages)
        if waiting is not None:
            return self._settle(waiting)
        self._handled()
        return None

    async def _settle(self, waiting: Awaitable[None]) -> None:
        try:
            await waiting
        except EXPECTED:
            raise
        except Exception as error:
            self._process.world.failed(error)
            raise
        self._guard(self._handled)

    def _handled(self) -> None:
        world = self._process.world
        assert self._member is not None
        if self._power.on:
            world.watched(world.witness.handled, self._member)
            world.crash_now(self._number, CrashPoint.AFTER_SEND)

    def _guard(self, work: Callable[[], Awaitable[None] | None]) -> Awaitable[None] | None:
        """Report every error that the simulation has not caused."""
        try:
            return work()
        except EXPECTED:
            raise
        except Exception as error:
            self._process.world.failed(error)
            raise


class Process:
    """``store`` is None while the process is down. The data on its disks remains."""

    def __init__(self, world: World, number: int, members: tuple[int, ...], *, joins: bool = False) -> None:
        """With ``joins``, the member begins without data and gets it from the others."""
        self.world = world
        self.number = number
        self.members = members
        self.chance = world.chance.fork(f"process {number}")
        self.clock = SkewedClock(EPOCH)
        self.store: LocalStore | None = None
        self.power = Power(self.chance, self._lost)
        self.platters = {member: Platter() for member in members}
        self.starts = 0
        self.retired = False
        """The member was removed, so the process does not start again."""
        self._joins = joins
        self._restarting = False
        self._damaged: list[int] = []
        self._publishing: TaskOwner | None = None
        self._system: ActorSystem | None = None
        self._actors: dict[int, SimulatedMember] = {}

    # ---- start and stop

    async def start(self) -> None:
        """Raises PowerLossError, OSError."""
        world, chance = self.world, self.chance.fork(f"start {self.starts}")
        self.power = Power(chance.fork("power"), self._lost)
        directory = None if world.shape is Shape.MEMORY else self._open(chance)
        self.starts += 1
        network = world.network
        if isinstance(network, Fabric):
            config = replace(world.config, replicas=1)  # of this process
            endpoint = network.endpoint(self.number)
            front = MemberClientRequestHandler(
                config,
                self.clock,
                chance.fork("store"),
                member=self.number,
                cluster=CLUSTER_ID,
                network=endpoint,
                directory=directory,
            )
            self.store = StandaloneStore(
                config, self.clock, chance.fork("ids"), front, endpoint, health_interval=0.0
            )
            network.reconnect(self.number)
        else:
            assert isinstance(network, SimulatedNetwork)
            self.store = LocalStore(world.config, self.clock, chance.fork("store"), network, directory)
            if directory is None:
                self._watch_memory(self.store)
        quick = Supervision(
            backoff=Backoff(initial=0.02, cap=2.0, factor=2.0, jitter=1.0), max_restarts=1_000_000
        )
        self._system = ActorSystem(
            clock=self.clock,
            rng=chance.fork("actors"),
            supervision=quick,
            stopwatch=asyncio.get_running_loop().time,
        )
        for member in self.members:
            await self.boot(member)
        if isinstance(self.store, StandaloneStore) and self._joins:
            # A member counts as not started until it has published its name.
            self._publishing = TaskOwner(f"publish {self.number}")
            told = self.store.front.publish_attributes(f"member-{self.number}", ())
            self._publishing.start(told, name="publish")

    def _watch_memory(self, store: LocalStore) -> None:
        for replica in store.front.all_replicas():
            self.world.witness.begins(replica.id, None)
            replica.storage = WitnessedStorage(
                replica.id, replica.storage, self.world.witness, self._before_save
            )

    def _open(self, chance: SeededRandom) -> StoreDirectory:
        world = self.world
        storages: dict[int, WitnessedWalStorage] = {}
        disks = {
            member: SimulatedDisk(f"/member-{member}", self.platters[member], self.power, world.trace)
            for member in self.members
        }
        if self.starts and len(disks) > 1:
            self._damage_and_rebuild(disks)
        for member, disk in disks.items():
            identity = WalIdentity(CLUSTER_ID, member)
            rng = chance.fork(f"disk {member}")
            if self.starts == 0:
                first = RaftSnapshot() if self._joins else world.first
                storage = WitnessedWalStorage.create(disk, identity, rng, first, SMALL)
                world.witness.begins(member, first)
            else:
                storage = WitnessedWalStorage.open(disk, identity, rng, SMALL)
            assert isinstance(storage, WitnessedWalStorage)
            storage.watch(world.witness, self._before_save)
            storages[member] = storage
        syncers = {
            member: SimulatedSyncer(self.power, chance.fork(f"syncer {member}"), world.trace)
            for member in self.members
        }
        snapshots = SimulatedSyncer(self.power, chance.fork("snapshots"), world.trace)
        return StoreDirectory(CLUSTER_ID, storages, syncers, snapshots, path=f"/process-{self.number}")

    def _damage_and_rebuild(self, disks: dict[int, SimulatedDisk]) -> None:
        """Often damages a minority of the members. The power may fail again while they are rebuilt."""
        world, chance = self.world, self.chance
        if not self._damaged and chance.random() < 0.7:
            self._damaged = chance.sample(self.members, len(self.members) // 2)
            for member in self._damaged:
                world.trace.fault("damaged member", member)
                self.platters[member].damage(chance)
            self.power.fuse = chance.randrange(20 * len(disks), 60 * len(disks))
        storages = open_or_rebuild_members(disks, CLUSTER_ID, chance, SMALL)
        self.power.fuse = None
        for member, storage in storages.items():
            if member in self._damaged:
                world.witness.rebuilt(member, storage)
            storage.close()
        self._damaged = []

    def _before_save(self, member: int) -> None:
        self.world.crash_now(member, CrashPoint.BEFORE_SAVE)

    async def stop(self) -> None:
        """Stop the store, and let its members finish their work."""
        store, self.store = self.store, None
        system, self._system = self._system, None
        if self._publishing is not None:
            await self._publishing.aclose()
        if system is not None:
            await system.stop()
        if store is not None:
            await store.aclose()

    # ---- power

    def _lost(self) -> None:
        """The power has failed: from this moment, nothing is sent, received, written or answered."""
        world = self.world
        world.trace.fault("power loss", self.number)
        if self.retired:
            return
        for member in self.members:
            world.members[member] = None
            world.hosts[member] = Host.OFF
            world.held[member].clear()
            if isinstance(world.network, Fabric):
                world.network.gone(member)
            else:
                world.network.detach(member)
        if self.starts and not self._restarting:
            self._restarting = True
            world.tasks.start(self._restart(), name=f"restart {self.number}")

    async def _restart(self) -> None:
        """End the rest of the old process, and start a new one after a while. The power may fail again
        meanwhile.
        """
        while not self.retired:
            await self.stop()
            await asyncio.sleep(0.05 + 0.8 * self.chance.random())
            try:
                await self.start()
            except PowerLossError:
                continue
            except OSError as error:
                self.world.trace.event("start failed", self.number, str(error))
                self.power.on = False
                continue
            if self.power.on:
                break
        self._restarting = False

    # ---- members

    async def boot(self, member: int) -> None:
        """Start a member, or restart it if its actor still exists."""
        assert self._system is not None
        if member in self._actors:
            await self._system.stop_actor(self._actors[member].context.self_ref)
        await self._system.start(
            lambda: SimulatedMember(self, member), name=f"store-{member}", restart=Restart.ON_FAILURE
        )

    async def shut_down(self, member: int) -> None:
        """Stop a member and let it finish its work. ``boot`` starts it again."""
        assert self._system is not None
        world = self.world
        actor = self._actors[member]
        world.hosts[member] = Host.DOWN
        await self._system.stop_actor(actor.context.self_ref)
        world.members[member] = None
        world.held[member].clear()

    def pause(self, member: int) -> None:
        if self.world.hosts[member] is Host.RUNNING:
            self.world.hosts[member] = Host.PAUSED

    def resume(self, member: int) -> None:
        """Handle the messages that have arrived meanwhile. Missed ticks are not repeated."""
        world = self.world
        if world.hosts[member] is not Host.PAUSED:
            return
        world.hosts[member] = Host.RUNNING
        held, world.held[member] = world.held[member], []
        tell = self._actors[member].context.self_ref.tell
        for message in held:
            if not isinstance(message, Tick):
                tell(message)

    def member_started(self, member: Member, actor: SimulatedMember) -> None:
        world = self.world
        if not self.power.on or self.retired:
            return
        self._actors[member.id] = actor
        world.members[member.id] = member
        world.hosts[member.id] = Host.RUNNING
        raft = member.raft
        raft.config = replace(raft.config, max_entries_per_message=world.append_entries)
        world.trace.event("started", member.id, member.raft.term, member.raft.log.last_index)
        world.watched(world.witness.started, member)
