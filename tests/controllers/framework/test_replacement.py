"""A node may reject each new pod of an owner. The pauses between them grow."""

import pytest
from msgspec.structs import replace
from objects import meta, selector, template

from kube.api.types.apps_v1 import ReplicaSet, ReplicaSetSpec, StatefulSet, StatefulSetSpec
from kube.api.types.core_v1 import Pod, PodCondition
from kube.controllers.framework.replacement import REJECTED_BACKOFF, ReplacementBackoff
from tests.clock import FakeClock


def test_the_first_replacement_is_made_at_once_and_later_ones_after_growing_pauses():
    clock = FakeClock()
    replacements = ReplacementBackoff(clock.monotonic)
    waits = []
    for _ in range(7):
        waits.append(replacements.reserve_replacement_or_get_delay("default/web", "web-0"))
        clock.advance(waits[-1])
        if waits[-1]:
            assert replacements.reserve_replacement_or_get_delay("default/web", "web-0") == 0
    assert waits == [0, 1, 2, 4, 8, 10, 10]
    assert replacements.reserve_replacement_or_get_delay("default/web", "web-1") == 0
    clock.advance(3 * REJECTED_BACKOFF.cap)
    assert replacements.reserve_replacement_or_get_delay("default/web", "web-0") == 0
    assert replacements.reserve_replacement_or_get_delay("default/web", "web-0") == REJECTED_BACKOFF.initial


OWNERS = {
    "replicaset": ReplicaSet(
        metadata=meta(), spec=ReplicaSetSpec(replicas=1, selector=selector(), template=template())
    ),
    "statefulset": StatefulSet(
        metadata=meta(),
        spec=StatefulSetSpec(replicas=1, selector=selector(), template=template(), service_name="web"),
    ),
}


async def third_pod_is_delayed(cluster, end):
    """Whether the owner pauses after ``end`` was applied to each of its first two pods."""
    seen = set()

    async def new_pod():
        return next((pod for pod in await cluster.pods() if pod.metadata.uid not in seen), None)

    for _ in range(2):
        pod = await cluster.until(new_pod, "a replacement")
        seen.add(pod.metadata.uid)
        await end(pod)
    ended = cluster.clock.monotonic()
    await cluster.until(new_pod, "a replacement after a pause")
    return cluster.clock.monotonic() - ended > REJECTED_BACKOFF.initial / 2


@pytest.mark.parametrize("name", OWNERS)
async def test_an_owner_whose_pods_are_rejected_pauses(cluster, name):
    cluster.run(name)
    await cluster.client.create(OWNERS[name])
    assert await third_pod_is_delayed(
        cluster, lambda pod: cluster.set_pod(pod, phase="Failed", reason="OutOfcpu")
    )


async def test_a_stateful_set_whose_pods_are_evicted_and_gone_at_once_pauses(cluster):
    async def evict(pod):
        await cluster.set_pod(pod, conditions=(PodCondition(type="DisruptionTarget", status="True"),))
        await cluster.client.delete(Pod, pod.metadata.name)

    cluster.run("statefulset")
    await cluster.client.create(OWNERS["statefulset"])
    assert await third_pod_is_delayed(cluster, evict)


async def test_an_owner_whose_pods_are_evicted_before_they_run_pauses(cluster):
    cluster.run("replicaset")
    owner = OWNERS["replicaset"]
    pods = owner.spec.template
    on_a_node = replace(pods, spec=replace(pods.spec, node_name="node-1"))
    await cluster.client.create(replace(owner, spec=replace(owner.spec, template=on_a_node)))
    assert await third_pod_is_delayed(cluster, lambda pod: cluster.client.delete(Pod, pod.metadata.name))
