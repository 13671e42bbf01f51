"""A deleted object is in use by another one that the controller's cache never sees, so no event will end the wait."""

from collections import defaultdict
from types import SimpleNamespace

import pytest
from claims import claim, user
from msgspec.structs import replace

from kube import Cluster
from kube.api.types.core_v1 import PodSchedulingGroup
from kube.api.types.scheduling_v1beta1 import (
    GangSchedulingPolicy,
    PodGroup,
    PodGroupSchedulingPolicy,
    PodGroupSpec,
)
from kube.api.types.storage_v1 import VolumeAttributesClass
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.client.cache.store import Indexer
from kube.client.keys import meta_namespace_key
from kube.controllers.initializers import INITIALIZERS


def pod(*claims, **spec):
    made = user("web", *claims)
    return replace(made, spec=replace(made.spec, **spec))


GANG = PodGroupSpec(scheduling_policy=PodGroupSchedulingPolicy(gang=GangSchedulingPolicy(min_count=1)))
USES = {
    "pvc-protection": (claim("data"), pod("data", node_name="a")),
    "volumeattributesclass-protection": (
        VolumeAttributesClass(metadata=ObjectMeta(name="fast"), driver_name="d", parameters={"iops": "1"}),
        claim("data", volume_attributes_class_name="fast"),
    ),
    "podgroup-protection": (
        PodGroup(metadata=ObjectMeta(name="gang"), spec=GANG),
        pod(scheduling_group=PodSchedulingGroup(pod_group_name="gang")),
    ),
}


@pytest.mark.parametrize("name", USES)
async def test_the_controller_requeues_by_itself(name):
    beta = {"scheduling.k8s.io/v1beta1": True}
    async with Cluster(
        nodes=0, scheduler=False, controllers=("serviceaccount",), runtime_config=beta
    ) as cluster:
        client, caches = cluster.client, defaultdict(Indexer)
        used, using = [await client.create(each) for each in USES[name]]
        await client.delete(type(used), used.metadata.name)
        caches[type(used)].put(await client.get(type(used), used.metadata.name))
        listers = SimpleNamespace(lister=caches.__getitem__)
        controller = INITIALIZERS[name](SimpleNamespace(client=client, listers=listers))
        for watch in controller.watches():
            for index, function in watch.indexes.items():
                caches[watch.kind].add_index(index, function)

        assert (await controller.reconcile(meta_namespace_key(used))).requeue_after
        assert len((await client.list(type(used))).items) == 1

        await client.patch(type(using), using.metadata.name, {"metadata": {"finalizers": None}})
        await client.delete(type(using), using.metadata.name, grace_period_seconds=0)
        assert not (await controller.reconcile(meta_namespace_key(used))).requeue_after
        assert not (await client.list(type(used))).items
