"""A paged reader returns what a single read would, even if others write between its pages."""

import json
from contextlib import AsyncExitStack
from functools import partial

import pytest

from kube.actors.embedded_store import open_store
from kube.api.resources import ObjectHandler
from kube.api.types.core_v1 import ConfigMap, ServiceAccount
from kube.apimachinery import serializer
from kube.apiserver.apiextensions.selection import list_with_filter
from kube.apiserver.storage import etcd3
from kube.apiserver.storage.codec import Codec
from kube.apiserver.storage.interface import ListOptions, Selection
from kube.cluster.ownership import directory
from kube.scenarios.questions import live
from kube.snapshots import store as snapshots
from kube.store.wal.disk import DataDirectoryError
from tests.cluster.harness import build_namespaced, create_cluster, on_virtual_time, open_virtual_store
from tests.models import for_each_seed

PREFIX = b"/registry/configmaps/"
NAMES = ("a", "a-0", "a0", "aa", "b", "b0", "c", "c0", "c00", "d", "e", "f")
"""Some names begin with their predecessor, so a page that starts too late misses them."""


@pytest.fixture(autouse=True)
def small_pages(monkeypatch):
    monkeypatch.setattr(etcd3, "PAGE", 3)
    for module in (directory, live, snapshots):
        monkeypatch.setattr(module, "_PAGE_SIZE", 3)


def build_key(name):
    return PREFIX + b"default/" + name.encode()


async def fill_and_keep_changing(store, rng):
    """Returns the names that exist at the first read. After each read, an object is written and one is deleted."""

    async def put(name):
        await store.put(build_key(name), serializer.encode(build_namespaced(ConfigMap, name)))

    async def read_and_change(*arguments, **options):
        page = await read(*arguments, **options)
        await put(rng.choice(NAMES))
        await store.delete(build_key(rng.choice(NAMES)))
        return page

    names = rng.sample(NAMES, rng.randint(6, 12))
    for name in names:
        await put(name)
    read, store.range = store.range, read_and_change
    return sorted(names)


def create_storage(store):
    return etcd3.Etcd3Storage(store, PREFIX, Codec(ObjectHandler(ConfigMap)), None)


async def read_snapshot(store):
    return (await snapshots.read_snapshot_contents(store, {})).keys


async def read_for_watch_cache(store):
    return [entry async for page, _ in create_storage(store).iter_all_pages() for entry in page]


@pytest.mark.parametrize("read", [read_snapshot, read_for_watch_cache])
@for_each_seed
async def test_all_pages_show_the_same_revision(rng, read):
    async with open_virtual_store() as store:
        names = await fill_and_keep_changing(store, rng)
        assert [each.key for each in await read(store)] == [build_key(name) for name in names]


@pytest.mark.parametrize("is_converted", [False, True])
@for_each_seed
async def test_a_filtered_list_fills_each_page_with_the_next_matches(rng, is_converted):
    def matches(obj):
        return obj.metadata.name in wanted

    wanted, limit, token = rng.sample(NAMES, 8), rng.randint(1, 4), ""
    async with open_virtual_store() as store:
        remaining = [name for name in await fill_and_keep_changing(store, rng) if name in wanted]
        read, selection = create_storage(store).get_list, Selection(matches=matches)
        if is_converted:
            read, selection = partial(list_with_filter, matches=matches, read=read), Selection()
        while remaining or token:
            page = await read(ListOptions(selection=selection, limit=limit, continue_=token))
            assert [each.object.metadata.name for each in page.entries] == remaining[:limit]
            remaining, token = remaining[limit:], page.continue_


@on_virtual_time
async def test_the_dump_of_a_live_cluster_has_the_objects_of_all_pages():
    async with create_cluster(nodes=0) as cluster:
        for name in NAMES:
            await cluster.client.create(build_namespaced(ServiceAccount, name))
        dump, _ = await live.dump_cluster(cluster.client)
    names = [each["metadata"]["name"] for each in json.loads(dump)["items"]]
    assert tuple(name for name in names if name in NAMES) == NAMES


async def test_a_move_is_refused_whichever_key_differs(tmp_path):
    keys = [build_key(name) for name in NAMES[:7]]
    async with open_store() as external, AsyncExitStack() as parts:
        async with open_store(tmp_path, replicas=1) as own:
            for key in keys:
                await own.put(key, b"same")
                await external.put(key, b"same")
        for key in keys:
            await external.put(key, b"other")
            with pytest.raises(DataDirectoryError, match=f"{key.decode()} differs"):
                await directory.open_directory(tmp_path, external, parts)
            await external.put(key, b"same")
        assert (await directory.open_directory(tmp_path, external, parts)).was_moved
