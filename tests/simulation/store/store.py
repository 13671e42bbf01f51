"""Whole simulated stores, whose members share one process or have separate ones.

``LocalStore``, ``StandaloneStore``, the members' actors and ``WalStorage`` are the real ones. Network, disks,
power and clocks are simulated.
"""

import asyncio

from kube.etcd.member.reconfiguration import StandaloneStore
from kube.store.errors import NoLeaderError, StoreError
from kube.store.local import LocalStore
from kube.store.membership import MemberTable
from tests.simulation.store.peers import Fabric
from tests.simulation.store.process import Process
from tests.simulation.store.world import Host, Shape, World


class SimulatedStore:
    """The processes of a store. A supervisor restarts a crashed member, and a machine without
    power starts again after a while.
    """

    def __init__(self, world: World) -> None:
        self.world = world
        if world.shape is Shape.STANDALONE:
            self.processes = {member: Process(world, member, (member,)) for member in world.members}
        else:
            self.processes = {1: Process(world, 1, tuple(world.members))}
        self._added = 0

    # ---- the run

    async def start(self) -> None:
        for process in self.processes.values():
            await process.start()
        for process in self.processes.values():
            assert process.store is not None
            await self._ready(process.store)

    async def _ready(self, store: LocalStore) -> None:
        """Wait until the store serves. Members in several processes may need more than one election."""
        for _ in range(10):
            self.world.check()
            try:
                await store.ready()
            except NoLeaderError:
                continue
            return
        self.world.check()
        await store.ready()

    async def stop(self) -> None:
        await self.world.tasks.aclose()
        for process in self.processes.values():
            await process.stop()

    def store(self, client: int) -> LocalStore | None:
        """The store for a client's requests, or None while its machine is down."""
        processes = tuple(self.processes.values())
        return processes[client % len(processes)].store

    def process_of(self, member: int) -> Process:
        return self.processes.get(member) or next(iter(self.processes.values()))

    # ---- changes of members

    async def add_member(self, at: Process) -> None:
        """Add a learner on a new machine, as a client of ``at`` would. Raises StoreError."""
        assert isinstance(at.store, StandaloneStore)
        self._added += 1
        info = await at.store.add_member((f"http://added-{self._added}:2380",), learner=True)
        self.world.trace.fault("members added", info.id)
        await self._join(info.id)

    async def _join(self, member: int) -> None:
        if member in self.processes:
            return
        process = Process(self.world, member, (member,), joins=True)
        self.processes[member] = process
        self.world.members[member] = None
        self.world.hosts[member] = Host.OFF
        self.world.held[member] = []
        await process.start()

    async def remove_member(self, at: Process, member: int) -> None:
        """Remove a member as a client of ``at`` would, and then its machine. Raises StoreError."""
        assert isinstance(at.store, StandaloneStore)
        await at.store.remove_member(member)
        self.world.trace.fault("members removed", member)
        while not self._known_to_be_removed(member):  # noqa: ASYNC110  # as an operator would look
            await asyncio.sleep(0.1)
        await self._retire(member)

    def _known_to_be_removed(self, member: int) -> bool:
        """Whether a majority of the remaining members has applied the removal. If one of two members remains,
        it may need the vote of the other until then.
        """
        running = [each for each in self.world.members.values() if each is not None and not each.unsettled]
        tables = {each.id: each.machine.members for each in running}
        newest = max(
            tables.values(), key=lambda table: (len(table.removed), len(table.members)), default=MemberTable()
        )
        knowing = [each for each in newest.voters if each.id in tables and member in tables[each.id].removed]
        return len(knowing) > len(newest.voters) // 2

    async def _retire(self, member: int) -> None:
        process = self.processes.pop(member, None)
        if process is None:
            return
        assert isinstance(self.world.network, Fabric)
        self.world.network.gone(member)
        for table in (self.world.members, self.world.hosts, self.world.held):
            table.pop(member, None)
        process.retired = True
        await process.stop()

    async def reconcile(self, deadline: float) -> None:
        """After the faults, give every member of the store a machine, and no other, because some changes of
        members may have got no answer.

        Raises the store's error if it has not listed its members by ``deadline``, a time of the loop.
        """
        if self.world.shape is not Shape.STANDALONE:
            return
        wanted = await self._told(deadline)
        for member in [member for member in self.processes if member not in wanted]:
            while not self._known_to_be_removed(member) and asyncio.get_running_loop().time() < deadline:  # noqa: ASYNC110  # as an operator would look
                await asyncio.sleep(0.1)
            if self._known_to_be_removed(member):
                await self._retire(member)
        for member in wanted:
            await self._join(member)

    async def _told(self, deadline: float) -> tuple[int, ...]:
        """The ids of all current members. Raises StoreError."""
        running = asyncio.get_running_loop()
        while True:
            for process in tuple(self.processes.values()):
                assert isinstance(process.store, StandaloneStore)
                self.world.check()
                try:
                    return tuple([info.id for info in await process.store.members()])
                except StoreError:
                    if running.time() > deadline:
                        raise
