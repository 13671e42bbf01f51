"""One deletion that concerns many objects holds up nothing else, and is no error."""

import asyncio
import logging
from itertools import pairwise

import pytest

from kube.api.types.core_v1 import ConfigMap, Container, Namespace, Pod, PodSpec
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.accessor import owner_reference
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.backend.writes import WriteHandler
from kube.base.clock import LoopClock
from kube.base.concurrency.checkpoints import DEFAULT_COST_MICROSECONDS
from kube.base.concurrency.cost import SLICE
from kube.client.leaderelection.elector import current_elector, set_current_elector
from kube.client.typed import TypedClient
from kube.cluster.cluster import Cluster
from kube.simulation.loop import run


@pytest.mark.long
@pytest.mark.parametrize(("policy", "verb"), [("Orphan", "patch"), ("Foreground", "delete")])
def test_dependents_are_handled_over_many_loop_iterations(policy, verb, monkeypatch):
    calls, original = [], getattr(TypedClient, verb)

    def counted(*arguments, **options):
        calls.append(arguments)
        return original(*arguments, **options)

    async def main() -> list[int]:
        async with Cluster(nodes=0, seed=1, clock=LoopClock(1_700_000_000.0)) as cluster:
            client = cluster.client
            owners = (owner_reference(await client.create(ConfigMap(metadata=ObjectMeta(name="owner")))),)
            for number in range(600):
                await client.create(
                    ConfigMap(metadata=ObjectMeta(name=f"a{number}", owner_references=owners))
                )
            await asyncio.sleep(1)
            monkeypatch.setattr(TypedClient, verb, counted)
            await client.delete(ConfigMap, "owner", propagation_policy=policy)
            counts = [0]
            for _ in range(1000):
                await asyncio.sleep(0)
                counts.append(len(calls))
            await client.wait_for_deletion(ConfigMap, "owner")
            return counts

    counts = run(main())
    assert counts[-1] >= 600
    assert max(after - before for before, after in pairwise(counts)) <= 2 * SLICE // DEFAULT_COST_MICROSECONDS


@pytest.mark.long
def test_pending_pods_in_a_deleted_namespace_are_no_errors(caplog):
    async def main() -> None:
        async with Cluster(nodes=1, seed=1, clock=LoopClock(1_700_000_000.0)) as cluster:
            client, spec = cluster.client, PodSpec(containers=(Container(name="c", image="x"),))
            await client.create(Namespace(metadata=ObjectMeta(name="doomed")))
            await asyncio.sleep(1)
            for number in range(150):  # the node has room for 110, and the others get it when those leave
                await client.create(
                    Pod(metadata=ObjectMeta(name=f"a{number}", namespace="doomed"), spec=spec)
                )
            await cluster.stop_component("controller-manager")
            await client.delete(Namespace, "doomed")
            await client.delete_collection(Pod, namespace="doomed", field_selector="spec.nodeName=node-0")
            await asyncio.sleep(15)
            left = (await client.list(Pod, namespace="doomed")).items
            assert any("being terminated" in each.message for pod in left for each in pod.status.conditions)
            await cluster.start_component("controller-manager")
            await client.wait_for_deletion(Namespace, "doomed", timeout=120)

    run(main())
    assert [each.getMessage() for each in caplog.records if each.levelno >= logging.WARNING] == []


@pytest.mark.parametrize("is_denied", [False, True], ids=["whole", "up to a denied object"])
def test_a_large_collection_is_deleted_in_fewer_iterations_than_it_has_objects(is_denied, monkeypatch):
    delete = WriteHandler._delete_object

    async def deny_one(self, store, ctx, *args, **options):
        if is_denied and ctx.name == "a100":
            raise ApiError(403, "Forbidden", "denied")
        return await delete(self, store, ctx, *args, **options)

    async def main() -> None:
        async with Cluster(nodes=0, seed=1, clock=LoopClock(1_700_000_000.0)) as cluster:
            client = cluster.client
            for number in range(300):
                await client.create(ConfigMap(metadata=ObjectMeta(name=f"a{number:03}", labels={"a": "b"})))
            deletion = asyncio.create_task(client.delete_collection(ConfigMap, label_selector="a"))
            for _ in range(300):
                await asyncio.sleep(0)
            assert isinstance(deletion.exception(), ApiError) == is_denied
            assert len(await client.list(ConfigMap, label_selector="a")) == (200 if is_denied else 0)

    monkeypatch.setattr(WriteHandler, "_delete_object", deny_one)
    run(main())


def test_the_deletions_of_a_collection_are_fenced_by_the_lease_of_the_caller(monkeypatch):
    electors = []
    leader = object()

    async def record_elector(*_, **__):
        electors.append(current_elector())

    async def main() -> None:
        async with Cluster(nodes=0, seed=1, clock=LoopClock(1_700_000_000.0)) as cluster:
            await cluster.client.create(ConfigMap(metadata=ObjectMeta(name="a", labels={"a": "b"})))
            monkeypatch.setattr(WriteHandler, "_delete_object", record_elector)
            set_current_elector(leader)
            await cluster.client.delete_collection(ConfigMap, label_selector="a")
            assert electors == [leader]

    run(main())
