"""Pods leave devices with NoExecute taints that their claims don't tolerate."""

from functools import partial

import pytest
from msgspec.structs import replace
from stepping import Stepper

from kube.api.types.core_v1 import (
    Binding,
    Container,
    ContainerExtendedResourceRequest,
    ObjectReference,
    Pod,
    PodExtendedResourceClaimStatus,
    PodResourceClaim,
    PodSpec,
    ResourceRequirements,
)
from kube.api.types.resource_v1 import (
    AllocationResult,
    Device,
    DeviceAllocationResult,
    DeviceClaim,
    DeviceRequest,
    DeviceRequestAllocationResult,
    DeviceTaint,
    DeviceTaintRule,
    DeviceTaintRuleSpec,
    DeviceTaintSelector,
    DeviceToleration,
    ExactDeviceRequest,
    ResourceClaim,
    ResourceClaimConsumerReference,
    ResourceClaimSpec,
    ResourceClaimStatus,
    ResourcePool,
    ResourceSlice,
    ResourceSliceSpec,
)
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.quantity import Quantity
from kube.controllers.device_taints.progress import EvictionCounts, build_eviction_condition
from tests.variants import vary

DRIVER = "gpu.example.com"


def taint(effect="NoExecute"):
    return DeviceTaint(key="broken", effect=effect)


def rule(effect="NoExecute", device=None):
    spec = DeviceTaintRuleSpec(device_selector=DeviceTaintSelector(device=device), taint=taint(effect))
    return DeviceTaintRule(metadata=ObjectMeta(name="rule"), spec=spec)


def gpus(*taints):
    pool = ResourcePool(name="p", generation=1, resource_slice_count=1)
    devices = (Device(name="gpu-0", taints=taints), Device(name="gpu-1"))
    spec = ResourceSliceSpec(driver=DRIVER, pool=pool, node_name="n", devices=devices)
    return ResourceSlice(metadata=ObjectMeta(name="gpus"), spec=spec)


async def a_user(cluster, device, *tolerations, extended=False):
    """A pod that has the device. ``extended``: by an extended resource, and it is not bound yet."""
    client = cluster.client
    gpu = {"example.com/gpu": Quantity("1")} if extended else {}
    resources = ResourceRequirements(requests=gpu, limits=gpu)
    spec = PodSpec(containers=(Container(name="main", image="app", resources=resources),))
    if not extended:
        claims = (PodResourceClaim(name="gpu", resource_claim_name=device),)
        spec = replace(spec, node_name="n", resource_claims=claims)
    pod = await client.create(Pod(metadata=ObjectMeta(name=device, namespace="default"), spec=spec))
    if extended:
        mapping = ContainerExtendedResourceRequest(
            container_name="main", resource_name="example.com/gpu", request_name="one"
        )
        extended_claim = PodExtendedResourceClaimStatus(
            request_mappings=(mapping,), resource_claim_name=device
        )
        status = replace(pod.status, extended_resource_claim_status=extended_claim)
        await client.update_status(replace(pod, status=status))
    request = DeviceRequest(name="one", exactly=ExactDeviceRequest(device_class_name="gpu"))
    claim = await client.create(
        ResourceClaim(
            metadata=ObjectMeta(name=device, namespace="default"),
            spec=ResourceClaimSpec(devices=DeviceClaim(requests=(request,))),
        )
    )
    result = DeviceRequestAllocationResult(
        request="one", driver=DRIVER, pool="p", device=device, tolerations=tolerations
    )
    user = ResourceClaimConsumerReference(resource="pods", name=device, uid=pod.metadata.uid)
    status = ResourceClaimStatus(
        allocation=AllocationResult(devices=DeviceAllocationResult(results=(result,))), reserved_for=(user,)
    )
    await client.update_status(replace(claim, status=status))


async def remain(cluster, *names):
    async def it():
        return {pod.metadata.name for pod in await cluster.pods()} == set(names)

    await cluster.until(it, f"{names} remain")


async def test_pods_leave_tainted_devices(cluster):
    await cluster.node("n")
    await cluster.client.create(gpus())
    await a_user(cluster, "gpu-0")
    await a_user(cluster, "gpu-1")
    cluster.run("device-taint-eviction")
    found = await cluster.client.get(ResourceSlice, "gpus")
    await cluster.client.update(replace(found, spec=gpus(taint("NoSchedule")).spec))
    await cluster.remembers_what_is_there()
    await remain(cluster, "gpu-0", "gpu-1")
    found = await cluster.client.get(ResourceSlice, "gpus")
    await cluster.client.update(replace(found, spec=gpus(taint()).spec))
    await remain(cluster, "gpu-1")
    await cluster.said("DeviceTaintManagerEviction", "Marking for deletion")
    text = cluster.system.metrics.render().decode()
    assert "device_taint_eviction_controller_pod_deletions_total 1.0" in text


async def test_a_pod_that_is_bound_after_the_taint_came_leaves_its_extended_resource(cluster):
    await cluster.node("n")
    await cluster.client.create(gpus(taint()))
    await a_user(cluster, "gpu-0", extended=True)
    cluster.run("device-taint-eviction")
    await cluster.remembers_what_is_there()
    await remain(cluster, "gpu-0")
    target = ObjectReference(kind="Node", name="n")
    pod = await cluster.client.get(Pod, "gpu-0", namespace="default")
    await cluster.client.bind(Binding(metadata=pod.metadata, target=target))
    await remain(cluster)


async def conditions(cluster):
    return (await cluster.client.get(DeviceTaintRule, "rule")).status.conditions


async def test_a_rule_taints_devices_and_tells_its_progress(cluster):
    await cluster.node("n")
    await cluster.client.create(gpus())
    await a_user(cluster, "gpu-0", DeviceToleration(operator="Exists", effect="NoExecute"))
    await a_user(cluster, "gpu-1")
    cluster.run("device-taint-eviction")
    await cluster.client.create(rule())
    await remain(cluster, "gpu-0")
    (found,) = await cluster.until(partial(conditions, cluster))
    assert found.type == "EvictionInProgress"
    await cluster.client.delete(DeviceTaintRule, "rule")


async def test_a_pod_with_a_limited_toleration_stays_when_the_taint_is_removed(cluster):
    await cluster.node("n")
    await cluster.client.create(gpus())
    await a_user(
        cluster, "gpu-0", DeviceToleration(operator="Exists", effect="NoExecute", toleration_seconds=3600)
    )
    cluster.run("device-taint-eviction")
    await cluster.client.create(rule())
    await cluster.until(partial(conditions, cluster))
    await cluster.client.delete(DeviceTaintRule, "rule")
    await cluster.said("DeviceTaintManagerEviction", "Cancelling deletion")
    await remain(cluster, "gpu-0")


USERS = [Pod(metadata=ObjectMeta(name=str(i), namespace=f"n{i}")) for i in range(2)]
TEXTS = [
    ("NoExecute", USERS, 0, "PodsPendingEviction", "2 pods need to be evicted in 2 different namespaces."),
    (
        "NoExecute",
        USERS[:1],
        1,
        "PodsPendingEviction",
        "1 pod needs to be evicted in 1 namespace. 1 pod evicted since starting the controller.",
    ),
    ("NoExecute", [], 0, "NotStarted", ""),
    ("NoExecute", [], 3, "Completed", "3 pods evicted since starting the controller."),
    ("NoSchedule", [], 0, "OtherEffect", "Eviction only happens for the NoExecute effect."),
    (
        "None",
        USERS[:1],
        0,
        "NoEffect",
        (
            "2 published devices selected. 1 allocated device selected. 1 pod would be evicted in 1 namespace if the effect was "
            "NoExecute. This information will not be updated again. Recreate the DeviceTaintRule to trigger an update."
        ),
    ),
]


@pytest.mark.parametrize(("effect", "pending", "evicted", "reason", "message"), TEXTS)
def test_the_condition_of_a_rule_is_upstreams(effect, pending, evicted, reason, message):
    found = build_eviction_condition(rule(effect), EvictionCounts(pending, evicted, published=2, allocated=1))
    assert (found.reason, found.message) == (reason, message)
    assert found.status == ("True" if reason == "PodsPendingEviction" else "False")


async def test_a_rule_without_effect_counts_the_pods_that_it_would_evict_and_writes_that_once(cluster):
    await a_user(cluster, "gpu-0")
    cached = [await cluster.client.get(kind, "gpu-0", namespace="default") for kind in (Pod, ResourceClaim)]
    stepper = Stepper(
        "device-taint-eviction", vary(rule("None"), metadata={"generation": 1}), gpus(), *cached
    )
    assert await stepper.reconcile("rule") == "update devicetaintrules/rule/status"
    assert "1 pod would be evicted" in stepper.written.status.conditions[0].message
    stepper.put(stepper.written)
    stepper.clock.advance(3600)
    assert await stepper.reconcile("rule") == ""
