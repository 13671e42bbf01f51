"""Quotas know what the objects of their namespace use."""

import asyncio

import pytest
from claims import claim
from msgspec.structs import replace
from objects import meta, template
from running import start

from kube import Cluster
from kube.api.types.core_v1 import (
    ConfigMap,
    PersistentVolumeClaim,
    Pod,
    ResourceQuota,
    ResourceQuotaSpec,
    ResourceRequirements,
    Service,
    ServicePort,
    ServiceSpec,
)
from kube.api.types.resource_v1 import (
    DeviceClaim,
    DeviceClass,
    DeviceClassSpec,
    DeviceRequest,
    ExactDeviceRequest,
    ResourceClaim,
    ResourceClaimSpec,
)
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.accessor import owner_reference
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.base.clock import LoopClock
from kube.controllers.initializers import INITIALIZERS
from kube.controllers.resourcequota import RECOUNT_DELAY
from tests.cluster.harness import on_virtual_time
from tests.work import record_calls


def quota(name="quota", scopes=(), **hard):
    named = {key.replace("__", "/").replace("_", "."): str(value) for key, value in hard.items()}
    return ResourceQuota(metadata=meta(name), spec=ResourceQuotaSpec(hard=named, scopes=scopes))


def pod(name, **spec):
    (container,) = template().spec.containers
    sized = replace(container, resources=ResourceRequirements(requests={"cpu": "100m"}))
    return Pod(metadata=meta(name), spec=replace(template().spec, containers=(sized,), **spec))


async def test_usage_follows_the_objects():
    async with Cluster() as cluster:
        client = cluster.client

        async def uses(name="quota", **used):
            await client.wait_for(
                ResourceQuota,
                name,
                lambda found: all(
                    found.status.used.get(key.replace("__", "/").replace("_", ".")) == value
                    for key, value in used.items()
                ),
                namespace="default",
            )

        await client.create(pod("first"))
        hard = {"pods": 3, "requests_cpu": 1, "configmaps": 9, "count__services": 2, "services_nodeports": 2}
        await client.create(quota(requests_storage="5Gi", count__widgets_example_com=1, **hard))
        await client.create(quota("ending", scopes=("Terminating",), pods=5))
        await uses(pods="1", requests_cpu="100m", configmaps="1", count__services="1", requests_storage="0")
        await uses("ending", pods="0")
        await client.create(pod("second"))
        await client.create(pod("third", active_deadline_seconds=600))
        await uses(pods="3", requests_cpu="300m")
        await uses("ending", pods="1")
        with pytest.raises(
            ApiError, match="exceeded quota: quota, requested: pods=1, used: pods=3, limited: pods=3"
        ):
            await client.create(pod("fourth"))
        await client.delete(Pod, "third", namespace="default")
        await uses(pods="2", requests_cpu="200m")
        await uses("ending", pods="0")
        await client.create(pod("fourth"))
        ports = (ServicePort(port=80),)
        await client.create(Service(metadata=meta(), spec=ServiceSpec(type="NodePort", ports=ports)))
        await uses(count__services="2", services_nodeports="1")
        await client.patch(Service, "web", {"spec": {"type": "ClusterIP"}}, namespace="default")
        await uses(count__services="2", services_nodeports="0")
        await client.create(claim())
        await uses(requests_storage="1Gi")
        await client.delete(PersistentVolumeClaim, "data", namespace="default")
        await client.create(ConfigMap(metadata=ObjectMeta(name="more", namespace="default")))
        await uses(requests_storage="0", configmaps="2")
        held = await client.get(ResourceQuota, "quota", namespace="default")
        assert held.status.hard == held.spec.hard
        assert "count/widgets.example.com" not in held.status.used


async def test_usage_is_recalculated_when_a_quota_is_idle(cluster, monkeypatch):
    monkeypatch.setattr("kube.controllers.resourcequota.RECOUNT_DELAY", 0.01)
    cluster.run("resourcequota")
    await cluster.client.create(quota(configmaps=5))

    async def is_counted():
        held = await cluster.client.get(ResourceQuota, "quota", namespace="default")
        return held.status.used == {"configmaps": "1"}

    async def is_known():
        held = await cluster.client.get(ResourceQuota, "quota", namespace="default")
        return held.status.used == {"configmaps": "0"}

    await cluster.until(is_known)
    await cluster.client.create(ConfigMap(metadata=meta()))  # without the admission that would charge it
    await cluster.client.patch(
        ResourceQuota, "quota", {"metadata": {"labels": {"touched": "yes"}}}, namespace="default"
    )
    await cluster.until(is_counted)


async def test_an_object_that_reaches_the_cache_after_the_count_at_rest_is_counted(cluster, monkeypatch):
    monkeypatch.setattr("kube.controllers.resourcequota.RECOUNT_DELAY", 0.01)
    await start(cluster, {"configmaps": 0.3}, resourcequota=INITIALIZERS["resourcequota"])
    await cluster.client.create(quota(configmaps=5))

    async def counts(number):
        held = await cluster.client.get(ResourceQuota, "quota", namespace="default")
        return held.status.used == {"configmaps": number}

    await cluster.until(lambda: counts("0"))
    await cluster.client.create(ConfigMap(metadata=meta()))
    await cluster.until(lambda: counts("1"))


async def test_a_deleted_pod_that_a_lost_node_keeps_is_not_counted_for_ever(cluster):
    cluster.run("resourcequota")
    await cluster.client.create(pod("lost", termination_grace_period_seconds=1))
    await cluster.client.create(quota(pods=5, count__pods=5))

    def uses(pods):
        async def is_so():
            held = await cluster.client.get(ResourceQuota, "quota", namespace="default")
            return held.status.used == {"pods": pods, "count/pods": "1"}

        return is_so

    await cluster.until(uses("1"))
    lost = await cluster.client.get(Pod, "lost", namespace="default")
    await cluster.client.update(
        replace(lost, metadata=replace(lost.metadata, finalizers=("example.com/held",)))
    )
    await cluster.client.delete(Pod, "lost", namespace="default", grace_period_seconds=0)
    await cluster.until(uses("0"))


async def test_devices_of_claims_are_counted_as_the_extended_resource_of_their_class(cluster, monkeypatch):
    monkeypatch.setattr("kube.controllers.resourcequota.RECOUNT_DELAY", 0.01)
    client, resource = cluster.client, "example.com/gpu"
    cluster.run("resourcequota")
    one = {resource: "1"}
    (container,) = template().spec.containers
    sized = replace(container, resources=ResourceRequirements(requests=one, limits=one))
    user = await client.create(Pod(metadata=meta("user"), spec=replace(template().spec, containers=(sized,))))

    def claimed(name, count, **more):
        request = DeviceRequest(name="r", exactly=ExactDeviceRequest(device_class_name="gpu", count=count))
        spec = ResourceClaimSpec(devices=DeviceClaim(requests=(request,)))
        return ResourceClaim(metadata=replace(meta(name), **more), spec=spec)

    def uses(count):
        async def is_so():
            held = await client.get(ResourceQuota, "quota", namespace="default")
            return held.status.used == {f"requests.{resource}": count}

        return is_so

    owners = (owner_reference(user),)
    annotations = {"resource.kubernetes.io/extended-resource-claim": "true"}
    await client.create(claimed("own", 2))
    await client.create(claimed("made", 1, owner_references=owners, annotations=annotations))
    limit = ResourceQuotaSpec(hard={f"requests.{resource}": "9"})
    await client.create(ResourceQuota(metadata=meta("quota"), spec=limit))
    await cluster.until(uses("1"))
    spec = DeviceClassSpec(extended_resource_name=resource)
    await client.create(DeviceClass(metadata=ObjectMeta(name="gpu"), spec=spec))
    await cluster.until(uses("3"))
    await client.delete(ResourceClaim, "made", namespace="default")
    await client.delete(ResourceClaim, "own", namespace="default")
    await cluster.until(uses("1"))


async def get_used_pods(client):
    return [int(each.status.used["pods"]) for each in (await client.list(ResourceQuota)).items]


@on_virtual_time
async def test_a_burst_of_deletions_is_subtracted_at_once_and_recounted_once():
    async with Cluster(nodes=0, clock=LoopClock(1.7e9 + 0.5)) as cluster:
        client = cluster.client
        for number in range(10):
            await client.create(pod(f"p{number}"))
        for name in ("a", "b"):
            await client.create(quota(name, pods=20))
        await asyncio.sleep(2 * RECOUNT_DELAY)
        with record_calls() as calls:
            for number in range(10):
                await client.delete(Pod, f"p{number}")
                await asyncio.sleep(0.01)
                assert await get_used_pods(client) == [9 - number] * 2
            await asyncio.sleep(3 * RECOUNT_DELAY)
        assert calls.count("_recount_usage") == 2


@on_virtual_time
async def test_wrong_usage_is_corrected_although_deletions_never_pause():
    async with Cluster(nodes=0, clock=LoopClock(1.7e9 + 0.5)) as cluster:
        client = cluster.client
        for number in range(10):
            await client.create(pod(f"p{number}"))
        await client.create(quota(pods=20))
        await asyncio.sleep(2 * RECOUNT_DELAY)
        held = await client.get(ResourceQuota, "quota")
        await client.update_status(replace(held, status=replace(held.status, used={"pods": "15"})))
        for number in range(4):
            await client.delete(Pod, f"p{number}")
            await asyncio.sleep(0.4 * RECOUNT_DELAY)
        assert await get_used_pods(client) == [6]


@on_virtual_time
async def test_each_pod_of_a_lost_node_stops_counting_when_its_grace_period_ends():
    async with Cluster(
        nodes=1, clock=LoopClock(1.7e9), controllers=("resourcequota", "serviceaccount")
    ) as cluster:
        client = cluster.client
        await client.create(quota(pods=20))
        await asyncio.sleep(1)
        for name in ("a", "b"):
            await client.create(pod(name, node_name="lost"))
        await asyncio.sleep(2 * RECOUNT_DELAY)
        await client.delete(Pod, "a", grace_period_seconds=10)
        await client.delete(Pod, "b", grace_period_seconds=20)
        # A pod counts until one more grace period after its deletion timestamp.
        for seconds, used in ((19, 2), (2, 1), (18, 1), (2, 0)):
            await asyncio.sleep(seconds)
            assert await get_used_pods(client) == [used]
