"""The order of a write's effects, and how simultaneous writers share batches."""

import asyncio
import random
from collections.abc import AsyncIterator, Sequence
from typing import Any

import pytest

from kube.actors.runtime.system import ActorSystem
from kube.actors.store_member import StoreMember, start_store_member_actors
from kube.base.clock import StallTolerantClock, SystemClock
from kube.store.apply import StateMachine
from kube.store.config import StoreConfig
from kube.store.kv import Put, WatchBatch
from kube.store.local import LocalStore


@pytest.fixture
async def system() -> AsyncIterator[ActorSystem]:
    guard = StallTolerantClock(SystemClock())
    guard.start()
    async with ActorSystem(clock=guard) as system:
        yield system
    guard.stop()


@pytest.fixture
async def store(system: ActorSystem) -> AsyncIterator[LocalStore]:
    store = LocalStore(StoreConfig(replicas=3), system.clock, random.Random(1))
    await start_store_member_actors(system, store)
    yield store
    await store.aclose()


async def test_a_watch_gets_the_event_before_the_writer_gets_the_response(store: LocalStore) -> None:
    batches: list[WatchBatch] = []
    await store.watch(b"k", sink=batches.append)
    await store.put(b"k", b"first")
    assert batches[-1].events[0].kv.value == b"first"


async def test_a_write_by_a_sink_comes_after_the_write_of_its_event(store: LocalStore) -> None:
    followed: list[asyncio.Task[Any]] = []

    def sink(batch: WatchBatch) -> None:
        key, number = batch.events[0].kv.key, int(batch.events[0].kv.value)
        if number < 5:
            followed.append(asyncio.ensure_future(store.put(key, b"%d" % (number + 1))))

    await store.watch(b"k", sink=sink)
    await store.put(b"k", b"0")
    while not all(task.done() for task in followed):
        await asyncio.gather(*followed)
    found = (await store.range(b"k")).kvs[0]
    assert (found.value, found.version) == (b"5", 6)


async def test_simultaneous_writers_share_batches(store: LocalStore, monkeypatch: pytest.MonkeyPatch) -> None:
    sizes: list[int] = []
    raft = type(store.front.get_leader_or_any_member().raft)
    propose = raft.propose

    def counted(self: Any, items: Sequence[tuple[object, int]]) -> int:
        sizes.append(len(items))
        return propose(self, items)

    monkeypatch.setattr(raft, "propose", counted)
    await store.put(b"alone", b"")

    async def client(number: int) -> None:
        for turn in range(50):
            await store.put(b"%d/%d" % (number, turn), b"")

    await asyncio.gather(*map(client, range(20)))
    assert sum(sizes) == 1001
    assert sizes.count(1) <= 2
    assert max(sizes) == 20


async def test_a_write_that_finds_no_majority_waits_for_it(system: ActorSystem, store: LocalStore) -> None:
    await store.put(b"k", b"")
    followers = [voter for voter in store.front.voters if voter != store.leader]
    for voter in followers:
        ref = system.lookup(f"/store-{voter}")
        assert ref is not None
        await system.stop_actor(ref)
    put = asyncio.create_task(store.put(b"k", b"v"))
    await asyncio.sleep(0.05)
    assert not put.done()
    await system.start(lambda: StoreMember(store, followers[0]), name=f"store-{followers[0]}")
    await put
    assert (await store.range(b"k")).kvs[0].value == b"v"


async def test_a_write_during_a_crash_of_the_leader_is_answered_once(
    store: LocalStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    await store.put(b"k", b"")
    leader = store.front.get_leader_or_any_member()
    crashed: list[bytes] = []
    apply = type(leader.machine).apply

    def bug(machine: StateMachine, request: object) -> object:
        if machine is leader.machine and isinstance(request, Put) and not crashed:
            crashed.append(request.key)
            raise RuntimeError("a bug in the state machine")
        return apply(machine, request)

    monkeypatch.setattr(type(leader.machine), "apply", bug)
    await store.put(b"k", b"v")
    assert crashed == [b"k"]
    found = (await store.range(b"k")).kvs[0]
    assert (found.value, found.version) == (b"v", 2), "applied, and once"


async def test_single_and_concurrent_writers_leave_equal_replicas(
    store: LocalStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kube.store.replicas.CATCH_UP_SECONDS", 0.05)
    rng = random.Random(7)

    async def client(number: int) -> None:
        for turn in range(40):
            key = b"%d" % rng.randrange(20)
            if rng.random() < 0.2:
                await store.delete_range(key)
            else:
                await store.put(key, b"%d/%d" % (number, turn))
            await asyncio.sleep(0 if rng.random() < 0.5 else 0.001)

    for clients in (1, 5, 1, 2):
        await asyncio.gather(*map(client, range(clients)))
    members = [replica.member for replica in store.front.all_replicas() if replica.member is not None]
    async with asyncio.timeout(10):
        while len({member.applied_index for member in members}) > 1:  # noqa: ASYNC110  # followers have no event for this
            await asyncio.sleep(0.01)
    hashes = [member.machine.hash_kv() for member in members]
    assert hashes[0] == hashes[1] == hashes[2]
    assert await store.front.check_corruption() == ()
