"""History is compacted by age, and by size if it grows too fast."""

import asyncio

import pytest
from msgspec.structs import replace

from kube.apiserver.storage.compaction import (
    INTERVAL_SECONDS,
    MAX_HISTORY_BYTES,
    StoreCompactor,
)
from kube.store.errors import CompactedError, RequestTimeoutError


@pytest.fixture
def write(store):
    async def do(size=1):
        return (await store.put(b"k", b"x" * size)).revision

    return do


async def oldest(store):
    return (await store.status()).compact_revision


async def pruned(store):
    """Wait until the store has freed the compacted history."""
    while store.front.get_leader_or_any_member().machine.kv.remaining_prune_work:  # noqa: ASYNC110  # there is no event for it
        await asyncio.sleep(0.01)


async def passes(compactor, clock, seconds):
    clock.advance(seconds)
    await compactor.compact_if_needed()


async def test_a_revision_stays_readable_for_at_least_one_interval(store, clock, write):
    compactor = StoreCompactor(store, clock)
    await write()
    await passes(compactor, clock, INTERVAL_SECONDS)
    seen = await store.current_revision()
    await write()
    await passes(compactor, clock, INTERVAL_SECONDS - 1)
    assert await oldest(store) < seen
    await passes(compactor, clock, 1)
    assert await oldest(store) == seen


async def test_the_oldest_part_of_an_oversized_history_is_compacted(store, clock, write):
    limit = 100_000
    compactor = StoreCompactor(store, clock, max_history_bytes=limit)
    for _ in range(60):
        await write(1000)
    await compactor.compact_if_needed()
    assert await oldest(store) == 0
    for _ in range(140):
        last = await write(1000)
    await compactor.compact_if_needed()
    kept = last - await oldest(store)
    assert 0.5 * limit < kept * 1000 < 0.8 * limit


async def test_large_recent_versions_are_compacted_within_a_few_checks(store, clock, write):
    limit = 100_000
    compactor = StoreCompactor(store, clock, max_history_bytes=limit)
    for size in [10] * 300 + [10_000] * 30:
        await write(size)
    looks = 0
    while (await store.status()).history_bytes > limit:
        await compactor.compact_if_needed()
        await pruned(store)
        looks += 1
        assert looks < 10


async def test_a_burst_of_large_writes_does_not_wait_for_the_next_check(store, clock, write):
    grown = asyncio.Event()
    running = asyncio.create_task(StoreCompactor(store, clock, max_history_bytes=100_000).run(grown))
    for _ in range(20):
        await write(10_000)
    grown.set()
    async with asyncio.timeout(10):
        while not await oldest(store):  # noqa: ASYNC110  # there is no event for it
            await asyncio.sleep(0)
    running.cancel()
    with pytest.raises(asyncio.CancelledError):
        await running


async def test_an_etcd_that_does_not_report_its_history_size_is_compacted_by_age_alone(
    store, clock, write, monkeypatch
):
    status = store.status

    async def of_etcd():
        known = await status()
        return replace(known, db_size=10 * MAX_HISTORY_BYTES, history_bytes=0)

    monkeypatch.setattr(store, "status", of_etcd)
    await write()
    await StoreCompactor(store, clock).compact_if_needed()
    assert (await status()).compact_revision == 0


async def test_a_second_compactor_finds_the_work_done(store, clock, write):
    one, two = StoreCompactor(store, clock), StoreCompactor(store, clock)
    await write()
    for _ in range(3):
        clock.advance(INTERVAL_SECONDS)
        await one.compact_if_needed()
        await two.compact_if_needed()
        await write()
    with pytest.raises(CompactedError):
        await store.compact(await oldest(store))


async def test_the_compactor_survives_store_errors_until_it_is_cancelled(store, clock, write, monkeypatch):
    compactor = StoreCompactor(store, clock, interval=5)
    status, failures = store.status, []

    async def fails_once():
        if not failures:
            failures.append(True)
            raise RequestTimeoutError
        return await status()

    monkeypatch.setattr(store, "status", fails_once)
    running = asyncio.create_task(compactor.run())
    while (await status()).compact_revision < 3:
        await write()
        clock.advance(5)
        await asyncio.sleep(0)
    assert failures
    running.cancel()
    with pytest.raises(asyncio.CancelledError):
        await running
