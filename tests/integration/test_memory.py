"""Deleted objects leave nothing in memory, neither objects nor entries in a component's containers.

A cluster on virtual time repeats the same work. After the first rounds, nothing may grow except containers
with a limit, which are listed here.
"""

import asyncio
import gc
from collections import Counter, deque
from collections.abc import Iterator
from typing import Any

import msgspec
import pytest

from kube import Cluster
from kube.api.types.apps_v1 import DaemonSet, DaemonSetSpec, Deployment, DeploymentSpec
from kube.api.types.batch_v1 import Job, JobSpec
from kube.api.types.core_v1 import (
    ConfigMap,
    Container,
    Event,
    Namespace,
    Pod,
    PodSpec,
    PodTemplateSpec,
    ResourceRequirements,
    Service,
    ServicePort,
    ServiceSpec,
)
from kube.apimachinery.meta.v1 import LabelSelector, ObjectMeta
from kube.base.clock import LoopClock
from kube.sdk.client import Client
from kube.simulation.loop import run

MADE = 6
"""The number of objects of each kind in a round."""
BOUNDED = {
    "kube.client.events.": "what was said of the last 4,096 objects, against repetitions",
    "kube.base.cache.LruCache": "the same: each of these objects has small caches",
    "kube.controllers.garbagecollector.graph.OwnershipGraph.absent": "the last 500",
    "kube.controllers.garbagecollector.graph.ObjectIdentity": "the same",
    "kube.base.cause.Cause": "what led to the changes that a watch cache keeps",
    "kube.scheduler.cache.columns.NodeColumns.log": "cut at a length",
    "kube.scheduler.evaluation.": "the nodes' answers for the last 64 kinds of pods",
    "kube.scheduler.cache.columns.RowView": "the same",
    "kube.scheduler.cache.pod_facts.PodInfo": "the same",
    "kube.scheduler.framework.cycle_state.": "the same",
    "kube.scheduler.plugins.pod_topology_spread.SpreadCounts": "the same",
    "kube.scheduler.plugins.spread_constraints.ParsedSpreadConstraint": "the same",
    "kube.scheduler.plugins.spread_constraints.PodSpreadConstraints": "the same",
    "kube.scheduler.schedule_one.SchedulingCycle.evaluations": "the same",
    "kube.cri.address_pool.AddressPool._free": "addresses of the node's range",
    "kube.apiserver.storage.watch_cache.": "at least 100 changes for each resource",
    "kube.store.raft.": "the log, cut after a number of entries",
    "kube.store.mvcc.change_log.": "the last minutes",
    "kube.store.mvcc.kvstore.KVStore.older": "the same",
    "kube.store.lease.": "leases of Events, which end after an hour",
    "kube.apiserver.storage.lease_manager.": "the same",
    "kube.base.recent_output.": "what the pytest plugin reports, until the test ends",
    "kube.simulation.": "cancelled timers, until their time comes",
}
"""Names that may grow for a while, by their beginning, and the reasons."""


def fields(obj: object) -> Iterator[tuple[str, Any]]:
    if isinstance(obj, msgspec.Struct):
        names = list(obj.__struct_fields__)
    else:
        names = [*getattr(obj, "__dict__", ())]
        for kind in type(obj).__mro__:
            slots = kind.__dict__.get("__slots__", ())
            names += [slots] if isinstance(slots, str) else slots
    return ((name, getattr(obj, name, None)) for name in names)


def population() -> Counter[str]:
    """The cluster's objects by type, and the entries of their containers by type and attribute."""
    gc.collect()
    found: Counter[str] = Counter()
    for obj in gc.get_objects():
        kind = type(obj)
        name = f"{kind.__module__}.{kind.__qualname__}"
        if isinstance(obj, asyncio.Task):
            found["tasks"] += 1
        if name.startswith("kube.") and not name.startswith("kube.api"):
            found[name] += 1
            for field, value in fields(obj):
                if isinstance(value, (dict, set, list, deque)):
                    found[f"{name}.{field}"] += len(value)
                if isinstance(value, dict):
                    found[f"{name}.{field}, inner"] += sum(
                        len(inner) for inner in value.values() if isinstance(inner, (dict, set, list, deque))
                    )
    return found


def spec(cpu: str = "10m", **more: Any) -> PodSpec:
    container = Container(name="c", image="nginx", resources=ResourceRequirements(requests={"cpu": cpu}))
    return PodSpec(containers=(container,), termination_grace_period_seconds=1, **more)


async def make(client: Client, namespace: str, number: int) -> None:
    """Creates one object of each kind."""
    name = f"{namespace}-{number}"
    labels = {"app": name}
    meta = ObjectMeta(name=name, namespace=namespace)
    selector = LabelSelector(match_labels=labels)
    template = PodTemplateSpec(metadata=ObjectMeta(labels=labels), spec=spec())
    once = PodTemplateSpec(spec=spec(restart_policy="Never"))
    crashing = {"sim.kube-actors.dev/run-time": "1s", "sim.kube-actors.dev/exit-code": "1"}
    for obj in (
        Deployment(metadata=meta, spec=DeploymentSpec(replicas=2, selector=selector, template=template)),
        DaemonSet(metadata=meta, spec=DaemonSetSpec(selector=selector, template=template)),
        Job(metadata=meta, spec=JobSpec(template=once)),
        Service(metadata=meta, spec=ServiceSpec(selector=labels, ports=(ServicePort(port=80),))),
        ConfigMap(metadata=meta, data={"a": "b"}),
        Pod(metadata=meta, spec=spec()),
        Pod(
            metadata=ObjectMeta(name=f"{name}-crashes", namespace=namespace, annotations=crashing),
            spec=spec(),
        ),
        Pod(metadata=ObjectMeta(name=f"{name}-waits", namespace=namespace), spec=spec(cpu="1000")),
    ):
        await client.create(obj, namespace=namespace)


async def work(client: Client, rounds: range) -> None:
    for each in rounds:
        namespace = f"round-{each}"
        await client.create(Namespace(metadata=ObjectMeta(name=namespace)))
        await asyncio.sleep(1)
        for number in range(MADE):
            await make(client, namespace, number)
        await asyncio.sleep(30)
        await client.delete(Namespace, namespace)
        await asyncio.sleep(30)


async def settled(cluster: Cluster) -> Counter[str]:
    """The content after Events are deleted, history is compacted and times are in the metrics."""
    client = cluster.client
    for namespace in (await client.list(Namespace)).items:
        await client.delete_collection(Event, namespace=namespace.metadata.name)
    await asyncio.sleep(700)
    assert not (await client.list(Pod)).items
    cluster.metrics.settle()
    return population()


@pytest.mark.long
def test_deleted_objects_leave_nothing_in_memory() -> None:
    async def main() -> tuple[Counter[str], Counter[str]]:
        async with Cluster(nodes=3, seed=1, clock=LoopClock(1.7e9)) as cluster:
            await work(cluster.client, range(1))
            before = await settled(cluster)
            await work(cluster.client, range(1, 4))
            return before, await settled(cluster)

    before, after = run(main())
    assert before["kube.store.mvcc.kvstore.KVStore.live"] > 50  # the count really finds entries
    grown = {name: (before[name], count) for name, count in after.items() if count >= before[name] + 2 * MADE}
    assert {name: counts for name, counts in grown.items() if not name.startswith(tuple(BOUNDED))} == {}
