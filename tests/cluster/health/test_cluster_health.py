"""``Cluster.health`` names what is broken, with its cause, and raises no alarm for ordinary work."""

import asyncio
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack, suppress

import pytest

import kube
from kube.actors import Actor
from kube.base.clock import LoopClock
from kube.simulation.loop import run
from tests.cluster.harness import on_virtual_time
from tests.host.callbacks import ROWS
from tests.host.trial import WEB, Trial, build_pod
from tests.platforms import needs

pytestmark = pytest.mark.long

RAISED_TO_THE_CALLER = {
    "ClusterConfig(scheduler_plugins)",
    "plugin.events_to_register",
    "Client.wait_for(predicate)",
    "MailboxSpec(key)",
}
MAY_RUN_FOREVER = {"TaskOwner.start(coro)", "Context.answer_later(work)"}


def create_cluster(**settings):
    return kube.Cluster(**{"clock": LoopClock(1_800_000_000), "seed": 1, "nodes": 2, **settings})


def build_object(kind, name="a", version="v1", **fields):
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields}


async def crash(*_):
    raise KeyError("plan")


async def hang(*_):
    await asyncio.Event().wait()


async def observe(cluster, seconds):
    await cluster.health()
    await asyncio.sleep(seconds)
    return await cluster.health()


@pytest.mark.parametrize(
    ("name", "way"),
    [(name, "keyerror") for name in ROWS if name not in RAISED_TO_THE_CALLER]
    + [(name, "never-returns") for name, row in ROWS.items() if row.is_async and name not in MAY_RUN_FOREVER],
)
def test_every_kind_of_callback_shows_when_it_raises_or_hangs(name, way):
    async def main():
        row, trials = ROWS[name], {}
        async with (
            create_cluster(**row.settings(trials) | {"listen": None}) as cluster,
            AsyncExitStack() as parts,
        ):
            trial = trials[way] = Trial(way, cluster, parts)
            call = asyncio.create_task(row.trigger(trial))
            results = [await observe(cluster, seconds) for seconds in (1.5, 35)]
            call.cancel()
            await asyncio.gather(call, return_exceptions=True)
        return [each for result in results for each in result.checks]

    checks = run(main())
    if way == "keyerror":
        # A function that fails once, and is not called again, is a past event.
        assert any(each.status != "healthy" and "planted" in each.detail for each in checks), checks
    else:
        signs = ("not return", "has no probe", "in time", "within")
        assert any(each.status != "healthy" and sign in each.detail for each in checks for sign in signs), (
            checks
        )


JOB = build_object(
    "Job", version="batch/v1", spec={"backoffLimit": 0, "template": {"spec": build_pod("a", "crash")["spec"]}}
)
QUOTA = build_object("ResourceQuota", spec={"hard": {"pods": "1"}})
SERVICE = build_object("Service", spec={"selector": {"app": "web"}, "ports": [{"port": 80}]})


@pytest.mark.parametrize(
    ("manifests", "name", "status", "cause"),
    [
        (WEB.replace("image: web", "image: crash"), "Deployment web", "unhealthy", "KeyError: 'plan'"),
        (WEB.replace("image: web", "image: hang"), "Deployment web", "not checked", "has no probe"),
        (WEB, "Deployment web", "not checked", "no program has the image web"),
        (WEB.replace("replicas: 2", "replicas: 0"), "Deployment web", "not checked", "scaled to zero"),
        ([QUOTA, WEB], "Deployment web", "unhealthy", "quota"),
        (build_pod("a", nodeSelector={"no": "node"}), "Pod a", "unhealthy", "0/2 nodes are available"),
        (JOB, "Job a", "unhealthy", "KeyError: 'plan'"),
        (SERVICE, "Service a", "unhealthy", "selects app=web"),
    ],
    ids=["crash", "no probe", "no program", "no replicas", "quota", "no node", "job", "selector"],
)
@on_virtual_time
async def test_a_broken_workload_is_named_with_its_cause(manifests, name, status, cause):
    async with create_cluster(programs={"crash": crash, "hang": hang}, manifests=manifests) as cluster:
        (check,) = [each for each in (await observe(cluster, 20)).checks if each.name == name]
        assert check.status == status
        assert cause in check.detail


@pytest.mark.parametrize(
    ("damage", "repair", "expected"),
    [
        (
            lambda c: c.kill_node("node-1"),
            lambda c: c.repair_node("node-1"),
            "node node-1: it is powered off",
        ),
        (
            lambda c: c.stop_component("scheduler"),
            lambda c: c.start_component("scheduler"),
            "scheduler: it is stopped",
        ),
        (
            lambda c: c.store.stop_member(3),
            lambda c: c.store.start_member(3),
            "store member 3: member 3 is stopped",
        ),
    ],
    ids=["node", "scheduler", "member"],
)
@on_virtual_time
async def test_a_stopped_part_is_unhealthy_until_it_is_back(damage, repair, expected):
    async with create_cluster(replicas=3) as cluster:
        await damage(cluster)
        assert f"[unhealthy] {expected}" in str(await cluster.health())
        await repair(cluster)
        assert str(await observe(cluster, 5)) == "healthy"
    assert (await cluster.health()).status == "unhealthy"


@on_virtual_time
async def test_a_controller_counts_only_for_its_own_cluster_and_keeps_its_last_error():
    controller = kube.Controller("secrets", crash, name="tenants")
    async with create_cluster() as own, create_cluster() as other:
        async with controller.running(own.client):
            await own.client.apply([build_object("Secret", name) for name in "ab"])
            assert "(2 failing, 0 queued, 20 retries)" in str(await observe(own, 4))
            assert str(await observe(other, 1)) == "healthy"
            await own.client.delete_collection("secrets", namespace="default")
            health = await observe(own, 1)
            assert health.status == "healthy"
            assert "its last error was for default/b: KeyError" in repr(health)
        assert str(await own.health()) == "[not checked] controller tenants: the application has stopped it"


@on_virtual_time
async def test_a_busy_actor_is_unhealthy_only_if_messages_wait_and_its_backlog_does_not_shrink():
    class Mailer(Actor):
        async def receive(self, _):
            await asyncio.sleep(2)

    async with create_cluster() as cluster:
        mailer = await cluster.system.start(Mailer, name="mailer")
        for _ in range(10):
            mailer.tell(None)
            assert str(await observe(cluster, 1.999)) == "healthy"
        for _ in range(10):
            mailer.tell(None)
        assert "[not checked] actor mailer: messages wait" in str(await observe(cluster, 11))
        for _ in range(10):
            mailer.tell(None)
        assert "[unhealthy] actor mailer: messages wait" in str(await observe(cluster, 2))


@on_virtual_time
async def test_requests_that_keep_failing_show_until_one_succeeds():
    async with create_cluster() as cluster:
        with cluster.faults.fail(verb="list", resource="secrets", times=3):
            for _ in range(3):
                with suppress(kube.ApiError):
                    await cluster.client.list("secrets")
        assert "the last 3 attempts to list secrets failed" in str(await observe(cluster, 1))
        await cluster.client.list("secrets")
        assert str(await cluster.health()) == "healthy"


@on_virtual_time
async def test_five_minutes_of_rollouts_raise_no_alarm(caplog):
    async with create_cluster(manifests=[WEB, SERVICE]) as cluster:
        for number in range(20):
            await cluster.client.apply(WEB.replace("image: web", f"image: web{number}"))
            assert (await cluster.health()).status != "unhealthy"
            assert str(await observe(cluster, 15)) == "healthy"
    assert caplog.text == ""


@on_virtual_time
async def test_a_controller_that_triggers_itself_and_a_stuck_deletion_are_named():
    async def count(obj, client):
        await asyncio.sleep(0.2)
        await client.patch(obj, {"metadata": {"labels": {"seen": obj.metadata.resource_version}}})

    async with create_cluster() as cluster:
        async with kube.Controller("secrets", count, finalizers={"example.com/a": hang}).running(
            cluster.client
        ):
            await cluster.client.create(build_object("Secret"))
            assert "triggering itself: each call for default/a changes" in str(await observe(cluster, 10))
        await cluster.client.delete("secret/a")
        assert "[unhealthy] Secret a: its deletion has been waiting" in str(await observe(cluster, 31))


def create_enforcer(name, colour):
    async def enforce(obj, client):
        await asyncio.sleep(0.2)
        if obj.metadata.labels.get("colour") != colour:
            await client.patch(obj, {"metadata": {"labels": {"colour": colour}}})

    return kube.Controller("secrets", enforce, name=name)


@pytest.mark.parametrize(
    ("rival", "expected"),
    [
        (
            "b",
            "[unhealthy] Secret a: the controller a and the controller b keep undoing each other's change of",
        ),
        ("a", "[not checked] Secret a: the controller a keeps switching"),
    ],
)
@on_virtual_time
async def test_controllers_that_fight_over_a_field_are_named_until_they_stop(rival, expected):
    async with create_cluster() as cluster, create_enforcer("a", "crimson").running(cluster.client):
        await cluster.client.apply([build_object("Secret", name) for name in "ab"])
        async with create_enforcer(rival, "teal").running(cluster.client):
            text = str(await observe(cluster, 10))
        assert f"{expected} metadata.labels.colour" in text
        assert "Secret b" in text
        assert "crimson" not in text
        assert "Secret" not in str(await observe(cluster, 11))


@pytest.mark.parametrize(("writes", "status"), [(3, "healthy"), (5, "not checked")])
@on_virtual_time
async def test_a_controller_that_resets_a_clients_changes_raises_no_alarm(writes, status):
    async with create_cluster() as cluster, create_enforcer("a", "crimson").running(cluster.client):
        await cluster.client.create(build_object("Secret"))
        for _ in range(writes):
            await asyncio.sleep(1)
            await cluster.client.patch("secret/a", {"metadata": {"labels": {"colour": "teal"}}})
        assert (await observe(cluster, 1)).status == status


@on_virtual_time
async def test_a_call_that_sets_a_field_and_resets_it_is_no_fight():
    async def work(obj, client):
        for state in ("busy", "idle"):
            await client.patch("configmap/progress", {"data": {"state": state}})
        return 1

    manifests = [build_object("Secret"), build_object("ConfigMap", "progress")]
    async with (
        create_cluster(manifests=manifests) as cluster,
        kube.Controller("secrets", work).running(cluster.client),
    ):
        assert str(await observe(cluster, 20.5)) == "healthy"


@on_virtual_time
async def test_a_workload_on_a_dead_node_is_not_healthy():
    async with create_cluster(manifests=WEB) as cluster:
        await cluster.client.wait_for("deployment/web")
        node = (await cluster.client.list("pods"))[0].spec.node_name
        await cluster.kill_node(node)
        (check,) = [each for each in (await cluster.health()).checks if each.name == "Deployment web"]
        assert check.status == "not checked"
        assert f"on the unhealthy node {node}" in check.detail
        assert str(await observe(cluster, 70)).count("[unhealthy]") == 1


@on_virtual_time
async def test_a_store_watch_whose_sink_has_failed_does_not_turn_healthy():
    async with create_cluster() as cluster:
        await cluster.store.watch(b"a", sink=lambda _: 1 / 0)
        await cluster.store.put(b"a", b"")
        assert "[not checked] watch of the store: it has stopped: ZeroDivisionError" in str(
            await observe(cluster, 120)
        )


async def test_a_waiting_pod_and_the_threads_of_a_full_pool_are_located():
    released = threading.Event()

    def occupy():
        released.wait()

    loop = asyncio.get_running_loop()
    loop.set_default_executor(ThreadPoolExecutor(2))
    async with kube.Cluster(programs={"task": hang}, manifests=build_pod("a")) as cluster:
        await cluster.client.wait_for("pod/a")
        calls = [loop.run_in_executor(None, occupy) for _ in range(2)]
        try:
            text = str(await cluster.health())
        finally:
            released.set()
            await asyncio.gather(*calls)
    assert "waits in hang (test_cluster_health.py:" in text
    assert "threads in occupy (test_cluster_health.py:" in text


async def test_a_cluster_refuses_calls_from_another_event_loop():
    async with kube.Cluster() as cluster:
        for call in (
            lambda: cluster.client.delete("node/node-0"),
            lambda: cluster.client.list("nodes"),
            lambda: cluster.add_node("a"),
            cluster.health,
            cluster.stop,
        ):
            with pytest.raises(RuntimeError, match=r"another event loop.*loop_scope"):
                await asyncio.to_thread(asyncio.run, call())
        assert len(await cluster.client.list("nodes")) == 1


WITHOUT_DESCRIPTORS = """
import asyncio, contextlib, os, resource
from kube import Cluster

async def main():
    async with Cluster() as cluster:
        resource.setrlimit(resource.RLIMIT_NOFILE, (256, 256))
        with contextlib.ExitStack() as files:
            with contextlib.suppress(OSError):
                while True:
                    files.enter_context(open(os.devnull))
            print(await cluster.health())

asyncio.run(main())
"""


@needs.signals
def test_the_first_check_names_a_lack_of_descriptors_although_it_cannot_import_its_code():
    done = subprocess.run(
        [sys.executable, "-c", WITHOUT_DESCRIPTORS], capture_output=True, text=True, check=True
    )
    assert "[unhealthy] file descriptors: too many open files: raise the limit of 256" in done.stdout


async def test_a_nearly_full_disk_and_memory_are_unhealthy(tmp_path, monkeypatch):
    monkeypatch.setattr("kube.cluster.health.host._MIN_FREE_DISK_BYTES", 1 << 62)
    monkeypatch.setattr("kube.cluster.health.host._MAX_MEMORY_FRACTION", 0)
    monkeypatch.setattr("kube.cluster.health.host._THREAD_SECONDS", 60)
    async with kube.Cluster(data_dir=tmp_path) as cluster:
        text = str(await cluster.health())
    assert "[unhealthy] disk: it is nearly full" in text
    assert "[unhealthy] memory: the process uses" in text


async def test_an_informer_that_is_closed_before_its_task_runs_is_not_checked():
    async with kube.Cluster(nodes=0) as cluster:
        async with kube.Informer(cluster.client, "configmaps") as closed:
            pass
        async with kube.Informer(cluster.client, "secrets") as running:
            await running.wait_synced()
            names = [each.name for each in (await cluster.health()).checks if "informer" in each.name]
    assert (names, closed.has_synced) == (["informer of secrets"], False)
