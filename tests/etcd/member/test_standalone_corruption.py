"""Members of several processes ask each other for their hashes. In these tests, they share an event loop and
a network without losses.
"""

import asyncio
import random
from collections.abc import AsyncIterator, Callable, Sequence
from typing import Any

import msgspec
import pytest

from kube.etcd.member.standalone import MemberClientRequestHandler, create_memory_storage
from kube.store.administration import Alarm, AlarmType, MemberInfo
from kube.store.config import StoreConfig
from kube.store.errors import CorruptError
from kube.store.local import LocalStore
from kube.store.member import Member, Tick
from kube.store.membership import MemberTable
from kube.store.raft.messages import Message
from tests.clock import FakeClock


class Net:
    """The network of one member. A message arrives in the next turn of the event loop."""

    def __init__(self, inboxes: dict[int, Callable[[Any], bool]]) -> None:
        self._inboxes = inboxes

    def attach(self, member: int, inbox: Callable[[Any], bool]) -> None:
        self._inboxes[member] = inbox

    def detach(self, member: int) -> None:
        self._inboxes.pop(member, None)

    def send(self, messages: Sequence[Message]) -> None:
        for message in messages:
            self.send_message(message)

    def send_message(self, message: Any) -> bool:
        inbox = self._inboxes.get(message.to)
        return inbox is not None and inbox(message)

    def set_members(self, table: MemberTable) -> None:
        """All members are known from the start."""

    def active_since(self, peer: int) -> float | None:
        return 0.0 if peer in self._inboxes else None


class World:
    def __init__(self) -> None:
        self.clock = FakeClock()
        table = MemberTable(
            tuple(MemberInfo(number, peer_urls=(f"http://{number}",)) for number in (1, 2, 3))
        )
        inboxes: dict[int, Callable[[Any], bool]] = {}
        config = StoreConfig(replicas=1, tick=0.02, corrupt_check=60.0)
        self.fronts = {
            number: MemberClientRequestHandler(
                config,
                self.clock,
                random.Random(number),
                member=number,
                cluster=7,
                network=Net(inboxes),
                storage=create_memory_storage(table),
            )
            for number in (1, 2, 3)
        }
        self.members: dict[int, Member] = {}
        for number in self.fronts:
            self._start(number)

    def _start(self, number: int) -> None:
        mailbox: list[Any] = []

        def turn() -> None:
            inputs, mailbox[:] = list(mailbox), []
            self.members[number].handle(inputs)

        def submit(message: Any) -> bool:
            mailbox.append(message)
            if len(mailbox) == 1:
                asyncio.get_running_loop().call_soon(turn)
            return True

        self.members[number] = self.fronts[number].start_member(number, submit)

    async def settle(self, ticks: int = 0) -> None:
        for _ in range(ticks + 1):
            for _ in range(40):
                await asyncio.sleep(0)
            if ticks:
                for member in self.members.values():
                    member.handle([Tick()])

    async def leader(self) -> MemberClientRequestHandler:
        for _ in range(100):
            await self.settle(1)
            for front in self.fronts.values():
                if front.serving is not None:
                    await self.settle(5)
                    return front
        raise AssertionError("nobody leads")


@pytest.fixture
async def world() -> AsyncIterator[World]:
    made = World()
    yield made
    for front in made.fronts.values():
        await front.aclose()


def damage(member: Member) -> None:
    kv = member.machine.kv
    damaged = msgspec.structs.replace(kv.live[b"k"], content=b"damaged")
    kv.live[b"k"] = damaged
    kv.changes.tail[:] = [damaged if each.key == b"k" else each for each in kv.changes.tail]


def store_of(front: MemberClientRequestHandler) -> LocalStore:
    return LocalStore(front.config, FakeClock(), random.Random(1), front=front)


async def wrote(world: World) -> MemberClientRequestHandler:
    leader = await world.leader()
    put = asyncio.ensure_future(store_of(leader).put(b"k", b"v"))
    await world.settle(10)
    await put
    return leader


async def test_members_with_equal_hashes_raise_no_alarm(world: World) -> None:
    leader = await wrote(world)
    for front in world.fronts.values():
        assert await front.check_corruption() == ()
    assert leader.serving is not None
    assert leader.serving.machine.alarms == ()


async def test_the_leader_finds_different_members_and_raises_an_alarm(world: World) -> None:
    leader = await wrote(world)
    other = next(number for number in world.fronts if world.fronts[number] is not leader)
    damage(world.members[other])
    for _ in range(130):
        world.clock.advance(0.5)
        await world.settle(1)
    alarms = (Alarm(other, AlarmType.CORRUPT),)
    assert [member.machine.alarms for member in world.members.values()] == [alarms] * 3
    put = asyncio.ensure_future(store_of(leader).put(b"k", b"w"))
    await world.settle(5)
    with pytest.raises(CorruptError):
        await put


async def test_members_with_another_compacted_revision_are_not_compared(world: World) -> None:
    leader = await wrote(world)
    other = next(number for number in world.fronts if world.fronts[number] is not leader)
    damage(world.members[other])
    world.members[other].machine.kv.compact(2)
    assert await leader.check_corruption() == ()
