"""Objects that can't work say why, cause few writes, and leave the others alone. Minutes pass in virtual time."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

import msgspec

from kube import Client, Cluster
from kube.api.types.apps_v1 import DaemonSet, Deployment, ReplicaSet, StatefulSet
from kube.api.types.batch_v1 import CronJob, Job
from kube.api.types.core_v1 import ConfigMap, Event, Namespace, Node
from kube.apimachinery.meta.accessor import find_condition
from kube.apimachinery.time import to_seconds
from kube.base.clock import LoopClock
from kube.simulation.loop import run

LEASES = 6
"""The writes of the one node in each minute."""
DAY = 86400.0
SELECTOR = {"matchLabels": {"app": "web"}}


class Clock(LoopClock):
    """Begins at 22:13:20. ``ahead`` is how much somebody has set it forward."""

    ahead = 0.0

    def now(self) -> float:
        return super().now() + self.ahead


def in_cluster(test: Callable[[Client, Clock], Awaitable[None]]) -> None:
    async def main() -> None:
        clock = Clock(1.7e9)
        async with Cluster(nodes=1, replicas=1, seed=1, clock=clock) as cluster:
            await test(cluster.client, clock)

    run(main())


def make(kind: type, spec: Any = None, **metadata: Any) -> Any:
    found = {"metadata": {"name": "web", "namespace": "default", **metadata}}
    return msgspec.convert(found if spec is None else {**found, "spec": spec}, kind)


def template(**spec: Any) -> dict[str, Any]:
    return {
        "metadata": {"labels": {"app": "web"}},
        "spec": {"containers": [{"name": "main", "image": "a"}], **spec},
    }


async def revision(client: Client) -> int:
    return int((await client.list(ConfigMap)).resource_version)


async def writes_of_a_minute(client: Client) -> int:
    before = await revision(client)
    await asyncio.sleep(60)
    return await revision(client) - before


async def reasons(client: Client) -> dict[str, set[str]]:
    """The reasons of the warnings about each kind."""
    found: dict[str, set[str]] = {}
    for event in (await client.list(Event)).items:
        if event.type == "Warning":
            found.setdefault(event.involved_object.kind, set()).add(event.reason)
    return found


async def works(client: Client, name: str) -> None:
    """Somebody else's deployment becomes available."""
    await client.create(make(Deployment, {"selector": SELECTOR, "template": template()}, name=name))
    await client.wait_for(Deployment, name, lambda found: found.status.available_replicas == 1, timeout=30)


def test_invalid_pod_templates_do_not_stop_the_controllers() -> None:
    owned = {"selector": SELECTOR, "template": template(serviceAccountName="lost")}
    once = {"template": template(serviceAccountName="lost", restartPolicy="Never")}

    async def test(client: Client, _: Clock) -> None:
        for kind in (ReplicaSet, Deployment, StatefulSet, DaemonSet):
            await client.create(make(kind, owned))
        await client.create(make(Job, once))
        await client.create(make(CronJob, {"schedule": "14 22 * * *", "jobTemplate": {"spec": once}}))
        await asyncio.sleep(600)
        assert await reasons(client) == {
            key: {"FailedCreate"} for key in ("ReplicaSet", "StatefulSet", "DaemonSet", "Job")
        }
        failed = (await client.get(ReplicaSet, "web")).status.conditions
        assert 'service account default/lost: serviceaccount "lost" not found' in failed[0].message
        assert await writes_of_a_minute(client) < LEASES + 12, "each of six is tried every few minutes"
        await works(client, "good")

    in_cluster(test)


def test_a_finalizer_that_is_never_removed() -> None:
    async def test(client: Client, _: Clock) -> None:
        await client.create(Namespace(metadata=make(ConfigMap).metadata))
        await client.create(make(ConfigMap, namespace="web", finalizers=["example.com/never"]))
        await client.delete(Namespace, "web")
        await asyncio.sleep(600)
        held = (await client.get(Namespace, "web")).status.conditions
        condition = find_condition(held, "NamespaceFinalizersRemaining")
        assert condition is not None
        assert condition.message.endswith("example.com/never in 1 resource instances")
        assert await writes_of_a_minute(client) <= LEASES + 1
        await works(client, "good")

    in_cluster(test)


def test_missing_and_foreign_owners_do_not_stop_the_controllers() -> None:
    async def test(client: Client, _: Clock) -> None:
        other = await client.create(make(ConfigMap, namespace="kube-public"))
        reference = {"apiVersion": "v1", "kind": "ConfigMap", "name": "web"}
        gone = {**reference, "uid": "00000000-0000-4000-8000-000000000000"}
        await client.create(make(ConfigMap, name="orphan", ownerReferences=[gone]))
        elsewhere = {**reference, "uid": other.metadata.uid}
        await client.create(make(ConfigMap, name="stray", ownerReferences=[elsewhere]))
        await asyncio.sleep(60)
        left = {each.metadata.name for each in (await client.list(ConfigMap, namespace="default")).items}
        assert "orphan" not in left
        assert "OwnerRefInvalidNamespace" in (await reasons(client)).get("ConfigMap", ())
        assert await writes_of_a_minute(client) <= LEASES + 1

    in_cluster(test)


def test_a_clock_that_is_set_back_and_forward() -> None:
    """Nodes stay ready, pods stay available, and cron jobs go on."""

    async def test(client: Client, clock: Clock) -> None:
        await client.create(
            make(Deployment, {"selector": SELECTOR, "template": template(), "minReadySeconds": 5})
        )
        often = {"spec": {"template": template(restartPolicy="Never")}}
        await client.create(make(CronJob, {"schedule": "* * * * *", "jobTemplate": often}))
        await asyncio.sleep(120)
        for step in (-DAY, DAY, DAY, -DAY):
            clock.ahead += step
            await asyncio.sleep(180)
            assert await writes_of_a_minute(client) < 50
            (node,) = (await client.list(Node)).items
            assert not node.spec.taints
            assert (await client.get(Deployment, "web")).status.available_replicas == 1
            started = (await client.get(CronJob, "web")).status.last_schedule_time
            assert started is not None
            assert clock.now() - to_seconds(started) < 65
        assert (await reasons(client))["CronJob"] == {"ClockSetBack", "TooManyMissedTimes"}

    in_cluster(test)
