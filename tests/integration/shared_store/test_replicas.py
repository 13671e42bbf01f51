"""Replicas of an application don't undo each other, and say what they can't share."""

import asyncio
from functools import partial

import pytest

from kube import ApiError, Cluster, Operator, Webhook
from kube.api.types.core_v1 import ConfigMap, Secret
from tests.integration.shared_store.database import Database, build_database

pytestmark = pytest.mark.long

INVALID = "{apiVersion: v1, kind: ConfigMap, metadata: {name: bad, labels: {bad: x}}}"
SETTING = "{apiVersion: v1, kind: ConfigMap, metadata: {name: setting}, data: {version: %s}}"
SERVICE = (
    "{apiVersion: v1, kind: Service, metadata: {name: %s}, spec: {selector: {app: %s}, ports: [{port: 80}]}}"
)


def reject(_):
    raise ValueError("not allowed")


def run_operator(cluster, webhook=None):
    webhook = webhook or Webhook(ConfigMap, validate=reject, label_selector="bad")
    return Operator(webhooks=[webhook], name="rules").running(cluster.client)


async def require_rejection(cluster):
    with pytest.raises(ApiError, match="not allowed"):
        await cluster.client.apply(INVALID)


@pytest.mark.parametrize(
    "other",
    [None, Webhook(Secret, validate=reject), Webhook(Secret, default=reject)],
    ids=["equal", "another kind", "only mutating"],
)
async def test_a_webhook_works_until_its_last_replica_stops_and_then_fails_closed(store, other):
    async with Cluster(store=store) as first:
        async with run_operator(first):
            async with Cluster(store=store) as second, run_operator(second, other):
                await require_rejection(first)
            await require_rejection(first)
            await first.client.apply("{apiVersion: v1, kind: Secret, metadata: {name: allowed}}")
        with pytest.raises(ApiError, match="is not running"):
            await first.client.apply(INVALID)


async def test_a_replica_may_start_at_any_moment_of_the_stop_of_another(store):
    async def stop_after(iterations, running):
        for _ in range(iterations):
            await asyncio.sleep(0)
        await running.__aexit__(None, None, None)

    async def start_after(iterations, running):
        for _ in range(iterations):
            await asyncio.sleep(0)
        await running.__aenter__()

    async with Cluster(store=store) as first, Cluster(store=store) as second:
        for lead in range(-40, 40):
            old, new = run_operator(first), run_operator(second)
            await old.__aenter__()
            await asyncio.gather(stop_after(lead, old), start_after(-lead, new))
            await require_rejection(second)
            await new.__aexit__(None, None, None)


async def test_a_webhook_applies_at_once_although_the_watches_of_the_store_lag(store, monkeypatch):
    watch, held = store.watch, None

    def deliver(sink, batch):
        if held is None:
            sink(batch)
        else:
            held.append((sink, batch))

    def release():
        nonlocal held
        batches, held = held or (), None
        for sink, batch in batches:
            sink(batch)

    def watch_with_lag(*keys, sink=None, **options):
        return watch(*keys, sink=sink and partial(deliver, sink), **options)

    monkeypatch.setattr(store, "watch", watch_with_lag)
    async with Cluster(store=store) as cluster:
        await cluster.client.apply(SETTING % "any")
        held = []
        asyncio.get_running_loop().call_later(0.5, release)
        async with run_operator(cluster):
            await require_rejection(cluster)
        release()


async def test_the_restart_of_an_old_replica_keeps_newer_manifests_but_a_rollback_does_not(store, tmp_path):
    starts = (("a", "old", "old"), ("b", "new", "new"), ("a", "old", "new"), ("b", "old", "old"))
    for replica, version, expected in starts:
        async with Cluster(store=store, data_dir=tmp_path / replica, manifests=SETTING % version) as cluster:
            assert (await cluster.client.get("configmap/setting")).data == {"version": expected}


async def test_events_name_the_services_and_volumes_that_programs_cannot_share(store):
    async with (
        Cluster(store=store, programs={"other": Database().programs["db"]}) as first,
        Cluster(store=store),
    ):
        client = first.client
        async with (
            client.watch("events", field_selector="reason=UnsupportedByProgram") as watch,
            asyncio.timeout(60),
        ):
            for name, node, access in (
                ("near", "node-0", "ReadWriteOnce"),
                ("far", "node-1", "ReadWriteMany"),
            ):
                await client.apply([SERVICE % (name, name), build_database(name, node, access)])
                await client.wait_for("statefulset", name)
            messages = {}
            async for event in watch:
                messages[event.object.involved_object.name] = event.object.message
                if messages.keys() >= {"far", "data-far-0"}:
                    break
    assert len(messages) == 2
    assert "can't reach the pods on node-1" in messages["far"]
