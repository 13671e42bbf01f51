"""A node may reject each new pod of an owner. The pauses between them grow."""

import pytest
from msgspec.structs import replace
from objects import meta, selector, template

from kube.api.types.apps_v1 import ReplicaSet, ReplicaSetSpec, StatefulSet, StatefulSetSpec
from kube.api.types.core_v1 import Pod, PodCondition
from kube.controllers.framework.replacement import REJECTED_BACKOFF, ReplacementBackoff
from tests.clock import FakeClock
from tests.models import for_each_seed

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


@for_each_seed
def test_each_slot_has_a_backoff_that_doubles_to_ten_seconds_and_resets_after_twenty(rng):
    clock, history = FakeClock(), {}
    replacements = ReplacementBackoff(clock.monotonic)
    for place in rng.choices([("web", "a"), ("web", "b"), ("db", "a")], k=150):
        clock.advance(rng.choice([0, 0.5, 1, 1, 7]))
        last, pause = history.get(place, (-100, 0))
        quiet = clock.monotonic() - last
        assert replacements.was_recently_replaced(*place) == (quiet <= 20)
        assert replacements.reserve_replacement_or_get_delay(*place) == max(0, pause - quiet)
        if quiet >= pause:
            history[place] = clock.monotonic(), (min(2 * pause, 10) if quiet <= 20 else 1)
