"""The store's locks."""

import asyncio
from contextlib import suppress

import pytest

from kube.store import LockLostError, StoreError
from tests.integration.interruptions.sweep import at_each_iteration
from tests.integration.interruptions.test_controller import new_cluster

pytestmark = pytest.mark.long


async def hold(store, holders):
    async with store.lock(b"a") as held:
        assert not holders
        holders.append(held)
        try:
            await asyncio.sleep(0.01)
        finally:
            holders.remove(held)


@pytest.mark.parametrize("cancellations", [1, 3])
@at_each_iteration
async def test_a_cancelled_waiter_or_holder_leaves_nothing_and_delays_no_one(interrupt, cancellations):
    async def cancel():
        for _ in range(cancellations):
            tasks[1].cancel()
            await asyncio.sleep(0)

    holders = []
    async with new_cluster() as cluster, asyncio.timeout(1):
        store = cluster.store
        before = await store.leases()
        tasks = [asyncio.create_task(hold(store, holders)) for _ in range(3)]
        await interrupt(asyncio.wait([tasks[1]]), cancel)
        await asyncio.gather(*(each for each in tasks if not each.cancelled()))
        assert await store.leases() == before
        assert not await store.get(b"a/", prefix=True)


@at_each_iteration
async def test_a_holder_learns_that_its_key_was_deleted(interrupt):
    async def hold_until_lost():
        with suppress(LockLostError):
            await hold(cluster.store, [])
            outcomes.append("released")

    async def steal():
        if await cluster.store.delete(b"a/", prefix=True):
            outcomes.append("stolen")

    outcomes = []
    async with new_cluster() as cluster:
        await interrupt(hold_until_lost(), steal)
    assert len(outcomes) == 1


@at_each_iteration
async def test_stopping_the_store_ends_the_holder_and_the_waiter(interrupt):
    async def contend(store):
        for result in await asyncio.gather(
            hold(store, holders), hold(store, holders), return_exceptions=True
        ):
            assert isinstance(result, StoreError | None)

    holders = []
    async with new_cluster() as cluster:
        await interrupt(contend(cluster.store), cluster.stop)
