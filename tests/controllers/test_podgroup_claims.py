"""The pods of a PodGroup share the claims that the group has, and another group gets the devices afterwards."""

import pytest
from msgspec.structs import replace
from test_podgroup_protection import group, member
from test_resourceclaim import WANTED, offer_a_device

from kube import Cluster
from kube.api.types.core_v1 import Node, Pod, PodResourceClaim
from kube.api.types.resource_v1 import (
    ResourceClaim,
    ResourceClaimTemplate,
    ResourceClaimTemplateSpec,
    ResourceSlice,
)
from kube.api.types.scheduling_v1beta1 import GangSchedulingPolicy, PodGroup, PodGroupResourceClaim
from kube.apimachinery.meta.v1 import ObjectMeta


def sharing(name, **source):
    made = group(name, gang=GangSchedulingPolicy(min_count=2))
    claims = (PodGroupResourceClaim(name="gpu", **source),)
    return replace(made, spec=replace(made.spec, resource_claims=claims))


def user(name, of, **source):
    claims = (PodResourceClaim(name="gpu", **source),)
    return member(name, "100m", of, resource_claims=claims, termination_grace_period_seconds=0)


@pytest.mark.parametrize("source", [{"resource_claim_template_name": "gpu"}, {"resource_claim_name": "gpu"}])
async def test_a_pod_group_shares_one_device_among_its_pods(source):
    async with Cluster(nodes=2, runtime_config={"scheduling.k8s.io/v1beta1": True}) as cluster:
        client = cluster.client
        await offer_a_device(client, "node-1")
        metadata = ObjectMeta(name="gpu", namespace="default")
        template = ResourceClaimTemplateSpec(spec=WANTED)
        await client.create(ResourceClaimTemplate(metadata=metadata, spec=template))
        await client.create(ResourceClaim(metadata=metadata, spec=WANTED))
        for gang in ("first", "second"):
            made = await client.create(sharing(gang, **source))
            names = [f"{gang}-{letter}" for letter in "ab"]
            for name in names:
                await client.create(user(name, gang, **source))
            pods = [
                await client.wait_for(Pod, name, lambda it: it.status.phase == "Running") for name in names
            ]
            assert {pod.spec.node_name for pod in pods} == {"node-1"}
            claims = [each for each in (await client.list(ResourceClaim)).items if each.status.reserved_for]
            (holder,) = claims[0].status.reserved_for
            assert (len(claims), holder.resource, holder.uid) == (1, "podgroups", made.metadata.uid)
            for name in names:
                await client.delete(Pod, name)
            await client.delete(PodGroup, gang)
            await client.wait_for_deletion(PodGroup, gang)


async def test_a_group_without_pods_can_get_another_device():
    async with Cluster(nodes=2, runtime_config={"scheduling.k8s.io/v1beta1": True}) as cluster:
        client = cluster.client
        await offer_a_device(client, "node-1")
        source = {"resource_claim_name": "gpu"}
        await client.create(ResourceClaim(metadata=ObjectMeta(name="gpu", namespace="default"), spec=WANTED))
        await client.create(sharing("gang", **source))
        for name in ("a", "b"):
            await client.create(user(name, "gang", **source))
        for name in ("a", "b"):
            await client.wait_for(Pod, name, lambda it: it.status.phase == "Running")
            await client.delete(Pod, name)
        node = await client.get(Node, "node-1")
        await client.update(replace(node, spec=replace(node.spec, unschedulable=True)))
        offer = await client.get(ResourceSlice, "node-1")
        spec = replace(offer.spec, node_name="node-0", pool=replace(offer.spec.pool, name="node-0"))
        await client.create(ResourceSlice(metadata=ObjectMeta(name="node-0"), spec=spec))
        for name in ("c", "d"):
            await client.create(user(name, "gang", **source))
        for name in ("c", "d"):
            pod = await client.wait_for(Pod, name, lambda it: it.status.phase == "Running")
            assert pod.spec.node_name == "node-0"
