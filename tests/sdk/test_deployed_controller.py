"""What a deployed controller needs: a scope, Events, probes, metrics, and safety beside other writers."""

import asyncio
import logging
import socket
from collections import Counter
from contextlib import suppress

import aiohttp
import pytest
from prometheus_client.parser import text_string_to_metric_families

from kube import Cluster, Controller
from kube.sdk.probes import serve_probes
from kube.simulation import LoopClock, run
from kube.testing import KubeServer
from tests.sdk.contract.world import manifest
from tests.sdk.sites import Site, site

BARE = {"nodes": 0, "controllers": (), "scheduler": False}


def on_virtual_time(test):
    async def main(caplog):
        async with Cluster(clock=LoopClock(1_800_000_000), seed=1, **BARE) as cluster:
            await test(cluster, cluster.client, caplog)

    return lambda caplog: run(main(caplog))


def secret(name, namespace="default", **metadata):
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": name, "namespace": namespace, **metadata},
    }


class Calls(Counter):
    async def reconcile(self, obj, _):
        self[f"{obj.metadata.namespace}/{obj.metadata.name}"] += 1


async def do_nothing(*_):
    pass


@on_virtual_time
async def test_a_controller_for_two_namespaces_makes_no_request_outside_of_them(cluster, client, caplog):
    calls = Calls()
    await client.apply([manifest("v1", "Namespace", name) for name in "abc"])
    await client.apply([secret("old", name) for name in "abc"])
    controller = Controller("secrets", calls.reconcile, owns=["configmaps"], namespaces=["a", "b"])
    cluster.requests.clear()
    async with controller.running(client):
        await asyncio.sleep(1)
        assert {
            each.namespace for each in cluster.requests if each.verb in ("list", "watch") and each.agent
        } == {"a", "b"}
        for owner in await client.apply([secret("new", name) for name in "bc"]):
            await asyncio.sleep(1)
            await client.apply(manifest("v1", "ConfigMap", "child"), owner=owner)
        await asyncio.sleep(1)
    assert calls == {"a/old": 1, "b/old": 1, "b/new": 2}


@on_virtual_time
async def test_a_label_selector_excludes_an_object_even_if_its_child_changes(cluster, client, caplog):
    calls = Calls()
    owners = await client.apply([secret("mine", labels={"shard": "1"}), secret("theirs")])
    async with Controller(
        "secrets", calls.reconcile, owns=["configmaps"], label_selector={"shard": "1"}
    ).running(client):
        await asyncio.sleep(1)
        for owner in owners:
            await client.apply(manifest("v1", "ConfigMap", owner.metadata.name), owner=owner)
        await asyncio.sleep(1)
    assert calls == {"default/mine": 2}


@pytest.mark.parametrize(
    ("arguments", "error", "message"),
    [
        ({"namespaces": "shop"}, TypeError, "namespaces is a list"),
        ({"namespaces": [""]}, TypeError, "namespaces is a list"),
        ({"label_selector": "a in"}, ValueError, "found"),
    ],
)
def test_a_wrong_scope_is_refused_at_once(arguments, error, message):
    with pytest.raises(error, match=message):
        Controller("secrets", do_nothing, **arguments)


@on_virtual_time
async def test_repeated_events_of_a_controller_are_counted_in_one(cluster, client, caplog):
    async def reconcile(obj, own):
        await own.record_event(obj, "Stale", "the key is old", type="Warning")
        return "10s"

    [key] = await client.apply(secret("key"))
    async with Controller("secrets", reconcile, name="rotator").running(client):
        await asyncio.sleep(25)
    await client.record_event(key, "Checked", "by hand")
    found = [(each.type, each.reason, each.count, each.source.component) for each in await client.events(key)]
    assert found == [("Warning", "Stale", 3, "rotator"), ("Normal", "Checked", 1, "kube-actors")]


@on_virtual_time
async def test_a_refused_event_is_logged_and_does_not_fail_the_reconcile(cluster, client, caplog):
    await client.apply(secret("key"))
    cluster.faults.fail(resource="events", status=403)
    async with Controller("secrets", _record_event).running(client):
        await asyncio.sleep(5)
    [line] = [each.message for each in caplog.records if each.name == "kube.user"]
    assert line.startswith("cannot create events")


async def _record_event(obj, client):
    await client.record_event(obj, "Seen", "seen")


async def test_the_probes_and_metrics_follow_the_controller():
    done = asyncio.Queue()

    async def reconcile(obj, _):
        done.put_nowait(obj.metadata.name)
        if obj.metadata.name == "bad":
            raise ConnectionError
        return "5m" if obj.metadata.name == "later" else None

    async def get(path):
        async with http.get(url + path) as response:
            return response.status, await response.text()

    async with Cluster(**BARE) as cluster, aiohttp.ClientSession() as http:
        await cluster.client.apply([secret(name) for name in ("good", "later", "bad")])
        refusal = cluster.faults.fail(verb="list", resource="secrets", status=403, optional=True)
        controller = Controller("secrets", reconcile, name="keys", workers=2)
        async with controller.running(cluster.client, listen=("127.0.0.1", 0)) as url:
            assert await get("/healthz") == (200, "ok")
            assert await get("/readyz") == (500, "the controller has not listed all of its kinds yet\n")
            refusal.remove()
            assert {await done.get() for _ in range(3)} == {"good", "later", "bad"}
            assert await get("/readyz") == (200, "ok")
            _, text = await get("/metrics")
    samples = [each for family in text_string_to_metric_families(text) for each in family.samples]

    def read(name, /, **labels):
        [value] = [
            each.value
            for each in samples
            if (each.name, each.labels) == (name, {"controller": "keys", **labels})
        ]
        return value

    total = "controller_runtime_reconcile_total"
    assert (read(total, result="success"), read(total, result="requeue_after")) == (1, 1)
    assert read(total, result="error") == read("controller_runtime_reconcile_errors_total") >= 1
    assert read("controller_runtime_reconcile_time_seconds_count") >= 3
    assert read("controller_runtime_max_concurrent_reconciles") == 2
    assert read("workqueue_adds_total", name="keys") >= 3


async def test_a_process_that_waits_for_the_lease_is_ready():
    controller = Controller("secrets", do_nothing)
    async with (
        Cluster(**BARE) as cluster,
        controller.running(cluster.client, lease="a"),
        controller.running(cluster.client, lease="a", listen=("127.0.0.1", 0)) as url,
        aiohttp.ClientSession() as http,
        http.get(f"{url}/readyz") as response,
    ):
        assert response.status == 200


def test_a_controller_runs_in_a_synchronous_test():
    async def reconcile(obj, client):
        await client.patch(obj, {"metadata": {"labels": {"seen": "yes"}}})

    controller = Controller("secrets", reconcile)
    with KubeServer(**BARE) as server:
        with server.running(controller):
            server.client.wait_for(*server.client.apply(secret("a")), lambda found: found.metadata.labels)
        with pytest.raises(TypeError, match=r"kube_server\.running\(controller\)"):
            asyncio.run(controller.run(server.client))


@on_virtual_time
async def test_the_log_line_of_a_failure_names_no_key_that_the_worker_handled_earlier(
    cluster, client, caplog
):
    async def reconcile(obj, _):
        if obj.metadata.name == "z":
            raise ConnectionError

    await client.apply([secret(name) for name in "abz"])
    async with Controller("secrets", reconcile).running(client):
        await asyncio.sleep(10)
    lines = [
        each.message
        for each in caplog.records
        if each.name == "kube.user" and each.levelno >= logging.WARNING
    ]
    assert lines
    assert all("default/z" in line and "default/a" not in line and "default/b" not in line for line in lines)


@on_virtual_time
async def test_a_finalizer_that_another_controller_adds_at_the_same_time_is_kept(cluster, client, caplog):
    await client.apply(secret("a"))
    cluster.faults.delay(2, verb="patch", times=1)
    async with Controller("secrets", do_nothing, finalizers={"example.com/mine": do_nothing}).running(client):
        await asyncio.sleep(1)
        await client.patch("secret/a", {"metadata": {"finalizers": ["example.com/other"]}})
        await asyncio.sleep(10)
    assert (await client.get("secret/a")).metadata.finalizers == ("example.com/other", "example.com/mine")


@on_virtual_time
async def test_deleting_a_watched_object_reconciles_those_that_it_concerned(cluster, client, caplog):
    calls = Calls()
    await client.apply([secret("a"), secret("b"), manifest("v1", "ConfigMap", "a")])
    watches = {"configmaps": lambda obj, changed: obj.metadata.name == changed.metadata.name}
    async with Controller("secrets", calls.reconcile, watches=watches).running(client):
        await asyncio.sleep(1)
        await client.delete("configmap/a")
        await asyncio.sleep(1)
    assert calls == {"default/a": 2, "default/b": 1}


@on_virtual_time
async def test_a_controller_that_has_lost_its_lease_writes_nothing(cluster, client, caplog):
    clients = []

    async def reconcile(_, own):
        clients.append(own)

    await client.apply(secret("a"))
    async with Controller("secrets", reconcile).running(client, lease="a"):
        await asyncio.sleep(1)
        await client.patch("lease/a", {"spec": {"holderIdentity": "other", "leaseDurationSeconds": 3600}})
        await asyncio.sleep(30)
        # A task that the function has started outlives the reconcile.
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(clients[0].create(manifest("v1", "ConfigMap", "late")), 60)
    assert await client.get("configmap/late", missing_ok=True) is None


@on_virtual_time
async def test_a_printed_role_says_if_it_writes_in_fewer_namespaces_than_it_reads(cluster, client, caplog):
    cluster.requests.clear()
    await client.create(secret("a"))
    assert "#" not in cluster.requests.role()
    await client.list("secrets")
    assert "apply only in: default." in cluster.requests.role()
    await client.create(secret("a", "kube-public"))
    assert "#" not in cluster.requests.role()


@on_virtual_time
async def test_a_finalizer_keeps_its_delay_only_across_its_own_status_writes(cluster, client, caplog):
    async def write_status(obj, own):
        calls.append("reconcile")
        await own.patch(obj, {"status": {"replicas": 1}}, subresource="status")

    async def write_label(obj, own):
        calls.append("finalize")
        await own.patch(obj, {"metadata": {"labels": {"a": "b"}}})
        return 60

    calls = []
    await client.apply([Site, site()])
    await client.patch("site/shop", {"metadata": {"finalizers": ["example.com/a"]}})
    async with Controller(Site, write_status, finalizers={"example.com/a": write_label}).running(client):
        await asyncio.sleep(1)
        await client.delete("site/shop")
        await asyncio.sleep(1)
    assert calls == ["reconcile", "reconcile", "finalize", "finalize"]


@on_virtual_time
async def test_a_finalizer_that_swallows_its_cancellation_stays(cluster, client, caplog):
    async def clean_up(*_):
        with suppress(asyncio.CancelledError):
            await asyncio.sleep(60)

    await client.delete(await client.create(secret("a", finalizers=["example.com/a"])))
    async with Controller("secrets", do_nothing, finalizers={"example.com/a": clean_up}).running(client):
        await asyncio.sleep(1)
    assert (await client.get("secret/a")).metadata.finalizers == ("example.com/a",)


async def test_probes_on_one_address_do_not_listen_on_all_of_ipv6(monkeypatch):
    create_server = socket.create_server

    def create_on_loopback(address, **options):
        assert address[0] == "127.0.0.1"
        return create_server(address, **options)

    monkeypatch.setattr(socket, "create_server", create_on_loopback)
    async with serve_probes(("127.0.0.1", 0), {}, bytes) as url:
        assert url.startswith("http://127.0.0.1:")
