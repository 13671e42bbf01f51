"""An idle store sets no timers and still reacts to everything. The tests use virtual time."""

import asyncio
import random
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager

import pytest

from kube import open_store
from kube.actors.runtime.system import ActorSystem
from kube.actors.store_member import StoreMember, start_store_member_actors
from kube.base.clock import LoopClock
from kube.simulation.loop import VirtualTimeLoop, run
from kube.store import Put, Txn
from kube.store.config import StoreConfig
from kube.store.errors import RequestTimeoutError
from kube.store.local import LocalStore
from kube.store.replicas import CATCH_UP_SECONDS
from tests.cluster.harness import on_virtual_time

Scenario = Callable[[ActorSystem, LocalStore], Awaitable[None]]


@asynccontextmanager
async def running(replicas: int) -> AsyncIterator[tuple[ActorSystem, LocalStore]]:
    async with ActorSystem(clock=LoopClock(1.7e9)) as system:
        store = LocalStore(StoreConfig(replicas=replicas), system.clock, random.Random(1))
        await start_store_member_actors(system, store)
        try:
            yield system, store
        finally:
            await store.aclose()


def simulated(replicas: int, scenario: Scenario) -> None:
    async def main() -> None:
        async with running(replicas) as (system, store):
            await scenario(system, store)

    run(main())


async def turns_of(seconds: float) -> int:
    loop = asyncio.get_running_loop()
    assert isinstance(loop, VirtualTimeLoop)
    before = loop.turns
    await asyncio.sleep(seconds)
    return loop.turns - before


@pytest.mark.parametrize("replicas", [1, 3, 5])
def test_an_idle_store_sets_no_timers(replicas: int) -> None:
    async def scenario(_: ActorSystem, store: LocalStore) -> None:
        await store.put(b"k", b"v")
        await store.watch(b"k")
        (await store.watch(b"k", progress_notify=True)).cancel()
        await asyncio.sleep(CATCH_UP_SECONDS + 1)
        assert (
            len({replica.member.applied_index for replica in store.front.all_replicas() if replica.member})
            == 1
        )
        assert await turns_of(1800) <= 2, "those of the sleep itself"

    simulated(replicas, scenario)


def test_a_request_times_out_in_a_store_that_was_idle() -> None:
    async def scenario(system: ActorSystem, store: LocalStore) -> None:
        await asyncio.sleep(60)
        for voter in store.front.voters:
            if voter != store.leader and (ref := system.lookup(f"/store-{voter}")):
                await system.stop_actor(ref)
        async with asyncio.timeout(store.front.config.request_timeout + 1):
            with pytest.raises(RequestTimeoutError):
                await store.put(b"k", b"v")

    simulated(3, scenario)


@pytest.mark.parametrize("replicas", [1, 3])
def test_a_lease_expires_in_an_idle_store(replicas: int) -> None:
    async def scenario(_: ActorSystem, store: LocalStore) -> None:
        await asyncio.sleep(60)
        lease = await store.grant(10)
        await store.put(b"k", b"v", lease=lease.id)
        await asyncio.sleep(9.9)
        assert (await store.range(b"k")).count == 1
        await asyncio.sleep(0.3)
        assert (await store.range(b"k")).count == 0

    simulated(replicas, scenario)


def test_an_idle_store_whose_leader_stops_has_another_within_a_second() -> None:
    async def scenario(system: ActorSystem, store: LocalStore) -> None:
        await store.put(b"k", b"v")
        await asyncio.sleep(60)
        leader = store.leader
        ref = system.lookup(f"/store-{leader}")
        assert ref is not None
        await system.stop_actor(ref)
        async with asyncio.timeout(1):
            assert (await store.range(b"k")).count == 1
        assert store.leader != leader
        await system.start(lambda: StoreMember(store, leader), name=f"store-{leader}")
        await store.put(b"k", b"w")
        await asyncio.sleep(1)
        assert {replica.member.raft.leader for replica in store.front.all_replicas() if replica.member} == {
            store.leader
        }

    simulated(3, scenario)


def test_an_idle_store_can_transfer_its_leadership() -> None:
    async def scenario(_: ActorSystem, store: LocalStore) -> None:
        await asyncio.sleep(60)
        target = next(voter for voter in store.front.voters if voter != store.leader)
        async with asyncio.timeout(1):
            await store.front.move_leader(target)
        assert store.leader == target

    simulated(3, scenario)


def test_an_idle_store_frees_compacted_versions() -> None:
    async def scenario(_: ActorSystem, store: LocalStore) -> None:
        for number in range(200):
            await store.put(b"k", b"%d" % number)
        await asyncio.sleep(60)
        await store.compact(150)
        await asyncio.sleep(5)
        serving = store.front.serving
        assert serving is not None
        assert not serving.pruning
        assert serving.machine.kv.base_revision >= 150

    simulated(3, scenario)


def test_a_compaction_reaches_every_member_before_the_store_quiesces() -> None:
    async def scenario(_: ActorSystem, store: LocalStore) -> None:
        await store.compact((await store.put(b"k", b"v")).revision)
        await asyncio.wait_for(store.defragment(), CATCH_UP_SECONDS / 2)

    simulated(3, scenario)


@on_virtual_time
async def test_a_store_in_memory_closes_without_finishing_its_compaction() -> None:
    async with open_store() as store:
        for _ in range(100):
            written = await store.txn(Txn((), tuple(Put(b"%d" % key, b"") for key in range(100))))
        await store.compact(written.revision)
        began = asyncio.get_running_loop().time()
    assert asyncio.get_running_loop().time() - began < 0.005
