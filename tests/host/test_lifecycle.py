"""Failures are reported, and stopping and restarting work."""

import asyncio
import shutil
import signal
import subprocess
import sys
import zipfile
from contextlib import aclosing
from pathlib import Path

import anyio
import pytest

from kube import ApiError, Client, Cluster, ImageRule, Informer, open_store
from kube.actors import Actor, ActorFailedError, ActorStoppedError
from kube.actors.runtime.errors import NameTakenError, UnrecoverableError
from kube.base.callbacks import call_host_function
from kube.simulation import LoopClock, run
from kube.store import StoreError, prefix_end
from kube.testing import KubeServer
from tests.host.trial import WEB, assert_healthy, build_pod
from tests.platforms.home import set_home
from tests.store.waiting import until

BARE = {"nodes": 0, "controllers": (), "scheduler": False}
SETTINGS = "{apiVersion: v1, kind: ConfigMap, metadata: {name: settings, namespace: shop}, data: {a: one}}"
SHOP = "{apiVersion: v1, kind: Namespace, metadata: {name: shop}}"


def virtual_cluster(**settings):
    return Cluster(clock=LoopClock(1_800_000_000), **settings)


class Prices(Actor):
    def receive(self, message):
        return {}[message]


def test_an_actor_that_fails_too_often_is_stopped_alone():
    async def main():
        async with virtual_cluster() as cluster:
            prices = await cluster.system.start(Prices, name="prices")
            assert cluster.system.lookup("/prices") is prices
            for _ in range(6):
                with pytest.raises(ActorFailedError):
                    await prices.ask("tea", timeout=10)
            await prices.wait_stopped()
            with pytest.raises(ActorStoppedError, match=r"more than 5 times .* KeyError\('tea'\)"):
                await prices.ask("tea", timeout=10)
            await assert_healthy(cluster)
            await cluster.system.start(Prices, name="prices")
            with pytest.raises(NameTakenError):
                await cluster.system.start(Prices, name="scheduler")

    run(main())


async def kill(system):
    system.components.cells["store-1"].fail(UnrecoverableError("the disk is gone"))
    await until(lambda: not system.describe())


async def test_leaving_the_block_raises_what_stopped_the_cluster_or_the_store():
    with pytest.raises(UnrecoverableError, match="disk"):
        async with Cluster(**BARE) as cluster:
            await kill(cluster.system)
    with pytest.raises(UnrecoverableError, match="disk"):
        async with open_store() as store:
            await kill(store._system)


def test_the_server_of_the_fixtures_raises_what_stopped_it():
    with pytest.raises(UnrecoverableError, match="disk"), KubeServer(**BARE) as server:
        server._thread.call(kill, server._target.system)


async def test_a_failure_that_wait_has_raised_is_not_raised_again():
    async with Cluster(**BARE) as cluster:
        await kill(cluster.system)
        with pytest.raises(UnrecoverableError):
            await cluster.wait()


def test_an_informer_says_why_it_cannot_list_and_recovers(caplog):
    async def main():
        async with virtual_cluster(**BARE) as cluster:
            rule = cluster.faults.fail(resource="secrets", status=403)
            async with Informer(cluster.client, "secrets", clock=cluster.client.clock) as informer:
                with pytest.raises(TimeoutError, match=r"(?i)forbidden") as timeout:
                    await informer.wait_synced(60)
                assert timeout.value.__cause__.code == 403
                rule.remove()
                await informer.wait_synced(120)
                await until(lambda: informer.error is None)

    run(main())
    assert caplog.text.count("cannot list or watch secrets") == 1


async def test_a_watch_with_bookmarks_gives_up_a_silent_connection(monkeypatch):
    monkeypatch.setattr("kube.client.http.transport.MAX_SILENCE_WITH_BOOKMARKS", 0.3)
    async with (
        Cluster(listen=("127.0.0.1", 0), **BARE) as cluster,
        Client.from_kubeconfig(cluster.kubeconfig()) as client,
    ):
        cluster.faults.delay_watches(resource="configmaps", times=1)
        async with client.watch("configmaps", namespace="shop") as events, asyncio.timeout(30):
            await client.apply([SHOP, SETTINGS])
            assert (await anext(events)).object.metadata.name == "settings"


async def test_arguments_are_not_ignored(tmp_path):
    (tmp_path / "app.yaml").write_text("# nothing\n---\n")
    async with Cluster(**BARE) as cluster:
        with pytest.raises(ApiError, match=r"app\.yaml has no objects"):
            await cluster.client.apply(tmp_path / "app.yaml")
        (web,) = await cluster.client.apply(WEB)
        with pytest.raises(TypeError, match="named 'web', not 'other'"):
            await cluster.client.delete(web, "other")
        nobody = Client(cluster.client.transport, service_account="nobody")
        with pytest.raises(Exception, match="cannot watch"):
            await nobody.watch("secrets").start()


def test_a_stop_takes_as_long_as_the_slowest_pod_which_can_still_use_the_cluster():
    cleaned = []

    async def main():
        async def work(pod):
            try:
                await asyncio.Event().wait()
            finally:
                await asyncio.sleep(1)
                await cluster.store.put(pod.name.encode(), b"")
                cleaned.append(await cluster.client.get("pod", pod.name))

        async with virtual_cluster(programs={"task": work}) as cluster:
            for pod in await cluster.client.apply([build_pod(f"pod-{each}") for each in range(50)]):
                await cluster.client.wait_for(pod)
            began = asyncio.get_running_loop().time()
        return asyncio.get_running_loop().time() - began

    assert 1 <= run(main()) < 1.5
    assert len(cleaned) == 50


@pytest.mark.skipif(sys.platform == "win32", reason="Windows has no SIGTERM handlers")
async def test_a_host_program_gets_sigterm_when_the_cluster_stops(tmp_path):
    script = 'cd "$0"; trap ": > stopped; kill \\$!; exit" TERM; sleep 600 & : > started; wait'
    async with Cluster(
        runtime="simulated", programs=[ImageRule(image="task", command=["sh", "-c", script, tmp_path])]
    ) as cluster:
        await cluster.client.apply(build_pod("task"))
        await until((tmp_path / "started").exists, pause=0.01)
        await cluster.client.wait_for("pod", "task", "Running")
    assert (tmp_path / "stopped").exists()


async def test_a_stop_under_anyio_completes_and_releases_the_leases(tmp_path):
    tasks = asyncio.all_tasks()
    with anyio.CancelScope() as scope:
        async with (
            Cluster(data_dir=tmp_path, listen=("127.0.0.1", 0)) as cluster,
            Client.from_kubeconfig(cluster.kubeconfig()) as client,
            Informer(client, "pods") as informer,
            open_store(),
        ):
            await informer.wait_synced()
            scope.cancel()
            await anyio.sleep_forever()
    assert scope.cancelled_caught
    assert asyncio.all_tasks() == tasks
    async with Cluster(data_dir=tmp_path, **BARE) as cluster:
        for name in ("kube-scheduler", "kube-controller-manager"):
            assert not (await cluster.client.get("lease", name, namespace="kube-system")).spec.holder_identity


@pytest.mark.parametrize("handler", [signal.default_int_handler, lambda *_: sys.exit(1)])
def test_a_signal_propagates_out_of_a_host_function(handler):
    before = signal.signal(signal.SIGINT, handler)
    try:
        with pytest.raises((KeyboardInterrupt, SystemExit)):
            call_host_function(signal.raise_signal, signal.SIGINT)
    finally:
        signal.signal(signal.SIGINT, before)


async def test_a_restart_applies_only_the_manifests_that_have_changed(tmp_path):
    async with Cluster(data_dir=tmp_path, manifests=[WEB, SETTINGS, SHOP]) as cluster:
        await cluster.client.scale("deployment/web", 3)
        await cluster.client.delete("namespace/shop")
        await cluster.client.wait_for_deletion("namespace/shop")
    async with Cluster(data_dir=tmp_path, manifests=[WEB, SETTINGS, SHOP], **BARE) as cluster:
        assert (await cluster.client.get("deployment/web")).spec.replicas == 3
        assert await cluster.client.get("namespace/shop", missing_ok=True) is None
    changed = [WEB.replace("replicas: 2", "replicas: 4"), SETTINGS.replace("one", "two"), SHOP]
    async with Cluster(data_dir=tmp_path, manifests=changed, **BARE) as cluster:
        assert (await cluster.client.get("deployment/web")).spec.replicas == 4
        assert (await cluster.client.get("configmap/settings", namespace="shop")).data == {"a": "two"}


async def test_a_rollback_undoes_manifests_that_were_only_partly_applied(tmp_path):
    frozen = "{apiVersion: v1, kind: ConfigMap, metadata: {name: frozen}, immutable: true, data: {a: one}}"
    first = [SHOP, SETTINGS, frozen]
    async with Cluster(data_dir=tmp_path, manifests=first, **BARE):
        pass
    with pytest.raises(ApiError, match="immutable"):
        await Cluster(
            data_dir=tmp_path, manifests=[each.replace("one", "two") for each in first], **BARE
        ).start()
    async with Cluster(data_dir=tmp_path, manifests=first, **BARE) as cluster:
        assert (await cluster.client.get("configmap/settings", namespace="shop")).data == {"a": "one"}


@pytest.mark.skipif(sys.platform == "win32", reason="Windows does not delete open files")
@pytest.mark.parametrize("replicas", [1, 3])
async def test_no_write_is_acknowledged_after_the_data_directory_was_deleted(replicas, tmp_path):
    async def write_after_deleting():
        async with open_store(tmp_path / "data", replicas=replicas) as store:
            shutil.rmtree(tmp_path / "data")
            with pytest.raises(StoreError):
                await store.put(b"key", b"lost")

    with pytest.raises(Exception, match=r"the data directory .* was removed"):
        await write_after_deleting()


@pytest.mark.skipif(sys.platform == "win32", reason="Windows does not delete open files")
@pytest.mark.parametrize("is_deleted", [False, True])
async def test_an_idle_store_reports_a_deleted_data_directory_when_it_stops(is_deleted, tmp_path, caplog):
    async with open_store(tmp_path / "data") as store:
        await store.put(b"key", b"value")
        if is_deleted:
            shutil.rmtree(tmp_path / "data")
    assert ("has lost files" in caplog.text) == is_deleted


def test_waiting_for_a_version_raises_what_stopped_the_informer():
    async def main():
        async with (
            virtual_cluster(**BARE) as cluster,
            aclosing(Informer(cluster.client, "namespaces")) as informer,
        ):
            informer.start()
            await informer.wait_synced()
            informer.add_handler(update=lambda old, new: 1 / 0)
            waiting = asyncio.create_task(informer.wait_reached("1000000"))
            await cluster.client.patch("namespace", "default", {"metadata": {"labels": {"a": "b"}}})
            for wait in (waiting, informer.wait_reached("1000000")):
                with pytest.raises(ZeroDivisionError):
                    await asyncio.wait_for(wait, 60)

    run(main())


async def raise_undecodable_name(pod):
    raise ValueError("caf\udce9")


async def log_undecodable_name(pod):
    pod.log("caf\udce9")


async def cancel_itself(pod):
    asyncio.current_task().cancel()
    await asyncio.Event().wait()


async def forget_await(pod):
    return cancel_itself(pod)


@pytest.mark.parametrize(
    ("program", "phase", "logged"),
    [
        (raise_undecodable_name, "Failed", r"ValueError: caf\udce9"),
        (log_undecodable_name, "Succeeded", r"caf\udce9"),
        (cancel_itself, "Failed", "was cancelled"),
        (forget_await, "Failed", "never ran: await it"),
        (lambda pod: None, "Failed", "define it with async def"),
    ],
)
def test_the_log_of_a_pod_says_how_its_coroutine_ended(program, phase, logged):
    async def main():
        async with virtual_cluster(programs={"job": program}) as cluster:
            await cluster.client.create(build_pod("job", "job"))
            await cluster.client.wait_for("pod", "job", phase)
            assert logged in await cluster.client.logs("job")

    run(main())


async def test_a_watch_of_the_store_can_be_iterated_until_it_is_cancelled():
    async with open_store() as store:
        watch = await store.watch(b"key")
        await store.put(b"key", b"value")
        values = []
        async for batch in watch:
            values += [event.kv.value for event in batch.events]
            watch.cancel()
        assert values == [b"value"]


async def test_an_argument_of_the_wrong_type_is_named():
    async with Cluster(**BARE) as cluster:
        with pytest.raises(TypeError, match="the sink of a watch must be callable, not list"):
            await cluster.store.watch(b"key", sink=[])
        with pytest.raises(TypeError, match="factory must be callable, not Prices"):
            await cluster.system.start(Prices(), name="prices")
        prices = await cluster.system.start(Prices, name="prices")
        with pytest.raises(TypeError, match="timeout must be a number of seconds"):
            await prices.ask("tea", timeout=[1])
    with pytest.raises(TypeError, match="prefix must be bytes, not str"):
        prefix_end("key")


@pytest.fixture
def damaged(tmp_path):
    """Two data directories of release 0.5.0.

    ``cluster`` was started with the manifest WEB and scaled to 3. It has the pods ``true`` and ``large``, whose
    coroutines returned True and 5e9, and the values of the test below. In ``store``, a snapshot has the key "a"
    beside b"a", a lease of None and a TTL of 3600.5.
    """
    with zipfile.ZipFile(Path(__file__).with_name("testdata") / "damaged-by-0.5.0.zip") as archive:
        archive.extractall(tmp_path)
    return tmp_path


async def test_a_cluster_that_an_earlier_release_damaged_opens_with_all_its_data(damaged):
    for _ in range(2):
        async with Cluster(data_dir=damaged / "cluster", manifests=WEB, **BARE) as cluster:
            stored = await cluster.store.range(b"/app/", b"/app0")
            assert [each.value for each in stored.kvs] == [b'{"a":1}', b"no lease", b"text", b"in a txn"]
            assert (await cluster.client.get("deployment/web")).spec.replicas == 3
            failed = await cluster.client.list("pods", field_selector="status.phase=Failed")
            assert [pod.status.container_statuses[0].state.terminated.exit_code for pod in failed] == [1, 1]


async def test_a_snapshot_that_an_earlier_release_damaged_opens(damaged):
    async with open_store(damaged / "store") as store:
        found = {each.key: each.value for each in (await store.range(b"\0", b"\0")).kvs}
        assert found == {b"/lost+found/a": b"str", b"a": b"bytes", b"filler": b""}
        assert (await store.time_to_live(7)).granted_ttl == 3601
        assert store.front.all_replicas()[0].storage.snapshot().index > 1


@pytest.mark.parametrize("on_disk", [False, True])
@pytest.mark.parametrize("replicas", [1, 3, 5])
async def test_a_store_keeps_its_writes_and_watches_while_members_restart(replicas, on_disk, tmp_path):
    async with open_store(tmp_path if on_disk else None, replicas=replicas) as store:
        watch = await store.watch(b"a")
        for value in (b"1", b"2"):
            await store.put(b"a", value)
            assert [event.kv.value for event in (await watch.next()).events] == [value]
            leader = store.leader
            await store.stop_member(leader)
            with pytest.raises(ValueError, match="not running"):
                await store.stop_member(leader)
            if replicas > 1:
                assert (await store.range(b"a")).kvs[0].value == value
            await store.start_member(leader)
        assert (await store.range(b"a")).kvs[0].version == 2
    with pytest.raises(StoreError):
        await store.put(b"a", b"")


@pytest.mark.long
def test_a_store_serves_etcds_api_without_importing_the_api_server():
    program = """if True:
        import asyncio, sys, aetcd, kube
        async def main():
            async with kube.open_store(etcd_listen=("127.0.0.1", 0)) as store:
                async with aetcd.Client(*store.etcd_address) as etcd:
                    await etcd.put(b"a", b"1")
                assert (await store.range(b"a")).count == 1
        asyncio.run(main())
        assert not {"kube.apiserver", "kube.api"} & sys.modules.keys()
    """
    subprocess.run([sys.executable, "-c", program], check=True)


@pytest.mark.long
@pytest.mark.timeout(600)
def test_the_job_service_passes_its_own_test(tmp_path, monkeypatch):
    set_home(monkeypatch, tmp_path / "home")
    subprocess.run([sys.executable, "-m", "kube", "init", "jobs", tmp_path], check=True)
    subprocess.run([sys.executable, "-m", "pytest", "-q"], cwd=tmp_path, check=True)
    assert not (tmp_path / "home").exists()
