"""The shortcuts that storage takes on a remote store, whose watch cache may be stale."""

import asyncio
from contextlib import AsyncExitStack

import pytest
from msgspec.structs import replace

from kube import open_store
from kube.apimachinery.meta.v1 import Preconditions
from kube.apiserver.storage.errors import (
    CorruptObjectError,
    KeyExistsError,
    StorageKeyNotFoundError,
    WriteConflictError,
)
from kube.apiserver.storage.interface import update_with_retry
from kube.store.errors import RequestTimeoutError


@pytest.fixture
async def store():
    async with AsyncExitStack() as stack:
        server = await stack.enter_async_context(open_store(etcd_listen=("127.0.0.1", 0)))
        yield await stack.enter_async_context(open_store(f"etcd://127.0.0.1:{server.etcd_address[1]}"))


@pytest.fixture
async def cacher(make_cacher, tasks):
    """It waits long enough for the network of a busy machine."""
    cacher = make_cacher(tasks, {}, wait_seconds=60)
    yield cacher
    cacher.close()


@pytest.fixture
async def cached(etcd3, key, config_map):
    """An object whose cached version never changes."""
    entry = await etcd3.create(key("a"), config_map("a", v="old"))
    etcd3.peek = {entry.key: entry}.get
    return entry


def with_data(**data):
    return lambda obj: replace(obj, data=obj.data | data)


async def test_an_update_of_a_cached_object_neither_reads_nor_decodes(store, cacher, key, config_map):
    await cacher.start()
    created = await cacher.create(key("a"), config_map("a"))
    assert await cacher.get(key("a"), str(created.revision)) is created
    store.read = None
    updated = await update_with_retry(cacher.begin_update(key("a")), with_data(v="new"))
    assert await cacher.get(key("a"), str(updated.revision)) is updated


async def test_the_cache_gets_the_winner_of_two_competing_writes(cacher, key, config_map):
    await cacher.start()
    writes = [cacher.create(key("a"), config_map("a", v=each)) for each in ("first", "second")]
    winner, _ = await asyncio.gather(*writes, return_exceptions=True)
    assert (await cacher.get(key("a"), str(winner.revision))).object.data == {"v": "first"}


@pytest.mark.parametrize("dry_run", [False, True])
@pytest.mark.parametrize("value", ["old", "newest"])
@pytest.mark.parametrize("has_precondition", [False, True])
async def test_a_stale_cache_does_not_change_the_result(etcd3, cached, value, has_precondition, dry_run):
    newer = await update_with_retry(etcd3.begin_update(cached.key), with_data(v="new", other="kept"))
    preconditions = Preconditions(resource_version=str(newer.revision)) if has_precondition else None
    update = etcd3.begin_update(cached.key, preconditions=preconditions, dry_run=dry_run)
    assert (await update_with_retry(update, with_data(v=value))).object.data == {"v": value, "other": "kept"}


async def test_an_object_that_exists_only_in_the_cache_is_not_found(etcd3, cached):
    await etcd3.delete(cached.key)
    with pytest.raises(StorageKeyNotFoundError):
        await update_with_retry(etcd3.begin_update(cached.key), with_data())
    with pytest.raises(WriteConflictError):
        await etcd3.begin_update(cached.key).delete()


async def test_a_write_whose_response_is_lost_is_not_repeated(store, etcd3, cached):
    put = store.optimistic_put

    async def lose_response(*arguments, **options):
        await put(*arguments, **options)
        raise RequestTimeoutError

    store.optimistic_put = lose_response
    with pytest.raises(RequestTimeoutError):
        await update_with_retry(etcd3.begin_update(cached.key), with_data(v="new"))


async def test_the_cache_gets_the_writes_of_others_while_an_own_write_has_failed(
    cacher, etcd3, cached, config_map
):
    await cacher.start()
    with pytest.raises(KeyExistsError):
        await cacher.create(cached.key, config_map("a"))
    await etcd3.delete(cached.key)
    created = await etcd3.create(cached.key, config_map("a", v="theirs"))
    assert (await cacher.get(cached.key, str(created.revision))).object.data == {"v": "theirs"}


async def test_a_large_value_is_not_kept_for_its_watch_event(cacher, key, config_map):
    await cacher.start()
    created = await cacher.create(key("a"), config_map("a", v="x" * 20_000))
    assert await cacher.get(key("a"), str(created.revision)) is not created


async def test_a_current_cache_causes_no_conflict(etcd3, cached):
    assert await etcd3.begin_update(cached.key).write(cached.object) is cached
    assert await etcd3.begin_update(cached.key).delete()


async def test_an_object_from_the_store_is_not_read_again(store, etcd3, cached):
    etcd3.peek = {}.get
    update = etcd3.begin_update(cached.key)
    await update.read()
    store.range = None
    assert (await update.write(cached.object)).revision == cached.revision


async def test_an_empty_value_is_not_taken_for_an_own_write(store, etcd3, key, config_map):
    stream = await etcd3.watch_from(1, None)
    await etcd3.create(key("a"), config_map("a"))
    await store.optimistic_put(key("b"), b"", 0, 0)
    stream.cancel()
    [empty] = (await store.range(key("b"))).kvs
    with pytest.raises(CorruptObjectError):
        etcd3.decode_next_version(empty)
