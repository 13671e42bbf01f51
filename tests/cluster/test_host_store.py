"""``Cluster.store`` keeps the host program from writing the cluster's keys."""

import pytest

from kube import Cluster, EmbeddedStore, open_store
from kube.store import DeleteRange, Put, Txn


async def check_writes(cluster):
    store = cluster.store
    for key in (b"/registry/pods/default/a", b"/kube-actors/a"):
        for write, *arguments in (
            (store.put, key, b"a"),
            (store.optimistic_put, key, b"a", 0),
            (store.optimistic_delete, key, 1),
            (store.delete, key),
            (store.delete_range, b"/", b"\0"),
            (store.delete_range, b"/a", b"/z"),
            (store.txn, Txn(success=(Put(b"own", b""), Put(key, b"a")))),
            (store.txn, Txn(failure=(Txn(success=(DeleteRange(key),)),))),
        ):
            with pytest.raises(ValueError, match="belong to the cluster"):
                await write(*arguments)
    with pytest.raises(ValueError, match="belong to the cluster"):
        await store.delete(b"", prefix=True)
    assert await store.get(b"own") is None
    assert await store.get(b"/registry/namespaces/default")
    assert not await cluster.client.list("pods")

    await store.put(b"/registry-of-mine/a", b"1")
    async with store.lock("job"):
        assert await store.delete(b"/registry-of-mine/", prefix=True) == 1


async def test_only_other_keys_can_be_written():
    async with Cluster(nodes=0) as cluster:
        assert isinstance(cluster.store, EmbeddedStore)
        await check_writes(cluster)


@pytest.mark.long
async def test_an_external_store_has_the_same_rule():
    async with (
        open_store(etcd_listen=("127.0.0.1", 0)) as external,
        Cluster(nodes=0, store="etcd://{}:{}".format(*external.etcd_address)) as cluster,
    ):
        await check_writes(cluster)
