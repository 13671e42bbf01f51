"""A watch cache that loads in several pages."""

import asyncio
from functools import partial

import pytest

from kube.actors.runtime.system import ActorSystem
from kube.actors.store_member import start_store_member_actors
from kube.api.resources import ObjectHandler
from kube.api.types.core_v1 import ConfigMap
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.storage.cacher import Cacher
from kube.apiserver.storage.codec import Codec
from kube.apiserver.storage.etcd3 import PAGE, Etcd3Storage
from kube.apiserver.storage.interface import ListOptions
from kube.apiserver.storage.lease_manager import LeaseManager
from kube.base.chance import SeededRandom
from kube.base.concurrency.tasks import TaskOwner
from kube.simulation import LoopClock
from kube.store.local import LocalStore, StoreConfig
from tests.integration.interruptions.sweep import at_each_iteration

PREFIX = b"/test/"
KEYS = [PREFIX + b"default/%05d" % number for number in range(3 * PAGE)]


@pytest.mark.parametrize("deleted", [KEYS[0], KEYS[-1], None], ids=["first page", "last page", "cancelled"])
@at_each_iteration
async def test_the_cache_equals_the_store_after_an_interrupted_load(interrupt, deleted):
    clock, objects = LoopClock(0), ObjectHandler(ConfigMap)
    async with ActorSystem(clock=clock, rng=SeededRandom(7)) as system, TaskOwner("cache") as tasks:
        store = LocalStore(StoreConfig(), clock, SeededRandom(8))
        await start_store_member_actors(system, store)
        storage = partial(Etcd3Storage, store, PREFIX, Codec(objects), LeaseManager(store, clock))
        for key in KEYS:
            await storage().create(
                key, ConfigMap(metadata=ObjectMeta(name=key[-5:].decode(), namespace="default"))
            )
        cacher = Cacher(PREFIX, storage, objects, {}, clock=clock, tasks=tasks)
        await interrupt(cacher.start(), deleted and partial(storage().delete, deleted))
        await cacher.start()
        await asyncio.sleep(1)
        listed = await cacher.get_list(ListOptions(resource_version="0"))
        cacher.close()
        await store.aclose()
    assert [each.key for each in listed.entries] == [key for key in KEYS if key != deleted]
