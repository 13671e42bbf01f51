"""The order of a member's actions and its disk's syncs."""

import asyncio
import random
from collections.abc import Sequence

import pytest

from kube.store.kv import Put
from kube.store.member import Member, MemberConfig, StartElection, fsync_and_resume_member
from kube.store.proposals import PendingProposal, PendingProposals
from kube.store.raft.config import Config
from kube.store.raft.messages import (
    AppendEntries,
    AppendResponse,
    Entry,
    Message,
    RequestVote,
    VoteResponse,
)
from kube.store.transport import Inbox
from kube.store.wal.segment import WalIdentity
from kube.store.wal.storage import WalStorage, build_bootstrap_snapshot
from kube.store.wal.syncer import InlineIoExecutor
from tests.clock import FakeClock
from tests.store.wal.conftest import SMALL, MemoryDisk


class Wire:
    """A transport that collects the sent messages."""

    def __init__(self) -> None:
        self.sent: list[Message] = []

    def attach(self, member: int, inbox: Inbox) -> None: ...

    def detach(self, member: int) -> None: ...

    def send(self, messages: Sequence[Message]) -> None:
        self.sent.extend(messages)

    def taken(self) -> list[Message]:
        sent, self.sent = self.sent, []
        return sent


class Nobody:
    """An observer that ignores all calls."""

    def __getattr__(self, _: str) -> object:
        return lambda *_: None


class World:
    def __init__(self, voters: tuple[int, ...] = (1, 2, 3)) -> None:
        self.disk = MemoryDisk()
        self.wire = Wire()
        self.proposals = PendingProposals(lambda _: None)
        self.storage = WalStorage.create(
            self.disk, WalIdentity(1, 1), random.Random(1), build_bootstrap_snapshot(voters), SMALL
        )
        self.member = self.begin()

    def begin(self) -> Member:
        return Member(
            MemberConfig(raft=Config(id=1, pre_vote=False)),
            self.storage,
            transport=self.wire,
            proposals=self.proposals,
            observer=Nobody(),  # type: ignore[arg-type]  # it has every method
            clock=FakeClock(),
            rng=random.Random(1),
        )

    async def do(self, *inputs: object) -> list[Message]:
        """Returns the number of sent messages."""
        if self.member.handle(inputs):  # type: ignore[arg-type]
            await fsync_and_resume_member(self.member, InlineIoExecutor())
        return self.wire.taken()

    async def lead(self) -> None:
        await self.do(StartElection())
        await self.do(VoteResponse(1, 2, 1, rejected=False))
        for peer in (2, 3):
            await self.do(AppendResponse(1, peer, 1, self.storage.last_index()))
        assert self.member.leads

    def proposal(self, key: bytes) -> PendingProposal:
        future = asyncio.get_running_loop().create_future()
        proposal = PendingProposal(Put(key, b"v"), 10, None, future, 100)
        proposal.owner = self.member
        return proposal


@pytest.fixture
async def world() -> World:
    return World()


APPEND = AppendEntries(1, 2, 1, 0, 0, (Entry(1, 1, None), Entry(1, 2, Put(b"k", b"v"), 2)), 2)


async def test_a_follower_acknowledges_and_applies_entries_only_after_they_are_on_disk(world: World) -> None:
    assert world.member.handle([APPEND])
    assert world.wire.taken() == []
    assert world.member.applied_index == 0
    await fsync_and_resume_member(world.member, InlineIoExecutor())
    assert [type(message) for message in world.wire.taken()] == [AppendResponse]
    assert world.member.machine.kv.live[b"k"].value == b"v"


async def test_a_vote_is_on_disk_before_it_is_sent(world: World) -> None:
    assert world.member.handle([RequestVote(1, 3, 1, 0, 0)])
    assert world.wire.taken() == []
    await fsync_and_resume_member(world.member, InlineIoExecutor())
    assert [(message.to, message.rejected) for message in world.wire.taken()] == [(3, False)]  # type: ignore[union-attr]
    after = WalStorage.open(world.disk.copy(), WalIdentity(1, 1), random.Random(1), SMALL)
    assert (after.hard_state.term, after.hard_state.vote) == (1, 3)


async def test_a_leader_sends_its_appends_while_its_own_disk_syncs(world: World) -> None:
    await world.lead()
    world.wire.taken()
    proposal = world.proposal(b"k")
    assert world.member.handle([proposal])
    assert {message.to for message in world.wire.taken() if type(message) is AppendEntries} == {2, 3}
    await fsync_and_resume_member(world.member, InlineIoExecutor())
    assert not proposal.future.done()
    await world.do(AppendResponse(1, 2, 1, world.storage.last_index()))
    assert (await proposal.future).revision == 2


async def test_committed_entries_do_not_wait_for_new_ones(world: World) -> None:
    await world.lead()
    first, second = world.proposal(b"k"), world.proposal(b"l")
    await world.do(first)
    committed = AppendResponse(1, 2, 1, world.storage.last_index())
    assert world.member.handle([committed, second])
    assert first.future.done()
    assert not second.future.done()
    await fsync_and_resume_member(world.member, InlineIoExecutor())


async def test_one_sync_covers_all_entries_that_arrived_during_another_one() -> None:
    world = World((1,))
    await world.do(StartElection())
    syncs = 0

    def count(what: str) -> bool:
        nonlocal syncs
        syncs += what == "sync"
        return False

    world.disk.fail = count
    proposals = [world.proposal(b"k%d" % number) for number in range(50)]
    await world.do(*proposals)
    assert all(proposal.future.done() for proposal in proposals)
    assert syncs <= 3  # one sync, and two for another segment


async def test_a_member_accepts_no_input_before_its_work_is_settled(world: World) -> None:
    assert world.member.handle([APPEND])
    with pytest.raises(AssertionError, match="is still working"):
        world.member.handle([])


async def test_many_entries_are_applied_in_batches_after_a_start(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    world = World((1,))
    await world.do(StartElection())
    for number in range(30):
        await world.do(*(world.proposal(b"k%d" % (number * 10 + each)) for each in range(10)))
    world.storage.close()
    world.storage = WalStorage.open(world.disk, WalIdentity(1, 1), random.Random(1), SMALL)
    monkeypatch.setattr("kube.store.member.APPLY_BATCH_SIZE", 50)
    member = world.begin()
    member.raft.config = Config(id=1, max_entries_per_ready=20)
    turns = 0
    unsettled = member.handle([])
    while unsettled:
        turns += 1
        before = member.applied_index
        unsettled = member.resume_after_storage_sync()
        assert member.applied_index - before <= 70
    assert turns >= 4
    assert len(member.machine.kv.live) >= 290  # the next leader commits the last entries
