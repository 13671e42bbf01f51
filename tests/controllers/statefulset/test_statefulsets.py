"""Stateful sets with running pods and claims."""

from types import SimpleNamespace

import pytest
from claims import claim
from msgspec.structs import replace
from objects import meta, selector, template

from kube import Cluster
from kube.api.types.apps_v1 import (
    ControllerRevision,
    StatefulSet,
    StatefulSetPersistentVolumeClaimRetentionPolicy,
    StatefulSetSpec,
)
from kube.api.types.core_v1 import PersistentVolumeClaim, Pod
from kube.controllers.framework.history import HASH_LABEL
from kube.controllers.statefulset.controller import StatefulSetController


def web(replicas=3, **spec):
    spec = {"selector": selector(), "template": template(), "service_name": "web", **spec}
    return StatefulSet(metadata=meta(), spec=StatefulSetSpec(replicas=replicas, **spec))


async def settled(client, **wanted):
    """The set when its status has these numbers for its latest generation."""

    def holds(found):
        status = found.status
        return status.observed_generation == found.metadata.generation and all(
            getattr(status, name) == value for name, value in wanted.items()
        )

    return await client.wait_for(StatefulSet, "web", holds, namespace="default")


async def images(client):
    found = (await client.list(Pod, namespace="default")).items
    return {pod.metadata.name: pod.spec.containers[0].image for pod in found}


def change(image, partition=0):
    container = {"name": "main", "image": image}
    strategy = {"type": "RollingUpdate", "rollingUpdate": {"partition": partition}}
    return {"spec": {"template": {"spec": {"containers": [container]}}, "updateStrategy": strategy}}


async def test_a_canary_an_update_and_a_rollback():
    async with Cluster(nodes=2) as cluster:
        client = cluster.client
        await client.create(web())
        first = await settled(client, ready_replicas=3, current_replicas=3)
        await client.patch(StatefulSet, "web", change("nginx:2", 2), namespace="default", type="strategic")
        canary = await settled(client, ready_replicas=3, updated_replicas=1, current_replicas=2)
        assert await images(client) == {"web-0": "nginx", "web-1": "nginx", "web-2": "nginx:2"}
        # Each pod gets the revision of its number again.
        await client.delete(Pod, "web-0", namespace="default")
        await client.delete(Pod, "web-2", namespace="default")
        await client.wait_for_deletion(Pod, "web-2", namespace="default")
        await settled(client, ready_replicas=3, updated_replicas=1, current_replicas=2)
        assert await images(client) == {"web-0": "nginx", "web-1": "nginx", "web-2": "nginx:2"}
        await client.patch(StatefulSet, "web", change("nginx:2"), namespace="default", type="strategic")
        await settled(client, ready_replicas=3, current_revision=canary.status.update_revision)
        await client.patch(StatefulSet, "web", change("nginx"), namespace="default", type="strategic")
        await settled(client, ready_replicas=3, current_revision=first.status.current_revision)
        assert set((await images(client)).values()) == {"nginx"}
        revisions = (await client.list(ControllerRevision, namespace="default")).items
        assert {each.metadata.name: each.revision for each in revisions} == {
            first.status.current_revision: 3,
            canary.status.update_revision: 2,
        }


async def test_pvcs_stay_with_their_ordinal_until_the_set_scales_down():
    async with Cluster(nodes=2) as cluster:
        client = cluster.client
        policy = StatefulSetPersistentVolumeClaimRetentionPolicy(when_deleted="Retain", when_scaled="Delete")
        templates = (replace(claim("data"), metadata=replace(claim("data").metadata, uid="")),)
        await client.create(
            web(2, volume_claim_templates=templates, persistent_volume_claim_retention_policy=policy)
        )
        await settled(client, ready_replicas=2)
        before = await client.get(PersistentVolumeClaim, "data-web-1", namespace="default")
        pod = await client.get(Pod, "web-1", namespace="default")
        await client.delete(Pod, "web-1", namespace="default")
        again = await client.wait_for(
            Pod,
            "web-1",
            lambda found: found.metadata.uid != pod.metadata.uid and found.status.phase == "Running",
            namespace="default",
        )
        assert again.spec.node_name == pod.spec.node_name
        after = await client.get(PersistentVolumeClaim, "data-web-1", namespace="default")
        assert (after.metadata.uid, after.spec) == (before.metadata.uid, before.spec)
        assert after.metadata.owner_references == before.metadata.owner_references
        await client.patch(StatefulSet, "web", {"spec": {"replicas": 1}}, namespace="default")
        await client.wait_for_deletion(PersistentVolumeClaim, "data-web-1", namespace="default")
        await client.delete(StatefulSet, "web", namespace="default")
        await client.wait_for_deletion(Pod, "web-0", namespace="default")
        await client.get(PersistentVolumeClaim, "data-web-0", namespace="default")


@pytest.mark.parametrize("policy", ["OrderedReady", "Parallel"])
async def test_an_unhealthy_pod_blocks_only_ordered_sets(cluster, policy):
    """There is no kubelet here, so no pod becomes ready by itself."""
    cluster.run("statefulset")
    await cluster.client.create(web(2, pod_management_policy=policy))
    (first, *others) = await cluster.pods_become(1 if policy == "OrderedReady" else 2)
    assert len(others) == (policy == "Parallel")
    await cluster.ready(first)
    pods = await cluster.pods_become(2)
    assert {pod.metadata.name for pod in pods} == {"web-0", "web-1"}


async def test_orphans_are_adopted_by_their_names(cluster):
    cluster.run("statefulset")
    pod = Pod(metadata=meta("web-0", labels={"app": "web"}), spec=template().spec)
    await cluster.client.create(pod)
    await cluster.client.create(replace(pod, metadata=meta("other-0", labels={"app": "web"})))
    await cluster.client.create(web(1))

    async def adopted():
        found = await cluster.client.get(Pod, "web-0", namespace="default")
        return (
            found.metadata.owner_references
            and found.metadata.labels.get("apps.kubernetes.io/pod-index") == "0"
        )

    await cluster.until(adopted)
    other = await cluster.client.get(Pod, "other-0", namespace="default")
    assert not other.metadata.owner_references
    assert HASH_LABEL not in other.metadata.labels


def test_a_set_is_requeued_when_a_name_that_it_needs_is_free():
    """A pod of a former set may have held it. Otherwise the set waits for the end of a long back-off."""
    sets = SimpleNamespace(
        get=lambda namespace, name: web() if (namespace, name) == ("default", "web") else None
    )
    listers = SimpleNamespace(lister=lambda _: sets)
    controller = StatefulSetController(
        SimpleNamespace(client=None, listers=listers, gather=None, monotonic=None, enqueue_after=None)
    )
    (of_pods,) = (watch.keys for watch in controller.watches() if watch.kind is Pod)
    pod = Pod(metadata=meta("web-0", labels={"app": "db"}))
    assert list(of_pods(pod, None)) == ["default/web"]
    assert list(of_pods(replace(pod, metadata=meta("db-0")), None)) == []


async def test_the_status_counts_a_pod_in_the_reconcile_that_creates_it():
    async with Cluster(nodes=2) as cluster:
        seen = []
        async with cluster.client.watch(StatefulSet) as events:
            await cluster.client.create(web(2))
            async for event in events:
                status = event.object.status
                if status.observed_generation:
                    seen.append((status.replicas, status.ready_replicas or 0))
                if status.ready_replicas == 2:
                    break
        assert seen == [(1, 0), (2, 1), (2, 2)]
