"""The reader of the objects that pods refer to."""

import asyncio
from types import SimpleNamespace

from kube import Cluster
from kube.api.types.core_v1 import ConfigMap
from kube.base.cache import LruCache
from kube.base.chance import SeededRandom
from kube.kubelet.objects.manager import MAX_NAMESPACES, PodDependencyWatcher, ReferencedObjectReader
from kube.kubelet.objects.references import ROOT_CA, RequiredObjectReference
from tests.clock import FakeClock


async def test_the_shared_table_of_root_cas_does_not_grow_with_deleted_namespaces():
    shared = LruCache(MAX_NAMESPACES)
    for number in range(MAX_NAMESPACES):
        shared[f"gone{number}"] = 0.0
    async with Cluster(nodes=0) as cluster:
        await cluster.client.wait_for(ConfigMap, ROOT_CA, lambda _: True, namespace="default")
        reader = ReferencedObjectReader(cluster.client, FakeClock(), shared)
        await reader.get(RequiredObjectReference(ConfigMap, ROOT_CA), "default")
    assert reader.has_root_ca("default")
    assert len(shared) <= MAX_NAMESPACES


async def test_a_pod_that_read_an_old_version_is_notified_while_another_pod_has_the_new_one():
    notified = asyncio.Queue()
    async with Cluster(nodes=0) as cluster, asyncio.TaskGroup() as tasks:
        client, reference = cluster.client, RequiredObjectReference(ConfigMap, "a")
        old = await client.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}})
        new = await client.patch(ConfigMap, "a", {"data": {"b": "c"}})
        host = SimpleNamespace(is_stopping=False, start=lambda work, name: tasks.create_task(work))
        reader = ReferencedObjectReader(client, FakeClock())
        watcher = PodDependencyWatcher(client, reader, host, SeededRandom.system(), notified.put_nowait)
        watcher.notify_pod_on_object_change(reference, "default", new, "current")
        watcher.notify_pod_on_object_change(reference, "default", old, "stale")
        try:
            assert await asyncio.wait_for(notified.get(), 10) == "stale"
            assert notified.empty()
        finally:
            watcher.close()
