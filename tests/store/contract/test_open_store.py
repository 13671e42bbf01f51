"""What ``open_store`` adds to etcd's requests. Each test runs on an embedded store and on a real etcd."""

import asyncio

import pytest
import pytest_asyncio

from kube import open_store
from kube.store import LeaseLostError, LockLostError, Put, Txn, WatchCanceledError
from tests.store.contract.conftest import IMPAIRED, NUMBERS, of_etcd
from tests.store.servers import DISTRO


@pytest_asyncio.fixture(
    params=["embedded", *(pytest.param(name, marks=pytest.mark.long) for name in (DISTRO, *IMPAIRED))],
    loop_scope="session",
)
async def store(request, servers):
    url = None
    if request.param == DISTRO:
        url = f"etcd://{servers.get(DISTRO, of_etcd(DISTRO))[0]}/open-{next(NUMBERS)}-"
    opening = IMPAIRED[request.param](servers) if request.param in IMPAIRED else open_store(url)
    async with opening as opened:
        yield opened


async def test_get_and_delete_take_a_key_or_a_prefix(store):
    for key in (b"a/1", b"a/2", b"a0"):
        await store.put(key, key.upper())
    assert [await store.get(b"a/1"), await store.get(b"a/")] == [b"A/1", None]
    assert await store.get(b"a/", prefix=True) == {b"a/1": b"A/1", b"a/2": b"A/2"}
    assert [await store.delete(b"a/"), await store.delete(b"a/", prefix=True)] == [0, 2]
    assert await store.get(b"", prefix=True) == {b"a0": b"A0"}


async def test_a_wrong_argument_is_named(store):
    for call in (store.get, store.delete, store.watch, lambda key: store.put(key, b"")):
        with pytest.raises(TypeError, match="key must be bytes, not str"):
            await call("a")
    with pytest.raises(TypeError, match="prefix=True"):
        await store.delete(b"", prefix=b"a/")
    with pytest.raises(TypeError, match="without range_end"):
        await store.range(b"a", b"b", prefix=True)
    with pytest.raises(ValueError, match="needs a name"):
        store.lock("")


@pytest.mark.parametrize(("is_url", "count"), [(False, 0), (False, 1.5), (True, 10)])
async def test_only_an_embedded_store_keeps_revisions_and_at_least_one(is_url, count, tmp_path):
    with pytest.raises(ValueError, match="keep_revisions"):
        async with open_store(f"unix://{tmp_path}/socket" if is_url else None, keep_revisions=count):
            pass


async def test_a_watch_ends_with_its_block_and_can_still_be_a_task(store):
    async with store.watch(b"a/", prefix=True) as watch:
        await store.put(b"b", b"")
        await store.put(b"a/1", b"")
        assert [event.kv.key for event in (await watch.next()).events] == [b"a/1"]
    with pytest.raises(WatchCanceledError):
        await watch.next()
    (await asyncio.ensure_future(store.watch(b"a"))).cancel()


async def test_a_failed_transaction_is_false(store):
    assert await store.optimistic_put(b"a", b"", 0)
    async with store.lock("job") as held:
        assert await store.txn(Txn((held.guard,), (Put(b"a", b"1"),)))
    assert not await store.optimistic_put(b"a", b"", 0)
    assert not await store.txn(Txn((held.guard,), (Put(b"a", b"2"),)))


@pytest.mark.long
async def test_a_lease_outlasts_its_ttl_but_not_its_block(store):
    async with store.lease(3) as lease, store.watch(b"expiring") as watch:
        await store.put(b"renewed", b"1", lease.id)
        await store.put(b"expiring", b"1", (await store.grant(4)).id)
        while await store.get(b"expiring"):
            await watch.next()
        assert await store.get(b"renewed") == b"1"
    assert await store.get(b"renewed") is None


async def test_a_lock_has_one_holder_at_a_time(store):
    tokens = []

    async def increment():
        async with store.lock("counter") as held:
            tokens.append(held.revision)
            await store.put(b"n", b"%d" % (int(await store.get(b"n") or 0) + 1))

    await asyncio.gather(*(increment() for _ in range(20)))
    assert await store.get(b"n") == b"20"
    assert tokens == sorted(set(tokens))


async def test_a_waiter_that_times_out_leaves_the_queue(store):
    async with store.lock("job", timeout=0) as held:
        with pytest.raises(TimeoutError, match="job"):
            async with store.lock("job", timeout="10ms"):
                pytest.fail("the lock has two holders")
        assert list(await store.get(b"job/", prefix=True)) == [held.key]


@pytest.mark.parametrize("keeps_waiting", [True, False])
@pytest.mark.parametrize("revokes", [True, False])
async def test_a_holder_learns_that_it_has_lost_its_lock(store, revokes, keeps_waiting):
    async def hold():
        async with store.lock("job", ttl="1h") as held:
            await (store.revoke(held.lease) if revokes else store.delete(held.key))
            if keeps_waiting:
                await asyncio.Event().wait()

    with pytest.raises(LockLostError, match="job"):
        await hold()
    assert not asyncio.current_task().cancelling()


async def test_a_block_whose_lease_was_revoked_raises(store):
    with pytest.raises(LeaseLostError):
        async with store.lease() as lease:
            await store.revoke(lease.id)


async def test_the_next_candidate_leads_when_the_leader_leaves(store):
    async def follow():
        async with store.election("boss", b"second"):
            return await store.get_elected("boss")

    async with asyncio.TaskGroup() as tasks, store.election("boss", b"first") as leader:
        async with store.watch(b"boss/", prefix=True) as watch:
            second = tasks.create_task(follow())
            await watch.next()
        await leader.proclaim(b"changed")
        assert await store.get_elected("boss") == b"changed"
    assert [second.result(), await store.get_elected("boss")] == [b"second", None]


async def test_an_endpoint_without_its_scheme_is_not_taken_for_a_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with pytest.raises(ValueError, match="write etcd://localhost:2379"):
        async with open_store("localhost:2379"):
            pass
    assert not (tmp_path / "localhost:2379").exists()


async def test_locks_and_comparisons_see_the_latest_write(store):
    for _ in range(20):
        async with store.lock("job") as held:
            result = await store.txn(Txn((held.guard,)))
            assert (result.succeeded, result.responses) == (True, ())
        assert not (await store.txn(Txn((held.guard,)))).succeeded


async def test_the_failure_of_an_embedded_store_is_raised_when_its_block_ends():
    with pytest.raises(OSError, match="the disk is broken"):
        async with open_store() as store:
            store._system.on_root_failed(OSError("the disk is broken"))
