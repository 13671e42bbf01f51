"""A function that keeps triggering itself gets one warning, and a busy one gets none."""

import asyncio
from itertools import count

import pytest

from kube import Cluster, Controller, generation_changed
from kube.api.types.core_v1 import Secret
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.client.typed import TypedClient
from kube.sdk.hot_loops import HotLoopDetector
from kube.sdk.status.history import CallHistory, Write
from kube.simulation import LoopClock, run
from tests.client.memory_api import MemoryApi
from tests.sdk.contract.world import manifest
from tests.sdk.sites import Site, site


async def write_status(obj, client, number):
    await client.set_condition(obj, "Ready", True, message=f"hunter{number}")


async def write_secret(obj, client, number):
    await client.apply(
        manifest("v1", "Secret", obj.metadata.name, stringData={"key": f"hunter{number}"}), owner=obj
    )


async def create_secret(obj, client, number):
    await client.create(manifest("v1", "Secret", f"s{number}"), owner=obj)


async def write_deployment(obj, client, number):
    pod = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "a", "image": "a"}]}}
    spec = {
        "selector": {"matchLabels": {"a": "b"}},
        "template": pod,
        "replicas": 0,
        "minReadySeconds": number,
    }
    await client.apply(manifest("apps/v1", "Deployment", obj.metadata.name, spec=spec), owner=obj)


async def follow_spec(obj, client, _):
    await write_secret(obj, client, obj.metadata.generation)
    await write_status(obj, client, obj.metadata.generation)


async def poll(obj, client, number):
    await write_status(obj, client, number)
    return 0.01


def list_warnings(caplog, write, edit_seconds=0, **options):
    async def reconcile(obj, client):
        await asyncio.sleep(0.05)
        return await write(obj, client, next(numbers))

    async def main():
        controller = Controller(Site, reconcile, owns=["secrets", "deployments"], **options)
        async with (
            Cluster(clock=LoopClock(0), manifests=[Site, site("a"), site("b")]) as cluster,
            controller.running(cluster.client),
        ):
            for number in range(120):
                await asyncio.sleep(edit_seconds or 0.06)
                if edit_seconds:
                    await cluster.client.patch(Site, "a", {"spec": {"host": str(number)}})

    numbers = count()
    run(main())
    assert next(numbers) > 80
    return [each.message for each in caplog.records if each.name == "kube.user"]


@pytest.mark.parametrize(
    ("write", "field"),
    [
        (write_status, "status.conditions[0].message"),
        (write_secret, "data.key"),
        (create_secret, "metadata.uid"),
        (write_deployment, "spec.minReadySeconds"),
    ],
)
def test_one_warning_names_the_field_but_not_its_value(caplog, write, field):
    [warning] = list_warnings(caplog, write)
    assert field in warning
    assert "hunter" not in warning
    assert "aHVudGVy" not in warning


@pytest.mark.parametrize("seconds", [0.04, 0.5])
def test_following_another_writer_is_not_a_loop(caplog, seconds):
    assert list_warnings(caplog, follow_spec, seconds) == []


def test_polling_behind_a_filter_is_not_a_loop(caplog):
    assert list_warnings(caplog, poll, filter=generation_changed) == []


@pytest.mark.parametrize(
    ("calls", "deleted", "warns"), [(50, "own", True), (30, "own", False), (50, "other", False)]
)
def test_only_a_long_series_of_own_changes_is_a_loop(calls, deleted, warns, caplog):
    detector, old = HotLoopDetector("sites"), None
    for number in map(str, range(calls)):
        new = Secret(metadata=ObjectMeta(uid="a", resource_version=number, labels={"n": number}))
        detector.start_call("key")
        detector.end_call("key", [Write(None, new), Write(None, Secret(metadata=ObjectMeta(uid="own")))])
        detector.record_change(["key"], old, new)
        detector.record_change(["key"], Secret(metadata=ObjectMeta(uid=deleted)), None)
        old = new
    assert ("metadata.labels.n" in caplog.text, "resourceVersion" in caplog.text) == (warns, False)


async def test_a_read_is_not_taken_for_a_write_of_the_call():
    history = CallHistory(MemoryApi().transport())
    client = TypedClient(history)
    await client.create(Secret(metadata=ObjectMeta(name="a")))
    await client.get(Secret, "a")
    assert [each.request.verb for each in (*history.creations, *history.writes)] == ["create"]


def test_the_keys_of_a_change_are_not_copied_while_no_loop_is_suspected():
    keys = iter(["default/a"])
    assert HotLoopDetector("sites").record_change(keys, None, site()) is keys
