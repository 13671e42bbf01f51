"""Locks and leases when keys disappear and requests fail."""

import asyncio
from functools import partial

import pytest

from kube.store.errors import LeaseLostError, LockLostError, NoLeaderError, RequestTimeoutError, StoppedError
from kube.store.locks import LockWaiterQueue
from tests.cluster.harness import on_virtual_time, open_virtual_store
from tests.logs import list_problems
from tests.models import for_each_seed, now, respond_late


def fail_with(error, delay=0):
    async def request(*_):
        await asyncio.sleep(delay)
        raise error

    return request


@on_virtual_time
async def test_a_waiter_that_joins_again_writes_only_a_new_value_and_notices_the_loss_of_its_key():
    async with open_virtual_store(leaves_leases=True) as store:
        queue, lease = LockWaiterQueue(store, b"job"), (await store.grant(60)).id
        for value in (b"old", None, b"old", b"new"):
            waiter = await queue.enqueue(lease, value)
        assert [(each.value, each.version) for each in (await store.range(waiter.key)).kvs] == [(b"new", 2)]
        await store.delete(waiter.key)
        with pytest.raises(LockLostError):
            await waiter.proclaim(b"late")
        with pytest.raises(LockLostError):
            await queue.wait_until_first(waiter)


@pytest.mark.parametrize("expires", [True, False])
@on_virtual_time
async def test_waiting_for_a_key_that_never_expires_warns(expires, caplog):
    async with open_virtual_store(leaves_leases=expires) as store:
        await store.put(b"job/1", b"", (await store.grant(60)).id if expires else 0)
        with pytest.raises(TimeoutError):
            async with store.lock("job", timeout=1):
                pass
    assert ("never expires" in caplog.text) != expires


@pytest.mark.parametrize(("error", "seconds"), [(StoppedError, 0), (RequestTimeoutError, 5)])
@on_virtual_time
async def test_an_unanswered_request_is_repeated_until_the_timeout_unless_the_store_has_stopped(
    error, seconds
):
    async with open_virtual_store() as store, asyncio.timeout(60):
        store.grant = fail_with(error)
        began = asyncio.get_running_loop().time()
        with pytest.raises(error):
            async with store.lock("job", timeout=5):
                pass
        assert asyncio.get_running_loop().time() - began == pytest.approx(seconds, abs=0.2)


@on_virtual_time
async def test_a_grant_that_fails_after_a_cancellation_does_not_replace_that():
    async with open_virtual_store() as store:
        store.grant = fail_with(NoLeaderError, 2)
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(1), store.lease():
                pass


@on_virtual_time
async def test_a_block_may_end_at_any_moment_of_the_loss_of_its_lock(caplog):
    async def hold(iterations):
        async with store.lock("job") as held:
            await asyncio.sleep(1)
            await store.delete(held.key)
            for _ in range(iterations):
                await asyncio.sleep(0)

    async with open_virtual_store() as store:
        for iterations in range(12):
            with pytest.raises(LockLostError):
                await hold(iterations)
    assert not list_problems(caplog.records)


@on_virtual_time
async def test_a_program_that_cancels_all_other_tasks_can_finish_its_block():
    async with open_virtual_store() as store:
        before = asyncio.all_tasks()
        async with store.lease() as lease:
            await asyncio.sleep(1)
            for task in asyncio.all_tasks() - before:
                task.cancel()
            await asyncio.sleep(1)
            await store.put(b"k", b"", lease.id)
        assert await store.get(b"k") is None


@on_virtual_time
async def test_a_cancelled_grant_keeps_the_reason_of_its_cancellation():
    async with open_virtual_store() as store:
        store.grant = fail_with(asyncio.CancelledError("the program ends"))
        with pytest.raises(asyncio.CancelledError, match="the program ends"):
            async with store.lease():
                pass


@for_each_seed
async def test_each_lock_goes_to_its_waiters_in_order_unless_they_have_given_up(rng):
    async def hold(name, limit, seconds):
        try:
            async with store.lock(name, ttl=3, timeout=limit):
                return await asyncio.sleep(seconds, now())
        except TimeoutError:
            return None

    async with open_virtual_store() as store:
        store.keep_alive = respond_late(store.keep_alive, rng.random)
        free_at, tasks, expected = {"a": 0, "ab": 0}, [], []
        for name in rng.choices(list(free_at), k=10):
            limit, seconds = rng.choice([2.5, 100]), rng.choice([1, 5])
            tasks.append(asyncio.create_task(hold(name, limit, seconds)))
            start = max(now(), free_at[name])
            if start < now() + limit:
                expected.append(start)
                free_at[name] = start + seconds
            else:
                expected.append(None)
            await asyncio.sleep(1)
        assert await asyncio.gather(*tasks) == pytest.approx(expected, abs=0.1)


@for_each_seed
async def test_a_holder_stops_nine_tenths_of_the_ttl_after_it_sent_its_last_successful_request(rng):
    async def send(request, *arguments):
        if len(sent) == successes:
            await fail_with(NoLeaderError, failure_delay)()
        sent.append(now())
        return await respond_late(request, lambda: rng.uniform(1, 4))(*arguments)

    sent, successes, failure_delay = [], rng.randint(1, 3), rng.choice([0, 60])
    async with open_virtual_store() as store:
        store.grant, store.keep_alive = partial(send, store.grant), partial(send, store.keep_alive)
        with pytest.raises(LeaseLostError, match="could not be renewed"):
            async with store.lease(10):
                await asyncio.sleep(100)
        assert len(sent) == successes
        assert 8.89 < now() - sent[-1] < 9.01
