"""Pods get the devices that their claims ask for, and others get them afterwards. The nodes are simulated."""

import pytest
from msgspec.structs import replace
from running import said, start
from stepping import Stepper, in_shop

from kube import Cluster
from kube.api.helpers.device_claims import FINALIZER, MAX_CONSUMERS
from kube.api.resources import build_builtin_resource_table
from kube.api.types.core_v1 import (
    Container,
    Node,
    Pod,
    PodResourceClaim,
    PodResourceClaimStatus,
    PodSchedulingGroup,
    PodSpec,
    ResourceQuota,
    ResourceQuotaSpec,
    ResourceRequirements,
)
from kube.api.types.resource_v1 import (
    AllocatedDeviceStatus,
    AllocationResult,
    CELDeviceSelector,
    Device,
    DeviceClaim,
    DeviceClass,
    DeviceClassSpec,
    DeviceRequest,
    DeviceSelector,
    ExactDeviceRequest,
    ResourceClaim,
    ResourceClaimConsumerReference,
    ResourceClaimSpec,
    ResourceClaimStatus,
    ResourceClaimTemplate,
    ResourceClaimTemplateSpec,
    ResourcePool,
    ResourceSlice,
    ResourceSliceSpec,
)
from kube.api.types.scheduling_v1beta1 import PodGroup
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.quantity import Quantity
from kube.controllers.resourceclaim import ResourceClaimController, build_claim_from_template
from tests.variants import vary

SELECTOR = DeviceSelector(cel=CELDeviceSelector(expression="device.driver == 'gpu.example.com'"))
WANTED = ResourceClaimSpec(
    devices=DeviceClaim(
        requests=(DeviceRequest(name="one", exactly=ExactDeviceRequest(device_class_name="gpu")),)
    )
)


async def offer_a_device(client, node):
    await client.create(
        DeviceClass(metadata=ObjectMeta(name="gpu"), spec=DeviceClassSpec(selectors=(SELECTOR,)))
    )
    pool = ResourcePool(name=node, generation=1, resource_slice_count=1)
    spec = ResourceSliceSpec(
        driver="gpu.example.com", pool=pool, node_name=node, devices=(Device(name="gpu-0"),)
    )
    await client.create(ResourceSlice(metadata=ObjectMeta(name=node), spec=spec))


def user(name, **claim):
    claims = (PodResourceClaim(name="gpu", **claim),)
    return Pod(
        metadata=ObjectMeta(name=name, namespace="default"),
        spec=PodSpec(containers=(Container(name="main", image="app"),), resource_claims=claims),
    )


def running(pod):
    return pod.status.phase == "Running"


async def test_a_device_is_passed_from_pod_to_pod():
    async with Cluster(nodes=3) as cluster:
        client = cluster.client
        template = ResourceClaimTemplateSpec(spec=WANTED)
        await client.create(
            ResourceClaimTemplate(metadata=ObjectMeta(name="gpu", namespace="default"), spec=template)
        )
        nodes = sorted(node.metadata.name for node in (await client.list(Node)).items)
        await offer_a_device(client, nodes[1])
        await client.create(user("first", resource_claim_template_name="gpu"))
        first = await client.wait_for(Pod, "first", running, namespace="default")
        assert first.spec.node_name == nodes[1]
        (status,) = first.status.resource_claim_statuses
        claim = await client.get(ResourceClaim, status.resource_claim_name, namespace="default")
        assert status.resource_claim_name.startswith("first-gpu-")
        assert [each.device for each in claim.status.allocation.devices.results] == ["gpu-0"]
        assert [each.name for each in claim.status.reserved_for] == ["first"]
        assert FINALIZER in claim.metadata.finalizers
        text = cluster.system.metrics.render().decode()
        assert 'resourceclaim_controller_creates_total{admin_access="false",status="success"} 1.0' in text
        labels = 'admin_access="false",allocated="true",source="resource_claim_template"'
        assert f"resourceclaim_controller_resource_claims{{{labels}}} 1.0" in text

        await client.create(user("second", resource_claim_template_name="gpu"))
        await client.wait_for(
            Pod,
            "second",
            lambda pod: any("cannot allocate all claims" in each.message for each in pod.status.conditions),
            namespace="default",
        )
        await client.delete(Pod, "first", namespace="default")
        await client.wait_for(Pod, "second", running, namespace="default")
        await client.delete(Pod, "second", namespace="default")

        # Other pods share a claim that a user has made, and leave it free.
        shared = ResourceClaim(metadata=ObjectMeta(name="shared", namespace="default"), spec=WANTED)
        await client.create(shared)
        for name in ("third", "fourth"):
            await client.create(user(name, resource_claim_name="shared"))
        for name in ("third", "fourth"):
            await client.wait_for(Pod, name, running, namespace="default")
            await client.delete(Pod, name, namespace="default")
        await client.wait_for(
            ResourceClaim,
            "shared",
            lambda found: found.status.allocation is None and not found.metadata.finalizers,
            namespace="default",
        )


async def test_a_device_serves_an_extended_resource():
    async with Cluster(nodes=2) as cluster:
        client = cluster.client
        await offer_a_device(client, "node-1")
        held = await client.get(DeviceClass, "gpu")
        await client.update(replace(held, spec=replace(held.spec, extended_resource_name="example.com/gpu")))
        amounts = {"example.com/gpu": Quantity("1")}
        resources = ResourceRequirements(requests=amounts, limits=amounts)
        for name in ("first", "second"):
            container = Container(name="main", image="app", resources=resources)
            metadata = ObjectMeta(name=name, namespace="default")
            await client.create(Pod(metadata=metadata, spec=PodSpec(containers=(container,))))
        first = await client.wait_for(Pod, "first", running)
        assert first.spec.node_name == "node-1"
        status = first.status.extended_resource_claim_status
        assert [each.container_name for each in status.request_mappings] == ["main"]
        claim = await client.get(ResourceClaim, status.resource_claim_name)
        assert claim.status.allocation.devices.results[0].device == "gpu-0"
        assert claim.status.reserved_for[0].name == "first"
        assert not (await client.get(Pod, "second")).spec.node_name
        await client.delete(Pod, "first", grace_period_seconds=0)
        await client.wait_for(Pod, "second", running)
        await client.wait_for_deletion(ResourceClaim, claim.metadata.name)


async def test_a_pod_reports_why_its_claim_is_not_created():
    async with Cluster(nodes=0) as cluster:
        client = cluster.client
        metadata = ObjectMeta(name="gpu", namespace="default")
        await client.create(
            ResourceClaimTemplate(metadata=metadata, spec=ResourceClaimTemplateSpec(spec=WANTED))
        )
        hard = {"count/resourceclaims.resource.k8s.io": Quantity("0")}
        await client.create(ResourceQuota(metadata=metadata, spec=ResourceQuotaSpec(hard=hard)))
        await client.wait_for(ResourceQuota, "gpu", lambda found: found.status.hard == hard)
        await client.create(user("web", resource_claim_template_name="gpu"))
        beginning = "PodResourceClaim gpu: create ResourceClaim : resourceclaims"
        await said(client, "FailedResourceClaimCreation", beginning)


async def test_a_claim_that_has_the_most_users_is_left_alone(cluster):
    others = tuple(
        ResourceClaimConsumerReference(api_group="example.com", resource="users", name=f"u{i}", uid=f"u{i}")
        for i in range(MAX_CONSUMERS)
    )
    for name, users in (("full", others), ("new", others[1:])):
        made = ResourceClaim(metadata=ObjectMeta(name=name, namespace="default"), spec=WANTED)
        made = await cluster.client.create(made)
        status = ResourceClaimStatus(allocation=AllocationResult(), reserved_for=users)
        await cluster.client.update_status(replace(made, status=status))
        pod = user(name, resource_claim_name=name)
        await cluster.client.create(replace(pod, spec=replace(pod.spec, node_name="a")))
    writes = await start(cluster, resourceclaim=ResourceClaimController)

    async def reserved():
        found = await cluster.client.get(ResourceClaim, "new", namespace="default")
        return found.status.reserved_for[-1].name == "new"

    await cluster.until(reserved)
    assert {request.name for request in writes.of("resourceclaims")} == {"new"}


TEMPLATE = ResourceClaimTemplate(
    metadata=ObjectMeta(name="gpu", namespace="default"),
    spec=ResourceClaimTemplateSpec(metadata=ObjectMeta(labels={"a": "b"}), spec=WANTED),
)
USER = vary(user("web", resource_claim_template_name="gpu"), metadata={"uid": "1"})
GENERATED = vary(build_claim_from_template(USER, "gpu", TEMPLATE), metadata={"name": "made"})
GROUP = PodGroup(metadata=ObjectMeta(name="web", namespace="default", uid="1"))


def step(*cached):
    resources = build_builtin_resource_table({"scheduling.k8s.io/v1beta1": True})
    return Stepper("resourceclaim", *cached, resources=resources)


async def test_a_pod_gets_its_claim_from_the_template_of_its_namespace():
    member = vary(USER, spec={"scheduling_group": PodSchedulingGroup(pod_group_name="web")})
    stepper = step(GENERATED, *in_shop(member, GROUP))
    assert stepper.put(*in_shop(TEMPLATE)) == ["pod:shop/web"]
    assert (
        await stepper.reconcile("pod:shop/web")
        == "get podgroups/web, create resourceclaims, patch pods/web/status"
    )
    made = stepper.requests[1].body.metadata
    assert (stepper.namespaces, made.labels) == ({"shop"}, {"a": "b"})
    assert not made.owner_references[0].block_owner_deletion
    named = vary(
        USER,
        status={"resource_claim_statuses": (PodResourceClaimStatus(name="gpu", resource_claim_name="made"),)},
    )
    assert await step(*in_shop(named, GENERATED)).reconcile("pod:shop/web") == ""


@pytest.mark.parametrize(
    ("group", "resource", "consumers", "actions"),
    [
        ("", "pods", [USER], ""),
        ("", "pods", [], "get pods/web, update resourceclaims/made/status, update resourceclaims/made"),
        (
            "",
            "pods",
            [vary(USER, status={"phase": "Failed"})],
            "update resourceclaims/made/status, update resourceclaims/made, delete resourceclaims/made",
        ),
        ("scheduling.k8s.io", "podgroups", [GROUP], "get podgroups/web"),
    ],
)
async def test_only_a_consumer_in_its_namespace_keeps_a_claim(group, resource, consumers, actions):
    consumer = ResourceClaimConsumerReference(api_group=group, resource=resource, name="web", uid="1")
    status = ResourceClaimStatus(
        allocation=AllocationResult(), reserved_for=(consumer,), devices=(AllocatedDeviceStatus(),)
    )
    stepper = step(
        USER, *in_shop(vary(GENERATED, metadata={"finalizers": (FINALIZER,)}, status=status), *consumers)
    )
    assert await stepper.reconcile("shop/made") == actions
    assert stepper.namespaces <= {"shop"}
    assert stepper.written is None or stepper.written.status == ResourceClaimStatus()
