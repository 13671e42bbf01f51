"""Members of one store with different data, because one has lost its data and was started again with its old
ID.

A write may then succeed at one member and fail at another, for example when it creates a key that exists
there.
"""

import asyncio
from contextlib import AsyncExitStack

import pytest

from kube.api.resources import ObjectHandler
from kube.api.types.core_v1 import Node
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.storage.codec import Codec
from kube.apiserver.storage.errors import KeyExistsError
from kube.apiserver.storage.etcd3 import Etcd3Storage
from kube.apiserver.storage.lease_manager import LeaseManager
from kube.base.clock import SystemClock
from kube.etcd.client.config import Etcd3Config
from kube.etcd.client.errors import StoreReplacedError
from kube.store.kv import Store, WatchBatch
from tests.etcd.administrator import Administrator
from tests.etcd.client.stores import member

PREFIX = b"/registry/minions/"
KEY = PREFIX + b"node-1"


def node(uid: str) -> Node:
    return Node(metadata=ObjectMeta(name="node-1", uid=uid))


def storage_of(store: Store) -> Etcd3Storage:
    return Etcd3Storage(store, PREFIX, Codec(ObjectHandler(Node)), LeaseManager(store, SystemClock()))


@pytest.mark.parametrize("first", ["whole", "empty"])
async def test_reads_fail_once_all_diverged_members_have_been_asked(first: str) -> None:
    """Otherwise, a client that asks the members in turn sees two versions of a Node, and a patch with the UID
    of one reaches the other.
    """
    async with AsyncExitStack() as parts:
        whole, whole_address = await parts.enter_async_context(member())
        empty, empty_address = await parts.enter_async_context(member())
        assert whole.cluster_id == empty.cluster_id
        for number in range(10):
            await whole.put(b"/registry/other/%d" % number, b"")
        await whole.put(KEY, Codec(ObjectHandler(Node)).encode(node("held")))
        addresses = (whole_address, empty_address)
        client = Administrator(
            Etcd3Config(endpoints=addresses if first == "whole" else addresses[::-1]), SystemClock()
        )
        parts.push_async_callback(client.aclose)
        storage = storage_of(client)
        events: list[WatchBatch] = []
        await client.watch(PREFIX, PREFIX[:-1] + b"0", sink=events.append)

        ended: StoreReplacedError | None = None
        # A member gets its turn only once the client has connected to it, which can take any number of requests.
        async with asyncio.timeout(30):
            while ended is None:
                try:
                    await storage.create(KEY, node("refused"))
                except KeyExistsError:
                    continue
                except StoreReplacedError as error:
                    ended = error
        assert "its revision is" in str(ended)
        assert events[-1].error is ended
        for _ in addresses:
            with pytest.raises(StoreReplacedError):
                await storage.get(KEY)
        assert (await storage_of(whole).get(KEY)).object.metadata.uid == "held"
