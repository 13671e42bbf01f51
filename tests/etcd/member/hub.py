"""Members that run independently, as if in separate processes, but in one event loop. Queues are the network
between them.
"""

import asyncio
import random
from collections.abc import Callable, Sequence
from typing import Any

from kube.actors.runtime.ref import Ref
from kube.actors.runtime.system import ActorSystem
from kube.actors.store_member import StoreMember
from kube.base.chance import SeededRandom
from kube.base.clock import StallTolerantClock, SystemClock
from kube.etcd.member.reconfiguration import StandaloneStore
from kube.etcd.member.standalone import MemberClientRequestHandler, create_memory_storage
from kube.etcd.peer.network import NonRaftMessage, PeerDisconnected
from kube.store.administration import MemberInfo
from kube.store.config import StoreConfig
from kube.store.membership import MemberTable
from kube.store.raft.messages import InstallSnapshot, Message
from kube.store.raft.storage import StableStorage
from kube.store.transport import Inbox, PeerUnreachable, SnapshotDeliveryReport

CLUSTER = 0xC1


class Hub:
    """``cut`` has the members that neither receive nor send anything. Messages for which ``lost`` returns
    True vanish without an error.
    """

    def __init__(self) -> None:
        self.inboxes: dict[int, Callable[[Any], bool]] = {}
        self.cut: set[int] = set()
        self.lost: Callable[[Any], bool] = lambda _: False
        self.said: list[NonRaftMessage] = []

    def reaches(self, from_: int, to: int) -> bool:
        return to in self.inboxes and not {from_, to} & self.cut

    def deliver(self, message: Any) -> None:
        """Each message is delivered in a separate turn of the event loop, in the order of sending."""
        if not self.lost(message):
            asyncio.get_running_loop().call_soon(self._arrive, message)

    def _arrive(self, message: Any) -> None:
        if self.reaches(message.from_, message.to):
            self.inboxes[message.to](message)

    def cut_off(self, member: int) -> None:
        self.cut.add(member)
        for other in self.inboxes:
            if other != member:
                self.inboxes[other](PeerDisconnected(member))
                self.inboxes[member](PeerDisconnected(other))


class HubNetwork:
    """Implements ``PeerNetwork`` for one member."""

    def __init__(self, hub: Hub, member: int) -> None:
        self._hub = hub
        self._member = member
        self.table = MemberTable()

    def attach(self, member: int, inbox: Inbox) -> None:
        self._hub.inboxes[member] = inbox

    def detach(self, member: int) -> None:
        self._hub.inboxes.pop(member, None)

    def send(self, messages: Sequence[Message]) -> None:
        for message in messages:
            reaches = self._hub.reaches(self._member, message.to)
            if reaches:
                self._hub.deliver(message)
            inbox = self._hub.inboxes.get(self._member)
            if inbox is None:
                continue
            if type(message) is InstallSnapshot:
                inbox(SnapshotDeliveryReport(message.to, reaches))
            elif not reaches:
                inbox(PeerUnreachable(message.to))

    def send_message(self, message: NonRaftMessage) -> bool:
        self._hub.said.append(message)
        if not self._hub.reaches(self._member, message.to):
            return False
        self._hub.deliver(message)
        return True

    def set_members(self, table: MemberTable) -> None:
        self.table = table

    def active_since(self, peer: int) -> float | None:
        return 0.0 if peer != self._member and self._hub.reaches(self._member, peer) else None


class World:
    def __init__(self) -> None:
        self.hub = Hub()
        self.guard = StallTolerantClock(SystemClock())
        self.system = ActorSystem(clock=self.guard, rng=SeededRandom(1))
        self.stores: dict[int, StandaloneStore] = {}
        self.refs: dict[int, Ref[Any]] = {}
        self.removed: list[int] = []

    async def start(
        self,
        table: MemberTable,
        member: int,
        *,
        seed: int = 0,
        storage: StableStorage | None = None,
        **options: Any,
    ) -> StandaloneStore:
        config = StoreConfig(tick=0.01, **options)
        network = HubNetwork(self.hub, member)
        front = MemberClientRequestHandler(
            config,
            self.guard,
            random.Random(seed or member),
            member=member,
            cluster=CLUSTER,
            network=network,
            storage=storage or create_memory_storage(table),
            on_removed=lambda: self.removed.append(member),
        )
        store = StandaloneStore(
            config, self.guard, random.Random(member), front, network, health_interval=0.0
        )
        name = f"store-{member}-{seed}"
        self.refs[member] = await self.system.start(lambda: StoreMember(store, member), name=name)
        self.stores[member] = store
        return store

    async def replace(self, member: int, *, seed: int) -> StandaloneStore:
        """Replaces the member by a new process with the content of its storage."""
        old = self.stores.pop(member)
        await self.system.stop_actor(self.refs[member])
        await old.aclose()
        return await self.start(MemberTable(), member, seed=seed, storage=old.front._local_replica.storage)

    async def leader(self, *without: int) -> StandaloneStore:
        """The member that all members except ``without`` know as the leader, including itself."""
        asked = [store for member, store in self.stores.items() if member not in without]
        async with asyncio.timeout(10):
            while True:
                for store in asked:
                    if store.front.serving and all(each.leader == store.member_id for each in asked):
                        return store
                await asyncio.sleep(0.002)

    def others(self, *stores: StandaloneStore) -> list[StandaloneStore]:
        return [each for each in self.stores.values() if each not in stores]

    async def aclose(self) -> None:
        await self.system.stop()
        for store in self.stores.values():
            await store.aclose()
        self.guard.stop()


def members(count: int) -> MemberTable:
    return MemberTable.from_members(
        MemberInfo(number, f"m{number}", (f"http://127.0.0.1:{number}",)) for number in range(1, count + 1)
    )
