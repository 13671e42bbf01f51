"""When an object meets the condition of ``wait_for``."""

import asyncio

import pytest

from kube import Cluster, from_dict
from kube.sdk.waits import WaitCondition
from kube.simulation import LoopClock, run

COUNTS = {
    "Deployment": ("replicas", "updatedReplicas", "availableReplicas"),
    "StatefulSet": ("replicas", "updatedReplicas", "availableReplicas"),
    "ReplicaSet": ("replicas", "availableReplicas"),
    "DaemonSet": ("desiredNumberScheduled", "updatedNumberScheduled", "numberAvailable"),
}


@pytest.mark.parametrize("kind", COUNTS)
def test_a_workload_is_ready_with_exactly_its_replicas_of_the_current_generation(kind):
    def is_ready(**changes):
        spec = {} if kind == "DaemonSet" else {"replicas": 300}
        status = {"observedGeneration": 2, **dict.fromkeys(COUNTS[kind], 300), **changes}
        tree = {
            "apiVersion": "apps/v1",
            "kind": kind,
            "metadata": {"generation": 2},
            "spec": spec,
            "status": status,
        }
        return WaitCondition(None, None).is_met(from_dict(tree))

    assert [is_ready(observedGeneration=each) for each in (1, 2, 3)] == [False, True, True]
    assert not any(is_ready(**{name: count}) for name in COUNTS[kind] for count in (299, 301))


@pytest.mark.parametrize(
    ("text", "is_met"),
    [
        ("create", True),
        ("Ready", False),
        ("ready", False),
        ("condition=Ready=false", True),
        ("Running", True),
    ],
)
def test_a_condition_is_written_as_for_kubectl(text, is_met):
    status = {"phase": "Running", "conditions": [{"type": "Ready", "status": "False"}]}
    condition = WaitCondition(text, None)
    assert condition.is_met(from_dict({"apiVersion": "v1", "kind": "Pod", "status": status})) == is_met
    assert not condition.is_met(None)
    assert condition.timeout_hint() == ""


def test_a_wait_for_deletion_ignores_replacements_and_outlasts_a_removed_label():
    async def main():
        async with Cluster(nodes=0, clock=LoopClock(1_800_000_000)) as cluster:
            client = cluster.client

            def create(name):
                metadata = {"name": name, "labels": {"app": "web"}}
                return client.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata})

            first = await create("a")
            second = await create("b")
            waiting = asyncio.create_task(client.wait_for("configmaps", "delete", label_selector="app=web"))
            with pytest.raises(TimeoutError, match="configmaps/a"):
                await client.wait_for("configmaps", "delete", label_selector="app=web", timeout=1)
            await client.patch(first, {"metadata": {"labels": None}})
            await client.delete(second)
            await create("b")
            await create("c")
            assert await client.wait_for(second, "delete") is None
            await asyncio.sleep(1)  # on virtual time
            assert not waiting.done()
            await client.delete("configmap/a")
            assert await waiting == ()

    run(main())
