"""The reader of the objects that pods refer to."""

from kube import Cluster
from kube.api.types.core_v1 import ConfigMap
from kube.base.cache import LruCache
from kube.kubelet.objects.manager import MAX_NAMESPACES, ReferencedObjectReader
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
