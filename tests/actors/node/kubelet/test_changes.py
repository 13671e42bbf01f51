"""Pods that get other resources, or further containers, while they run."""

from msgspec.structs import replace

from kube.api.types.core_v1 import (
    Container,
    ContainerResizePolicy,
    EphemeralContainer,
    Event,
    Pod,
    ResourceRequirements,
)
from kube.apimachinery.meta.accessor import find_condition


def asks(cpu, **fields):
    resources = ResourceRequirements(requests={"cpu": cpu}, limits={"cpu": cpu})
    return Container(name="web", image="web:1", resources=resources, **fields)


async def resize(world, name, cpu):
    pod = await world.pod(name)
    [container] = pod.spec.containers
    changed = replace(container, resources=asks(cpu).resources)
    return await world.client.update_subresource(
        Pod, name, "resize", replace(pod, spec=replace(pod.spec, containers=(changed,)))
    )


def has(pod, cpu):
    """Whether the container has so many processors, and the kubelet has seen the newest spec."""
    [status] = pod.status.container_statuses
    return (
        status.resources.limits["cpu"] == status.allocated_resources["cpu"] == cpu
        and pod.status.observed_generation == pod.metadata.generation
    )


async def test_a_resize_needs_no_restart(world):
    node = world.node(capacity={"cpu": "4"})
    await node.start(world.system)
    await world.create("web", asks("1"))
    await world.running("web")
    await resize(world, "web", "3")
    pod = await world.until("web", lambda pod: has(pod, "3"))
    assert pod.status.container_statuses[0].restart_count == 0
    assert all("Resize" not in each.type for each in pod.status.conditions)
    resources = '{"limits":{"cpu":"3"},"requests":{"cpu":"3"}}'
    summary = f'{{"containers":[{{"name":"web","resources":{resources}}}],"generation":2}}'
    assert (await world.events("web"))[-2:] == [
        ("ResizeStarted", f"Pod resize started: {summary}"),
        ("ResizeCompleted", f"Pod resize completed: {summary}"),
    ]
    assert await world.differences(node) == []


async def test_a_resize_restarts_the_container_if_its_policy_says_so(world):
    await world.node().start(world.system)
    policy = ContainerResizePolicy(resource_name="cpu", restart_policy="RestartContainer")
    await world.create("web", asks("1", resize_policy=(policy,)))
    await world.running("web")
    await resize(world, "web", "2")
    pod = await world.until("web", lambda pod: pod.status.container_statuses[0].restart_count == 1)
    assert has(pod, "2")
    assert pod.status.phase == "Running"
    assert ("Killing", "Container web resize requires restart") in await world.events("web")


async def test_a_resize_waits_until_the_node_has_room(world):
    node = world.node(capacity={"cpu": "4"})
    await node.start(world.system)
    await world.create("web", asks("1"))
    await world.create("other", asks("2"))
    await world.running("other")
    await world.running("web")
    await resize(world, "web", "3")
    pod = await world.until("web", lambda pod: find_condition(pod.status.conditions, "PodResizePending"))
    condition = find_condition(pod.status.conditions, "PodResizePending")
    assert condition.reason == "Deferred"
    assert condition.message == (
        "Node didn't have enough resource: cpu, requested: 3000, used: 2000, capacity: 4000"
    )
    assert has(pod, "1")
    assert await world.differences(node) == []
    await world.crash(node)
    assert has(await world.pod("web"), "1")
    await world.client.delete(Pod, "other", grace_period_seconds=0)
    pod = await world.until("web", lambda pod: has(pod, "3"))
    assert find_condition(pod.status.conditions, "PodResizePending") is None


async def test_a_deferred_resize_proceeds_when_another_pod_shrinks(world):
    node = world.node(capacity={"cpu": "4"})
    await node.start(world.system)
    for name, cpu in (("web", "1"), ("other", "3")):
        await world.create(name, asks(cpu))
        await world.running(name)
    await resize(world, "web", "3")
    await world.until("web", lambda pod: find_condition(pod.status.conditions, "PodResizePending"))
    await resize(world, "other", "1")
    await world.until("web", lambda pod: has(pod, "3"))
    assert await world.differences(node) == []


async def test_a_resize_beyond_the_node_is_infeasible(world):
    """API servers before 1.36 accept such a resize."""
    node = world.node(capacity={"cpu": "4"})
    await node.start(world.system)
    await world.create("web", asks("1"))
    await world.running("web")
    await resize(world, "web", "5")
    pod = await world.until("web", lambda pod: find_condition(pod.status.conditions, "PodResizePending"))
    condition = find_condition(pod.status.conditions, "PodResizePending")
    assert condition.reason == "Infeasible"
    assert condition.message == "Node didn't have enough capacity: cpu, requested: 5000, capacity: 4000"
    assert has(pod, "1")
    assert (await world.events("web"))[-1][0] == "ResizeInfeasible"
    assert await world.differences(node) == []
    await resize(world, "web", "4")
    pod = await world.until("web", lambda pod: has(pod, "4"))
    assert find_condition(pod.status.conditions, "PodResizePending") is None


async def test_a_new_pod_level_limit_restarts_only_the_containers_that_inherit_it(world):
    await world.node(capacity={"cpu": "4"}).start(world.system)
    policy = (ContainerResizePolicy(resource_name="cpu", restart_policy="RestartContainer"),)
    heir = Container(name="heir", image="web:1", resize_policy=policy)
    await world.create("web", heir, asks("1", resize_policy=policy), resources=asks("2").resources)
    await world.running("web")
    patch = {"spec": {"resources": {"limits": {"cpu": "3"}}}}
    await world.client.patch(Pod, "web", patch, subresource="resize")
    pod = await world.until("web", lambda pod: pod.status.resources.limits["cpu"] == "3")
    assert {each.name: each.restart_count for each in pod.status.container_statuses} == {"heir": 1, "web": 0}


async def test_an_ephemeral_container_runs_once_beside_the_others(world):
    await world.node().start(world.system)
    await world.create("web")
    pod = await world.running("web")
    debugger = EphemeralContainer(name="debugger", image="tools:1", command=("sleep", "5"))
    spec = replace(pod.spec, ephemeral_containers=(debugger,))
    await world.client.update_subresource(Pod, "web", "ephemeralcontainers", replace(pod, spec=spec))
    pod = await world.until("web", lambda pod: pod.status.ephemeral_container_statuses)
    [status] = pod.status.ephemeral_container_statuses
    assert status.state.running is not None
    assert not status.ready
    await world.broadcaster.flush()
    paths = {event.involved_object.field_path for event in (await world.client.list(Event)).items}
    assert "spec.ephemeralContainers{debugger}" in paths
    await world.advance(6)
    pod = await world.until("web", lambda pod: pod.status.ephemeral_container_statuses[0].state.terminated)
    assert pod.status.phase == "Running"
    assert pod.status.ephemeral_container_statuses[0].restart_count == 0
