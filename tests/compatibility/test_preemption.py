"""Pods with a higher priority get their room, as the conformance tests of [sig-scheduling] check."""

import json

from kube import Cluster
from kube.api.helpers.pods import DISRUPTION_TARGET
from kube.api.types.apps_v1 import ReplicaSet
from kube.api.types.core_v1 import Event, Node, Pod
from kube.apimachinery.meta.accessor import find_condition

RESOURCE = "example.com/fakecpu"


async def make(client, manifest):
    await client.create_from_manifest(json.dumps(manifest))


def pod_spec(amount, priority):
    resources = {"requests": {RESOURCE: str(amount)}, "limits": {RESOURCE: str(amount)}}
    container = {"name": "pause", "image": "pause", "resources": resources}
    return {"priorityClassName": priority, "containers": [container], "terminationGracePeriodSeconds": 0}


async def prepare(client):
    """Priorities p1 to p4, and a node with 1,000 of a resource."""
    for value in range(1, 5):
        await make(
            client,
            {
                "apiVersion": "scheduling.k8s.io/v1",
                "kind": "PriorityClass",
                "metadata": {"name": f"p{value}"},
                "value": value,
            },
        )
    amount = {RESOURCE: "1000"}
    patch = {"status": {"capacity": amount, "allocatable": amount}}
    await client.patch(Node, "node-0", patch, type="strategic", subresource="status")


async def test_replica_sets_make_room_for_a_pod_with_a_higher_priority():
    async with Cluster() as cluster:
        client = cluster.client
        await prepare(client)
        for number, amount in ((1, 200), (2, 300), (3, 450)):
            labels = {"name": f"pod{number}"}
            template = {"metadata": {"labels": labels}, "spec": pod_spec(amount, f"p{number}")}
            await make(
                client,
                {
                    "apiVersion": "apps/v1",
                    "kind": "ReplicaSet",
                    "metadata": {"name": f"rs{number}", "namespace": "default"},
                    "spec": {"replicas": 1, "selector": {"matchLabels": labels}, "template": template},
                },
            )
        for number in (1, 2, 3):
            await client.wait_for(
                ReplicaSet, f"rs{number}", lambda found: found.status.ready_replicas == 1, namespace="default"
            )
        before = {pod.metadata.name for pod in (await client.list(Pod, namespace="default")).items}
        metadata = {"name": "pod4", "namespace": "default"}
        async with client.watch(Pod, namespace="default") as events:
            await make(
                client, {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": pod_spec(500, "p4")}
            )
            marked = {}
            async for event in events:
                condition = find_condition(event.object.status.conditions, DISRUPTION_TARGET)
                if condition is not None:
                    marked[event.object.metadata.name] = condition.reason
                if event.object.metadata.name == "pod4" and event.object.status.phase == "Running":
                    break
        assert set(marked.values()) == {"PreemptionByScheduler"}
        assert {name[:3] for name in marked} == {"rs1", "rs2"}
        left = {pod.metadata.name for pod in (await client.list(Pod, namespace="default")).items}
        assert {name[:3] for name in before & left} == {"rs3"}
        reasons = [event.reason for event in (await client.list(Event, namespace="default")).items]
        assert reasons.count("Preempted") == 2
