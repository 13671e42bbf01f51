"""Keys that exist as long as their process."""

import asyncio

import pytest

from kube.apiserver.coordination.session import KeepAliveLeaseSession
from kube.store.errors import NoLeaderError
from kube.store.kv import Store
from tests.clock import FakeClock
from tests.store.waiting import until


@pytest.fixture
async def session(store: Store, clock: FakeClock):
    session = KeepAliveLeaseSession(store, clock, ttl=15)
    await session.start()
    yield session
    await session.aclose()


async def held(store: Store, key: bytes) -> bool:
    return bool((await store.range(key)).kvs)


async def test_a_key_goes_with_its_session(store, clock):
    session = KeepAliveLeaseSession(store, clock)
    await session.start()
    await session.put_key(b"one", b"")
    await session.put_key(b"two", b"")
    await session.delete_key(b"one")
    assert not await held(store, b"one")
    await session.aclose()
    assert not await held(store, b"two")
    assert await store.leases() == ()


async def test_a_lease_that_ran_out_is_replaced_and_its_keys_are_back(store, clock, session):
    """As after a pause of the process or the store."""
    await session.put_key(b"key", b"value")
    [lease] = await store.leases()
    await store.revoke(lease)
    assert not await held(store, b"key")
    clock.advance(5)
    async with asyncio.timeout(10):
        while not await held(store, b"key"):  # noqa: ASYNC110  # there is no event for it
            await asyncio.sleep(0)
    [other] = await store.leases()
    assert other != lease
    await store.revoke(other)
    await session.put_key(b"key", b"another")
    assert (await store.range(b"key")).kvs[0].value == b"another"


async def test_a_store_that_is_away_is_asked_again(store, clock, session, monkeypatch):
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
