"""A pod that no longer exists in the API uses no resources on its node, even if the kubelet has missed its
deletion, because the scheduler may already use them for another pod.
"""

import asyncio

import pytest
from msgspec.structs import replace

from kube.api.types.core_v1 import Container, Pod, ResourceRequirements
from kube.kubelet.pods.allocation import PENDING_RESIZE_RETRY_SECONDS
from tests.simulation.cluster.connection import Conditions

WHOLE = Container(name="web", image="web:1", resources=ResourceRequirements(requests={"cpu": "1"}))


async def lag(world, node, line):
    line.conditions = Conditions(lag=0.05)


async def break_watches(world, node, line):
    assert line.break_watches(1.0)


async def cut(world, node, line):
    line.cut()


async def crash(world, node, line):
    await world.crash(node)


async def nothing(world, node, line):
    pass


async def passes_until(world, condition):
    """Advance the nodes' time in steps of a second until the condition holds."""
    async with asyncio.timeout(10):
        while not await condition():
            await world.advance(1)


@pytest.mark.parametrize("trouble", [nothing, lag, break_watches, cut, crash])
@pytest.mark.parametrize("grace", [0, 30])
async def test_the_resources_of_a_deleted_pod_are_free(world, trouble, grace):
    async def is_gone():
        return not (await world.client.list(Pod)).items

    async def is_decided():
        return (await world.pod("new")).status.phase != "Pending"

    async def is_alone():
        return len(node.runtime) == 1

    line = world.connect()
    node = world.node(capacity={"cpu": "1"})
    await node.start(world.system)
    await world.create("old", WHOLE, annotations={"stop-delay": "2s"})
    await world.running("old")
    await trouble(world, node, line)
    await world.client.delete(Pod, "old", grace_period_seconds=grace)
    if grace:
        line.heal()
    await passes_until(world, is_gone)
    await world.create("new", WHOLE)
    line.heal()
    await passes_until(world, is_decided)
    assert (await world.pod("new")).status.phase == "Running"
    await passes_until(world, is_alone)
    assert await world.differences(node) == []


async def test_pods_are_preempted_for_a_critical_pod(world):
    node = world.node(capacity={"cpu": "1"})
    await node.start(world.system)
    await world.create("old", WHOLE, annotations={"stop-delay": "2s"})
    await world.running("old")
    await world.create("critical", WHOLE, priority_class_name="system-node-critical", priority=2_000_001_000)
    await passes_until(world, lambda: is_running(world, "critical"))
    old = (await world.pod("old")).status
    assert (old.phase, old.reason, old.message) == (
        "Failed",
        "Preempting",
        "Preempted in order to admit critical pod",
    )
    (target,) = [each for each in old.conditions if each.type == "DisruptionTarget"]
    assert target.message == "Pod was preempted by Kubelet to accommodate a critical pod."
    assert ("Preempting", "Preempted in order to admit critical pod") in await world.events("old")
    await world.create("more", WHOLE, priority=2_000_000_000)
    refused = (await world.until("more", lambda pod: pod.status.phase == "Failed")).status
    assert refused.reason == "UnexpectedAdmissionError"


async def test_pods_end_in_the_same_order_in_each_process(world):
    """Simulated clusters must repeat their runs whatever PYTHONHASHSEED is."""
    names = [f"old-{number}" for number in range(8)]
    node = world.node(capacity={"cpu": "800m"})
    await node.start(world.system)
    small = replace(WHOLE, resources=ResourceRequirements(requests={"cpu": "100m"}))
    for name in names:
        await world.create(name, small)
        await world.running(name)
    whole = replace(WHOLE, resources=ResourceRequirements(requests={"cpu": "800m"}))
    await world.create("critical", whole, priority_class_name="system-node-critical", priority=2_000_001_000)
    await passes_until(world, lambda: is_running(world, "critical"))
    ended = [await world.pod(name) for name in names]
    ended.sort(key=lambda pod: int(pod.metadata.resource_version))
    assert [pod.metadata.name for pod in ended] == names


@pytest.mark.parametrize(("priority", "first"), [(1000, "asked-later"), (0, "asked-first")])
async def test_freed_resources_go_to_the_highest_priority_resize_or_else_to_the_oldest(
    world, priority, first
):
    wanted = {"spec": {"containers": [{"name": "web", "resources": {"requests": {"cpu": "800m"}}}]}}
    node = world.node(capacity={"cpu": "1"})
    await node.start(world.system)
    small = replace(WHOLE, resources=ResourceRequirements(requests={"cpu": "100m"}))
    await world.create("big", replace(WHOLE, resources=ResourceRequirements(requests={"cpu": "800m"})))
    await world.create("asked-first", small)
    await world.create("asked-later", small, priority=priority)
    for name in ("big", "asked-first", "asked-later"):
        await world.running(name)
    for name in ("asked-first", "asked-later"):
        await world.client.patch(Pod, name, wanted, subresource="resize")
        await world.until(name, is_deferred)
        await world.advance(
            PENDING_RESIZE_RETRY_SECONDS / 2 + 1
        )  # so the first one has been tried again at the end
    await world.client.delete(Pod, "big")
    await world.until(first, lambda pod: not is_deferred(pod))
    assert [is_deferred(await world.pod(name)) for name in ("asked-first", "asked-later")].count(True) == 1


def is_deferred(pod):
    return any(each.type == "PodResizePending" for each in pod.status.conditions)


async def is_running(world, name):
    return (await world.pod(name)).status.phase == "Running"
