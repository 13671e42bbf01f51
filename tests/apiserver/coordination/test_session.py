"""Keys that exist as long as their process."""

import asyncio

import pytest

from kube.apiserver.coordination.session import KeepAliveLeaseSession
from kube.base.clock import SystemClock
from kube.store.errors import NoLeaderError
from kube.store.kv import Store
from tests.clock import FakeClock
from tests.cluster.harness import open_virtual_store
from tests.models import for_each_seed, respond_late
from tests.store.waiting import until


@pytest.fixture
async def session(store: Store, clock: FakeClock):
    session = KeepAliveLeaseSession(store, clock, ttl=15)
    await session.start()
    yield session
    await session.aclose()


async def test_an_unavailable_store_is_retried(store, clock, session, monkeypatch):
    asked = []
    keep_alive = store.keep_alive

    async def failing(lease):
        asked.append(lease)
        if len(asked) < 3:
            raise NoLeaderError
        return await keep_alive(lease)

    monkeypatch.setattr(store, "keep_alive", failing)
    for count in range(1, 4):
        clock.advance(5)
        await until(lambda count=count: len(asked) == count)
    assert len(set(asked)) == 1


@for_each_seed
async def test_the_keys_last_as_long_as_the_session_and_return_after_the_loss_of_its_lease(rng):
    async with open_virtual_store() as store:
        store.keep_alive = respond_late(store.keep_alive, rng.random)
        session, expected = KeepAliveLeaseSession(store, SystemClock()), {}
        await session.start()
        for key in rng.choices([b"a", b"b", b"c"], k=15):
            [lease] = await store.leases()
            if is_lost := rng.random() < 0.3:
                await store.revoke(lease)
            if rng.random() < 0.6:
                expected[key] = rng.randbytes(2)
                await session.put_key(key, expected[key])
            else:
                expected.pop(key, None)
                await session.delete_key(key)
                await asyncio.sleep(6)
            assert {each.key: each.value for each in (await store.range(b"a", b"z")).kvs} == expected
            assert (lease not in await store.leases()) == is_lost
        await session.aclose()
        assert not await store.leases()
        assert not (await store.range(b"a", b"z")).kvs
