"""The data directory of a control plane whose store is elsewhere."""

from contextlib import AsyncExitStack

import pytest

from kube import open_store
from kube.cluster.ownership.directory import open_directory
from kube.store.wal.disk import DataDirectoryError
from tests.cluster.harness import NO_SPACE

SYSTEM, POD = b"/registry/namespaces/kube-system", b"/registry/pods/default/a"


async def read_identity(path, store):
    async with AsyncExitStack() as parts:
        return await open_directory(path, store, parts)


async def move(path, old, new):
    async with open_store(path) as own:
        await own.put(b"/registry/events/old", b"", (await own.grant(3600)).id)
        for key, value in old.items():
            await own.put(key, value)
    async with open_store() as store:
        await store.put(b"/registry/events/new", b"", (await store.grant(3600)).id)
        for key, value in new.items():
            await store.put(key, value)
        return await read_identity(path, store)


async def test_a_directory_keeps_its_identity_on_a_full_store_and_refuses_another_store(tmp_path):
    async with open_store() as store, open_store() as other:
        identity = await read_identity(tmp_path, store)
        await store.raise_alarm(NO_SPACE)
        assert await read_identity(tmp_path, store) == identity
        with pytest.raises(DataDirectoryError, match="belongs to another cluster"):
            await read_identity(tmp_path, other)
    with pytest.raises(DataDirectoryError, match="in an external store"):
        async with open_store(tmp_path):
            pass


async def test_a_move_ignores_expiring_keys_and_those_of_other_applications(tmp_path):
    assert (await move(tmp_path, {POD: b"1"}, {POD: b"1", b"/other": b""})).was_moved


@pytest.mark.parametrize(
    ("old", "new", "advice"),
    [
        ({POD: b"1"}, {}, "this directory first$"),
        ({SYSTEM: b"1"}, {SYSTEM: b"2"}, "this directory first$"),
        ({SYSTEM: b"1"}, {SYSTEM: b"1", POD: b"1"}, "hold the same cluster"),
    ],
)
async def test_a_move_with_another_object_is_refused(tmp_path, old, new, advice):
    with pytest.raises(DataDirectoryError, match=advice):
        await move(tmp_path, old, new)
