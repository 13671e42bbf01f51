"""A node has one owner, and its files last."""

import asyncio
import shutil
from contextlib import AsyncExitStack, asynccontextmanager

import pytest

from kube import Cluster, ConfigurationError, KubeletConfig, open_store
from kube.actors.runtime.errors import UnrecoverableError
from kube.actors.runtime.system import ActorSystem
from kube.api.helpers.nodes import is_node_ready
from kube.api.helpers.pods import is_pod_ready
from kube.base.clock import SystemClock
from kube.client.http.transport import HTTPTransport
from kube.cluster.nodes.errors import NodeError
from kube.cluster.nodes.standalone import start_node
from kube.cluster.ownership.control_planes import LIVENESS_KEY_PREFIX
from kube.cluster.ownership.node_owner import OWNER
from kube.cri.programs.rule_syntax import build_rules
from kube.store.wal.disk import DataDirectoryError
from tests.integration.shared_store.database import Database, build_database, wait_for_missing_files

pytestmark = pytest.mark.long

NAMED = [KubeletConfig(node_name="a")]
LISTEN = ("127.0.0.1", 0)


async def wait_until(condition):
    async with asyncio.timeout(60):
        while not condition():  # noqa: ASYNC110  # there is no event to wait for
            await asyncio.sleep(0.02)


async def test_a_directory_keeps_its_nodes_and_rows_wherever_it_is(store, tmp_path, caplog):
    database = Database()
    settings = {"store": store, "programs": database.programs, "manifests": build_database()}
    async with Cluster(data_dir=tmp_path / "old", **settings) as cluster:
        assert await database.count_rows_at_next_start() == 1
        await cluster.add_node("added")
    (tmp_path / "old").rename(tmp_path / "new")
    async with Cluster(data_dir=tmp_path / "other", **settings) as other:
        assert set(other.nodes) == {"node-1"}
        async with Cluster(data_dir=tmp_path / "new", listen=LISTEN, **settings) as cluster:
            assert set(cluster.nodes) == {"node-0", "added"}
            assert await database.count_rows_at_next_start() == 2
        assert "are missing" not in caplog.text
        shutil.rmtree(tmp_path / "new" / "nodes")
        async with Cluster(data_dir=tmp_path / "new", **settings):
            assert "are missing" in caplog.text


async def test_a_control_plane_keeps_its_nodes_when_it_gets_a_directory(store, tmp_path):
    for directory in (None, tmp_path):
        async with Cluster(store=store, data_dir=directory) as cluster:
            assert set(cluster.nodes) == {"node-0"}


async def test_a_directory_works_only_once_and_only_with_its_store(store, tmp_path):
    async with Cluster(store=store, data_dir=tmp_path / "data"):
        with pytest.raises(DataDirectoryError, match="is in use"):
            await Cluster(store=store, data_dir=tmp_path / "data").start()
        (tmp_path / "copy").mkdir()
        shutil.copy(tmp_path / "data" / "control-plane.json", tmp_path / "copy")
        with pytest.raises(ConfigurationError, match="a copy of this data directory"):
            await Cluster(store=store, data_dir=tmp_path / "copy").start()
    with pytest.raises(DataDirectoryError, match="in an external store"):
        await Cluster(data_dir=tmp_path / "data").start()
    async with open_store() as empty:
        with pytest.raises(DataDirectoryError, match=r"another cluster.*name another directory$"):
            await Cluster(store=empty, data_dir=tmp_path / "data").start()


async def test_a_directory_that_lost_its_identity_gets_its_nodes_back_but_an_empty_one_does_not(
    store, tmp_path
):
    database, path = Database(), tmp_path / "data"
    for rows in (1, 2):
        async with Cluster(
            store=store, data_dir=path, programs=database.programs, manifests=build_database()
        ) as cluster:
            assert set(cluster.nodes) == {"node-0"}
            assert await database.count_rows_at_next_start() == rows
        (path / "control-plane.json").unlink()
    path.rename(tmp_path / "elsewhere")
    async with Cluster(store=store, data_dir=path) as cluster:
        assert set(cluster.nodes) == {"node-1"}


async def test_a_node_passes_to_another_control_plane_only_when_it_does_not_run(store):
    async with Cluster(store=store, nodes=NAMED) as first, Cluster(store=store) as second:
        with pytest.raises(ConfigurationError, match="the node a runs in another process"):
            await Cluster(store=store, nodes=NAMED).start()
        with pytest.raises(ConfigurationError, match="the node node-0 runs in another process"):
            await first.add_node("node-0")
        assert all(map(is_node_ready, await first.client.list("nodes")))
        await first.kill_node("a")
        await second.add_node("a")
        with pytest.raises(ConfigurationError, match="the node a runs in another process"):
            await first.repair_node("a")
        await second.stop()
        await first.repair_node("a")


async def test_one_of_two_simultaneous_claims_succeeds(store):
    async with Cluster(store=store) as first, Cluster(store=store) as second:
        results = await asyncio.gather(first.add_node("a"), second.add_node("a"), return_exceptions=True)
    assert {type(each) for each in results} == {type(None), ConfigurationError}


async def test_a_stopped_directory_owns_its_node_until_the_node_is_deleted(store, tmp_path):
    async with Cluster(store=store, data_dir=tmp_path, nodes=NAMED):
        pass
    async with Cluster(store=store) as other:
        with pytest.raises(ConfigurationError, match="in another data directory"):
            await other.add_node("a")
        await other.client.delete("node/a")
        await other.add_node("a")


async def test_a_control_plane_stops_a_node_that_was_taken_while_it_had_no_lease(store):
    async with (
        Cluster(store=store, nodes=[*NAMED, KubeletConfig(node_name="b")]) as first,
        Cluster(store=store) as second,
    ):
        await store.delete(LIVENESS_KEY_PREFIX, prefix=True)
        await second.add_node("a")
        await wait_until(lambda: set(first.nodes) == {"b"})
        await first.stop()
        assert is_node_ready(await second.client.get("node/a"))


async def test_a_control_plane_that_only_lost_its_lease_becomes_ready_again(store):
    nodes = [KubeletConfig(node_name="a", node_lease_duration_seconds=4)]
    async with Cluster(store=store, nodes=nodes, listen=LISTEN, manifests=build_database()) as first:
        await first.client.wait_for("statefulset/db")
        await store.delete(LIVENESS_KEY_PREFIX, prefix=True)
        async with Cluster(store=store, nodes=0) as second:
            await second.client.wait_for("node/a", lambda node: is_node_ready(node) and not node.spec.taints)
            await second.client.wait_for("statefulset/db")


@pytest.mark.parametrize("observer", ["runs already", "starts later"])
async def test_nothing_of_a_stopped_control_plane_is_ready(store, tmp_path, observer):
    other = Cluster(store=store, nodes=0)
    async with AsyncExitStack() as stack:
        async with Cluster(store=store, data_dir=tmp_path, manifests=build_database()) as first:
            await first.client.wait_for("statefulset/db")
            if observer == "runs already":
                await stack.enter_async_context(other)
                assert is_pod_ready(await other.client.get("pod/db-0"))
        if observer == "starts later":
            await stack.enter_async_context(other)
        assert not (await other.client.get("statefulset/db")).status.ready_replicas
        assert not is_pod_ready(await other.client.get("pod/db-0"))
        assert not is_node_ready(await other.client.get("node/node-0"))


@asynccontextmanager
async def run_standalone_node(cluster, name="a", **options):
    async with AsyncExitStack() as stack:
        transport = HTTPTransport(cluster.kubeconfig().connection())
        stack.push_async_callback(transport.aclose)
        async with ActorSystem(clock=SystemClock()) as system:
            config = KubeletConfig(node_name=name, node_lease_duration_seconds=4)
            await start_node(system, transport, stack, config, 0, **options)
            await cluster.client.wait_for("node", name)
            yield system


async def test_a_standalone_node_keeps_a_volume_until_that_is_deleted(tmp_path, capsys):
    database = Database()
    options = {"folder": tmp_path, "rules": build_rules(database.programs)}
    async with Cluster(nodes=0, listen=LISTEN, manifests=build_database()) as cluster:
        client = cluster.client
        async with run_standalone_node(cluster, **options):
            assert await database.count_rows_at_next_start() == 1
            await client.wait_for("pod/db-0")
        assert not is_pod_ready(await client.get("pod/db-0"))
        assert not is_node_ready(await client.get("node/a"))
        async with run_standalone_node(cluster, **options | {"folder": tmp_path / "other"}):
            assert "no files for default/data-db-0" in capsys.readouterr().err
            assert "move them to" in await wait_for_missing_files(cluster, "db-0")
        async with run_standalone_node(cluster, **options):
            assert await database.count_rows_at_next_start() == 2
            assert "no files" not in capsys.readouterr().err
            await client.delete("statefulset/db")
            await client.delete("pvc/data-db-0")
            await wait_until(lambda: not list(tmp_path.glob("persistent_volumes/*")))


async def test_a_standalone_node_shares_its_name_with_no_other_process():
    nodes = [KubeletConfig(node_name="own", node_lease_duration_seconds=4)]
    async with Cluster(nodes=nodes, listen=LISTEN) as cluster, run_standalone_node(cluster):
        for name in ("a", "own"):
            with pytest.raises(NodeError, match=f"the node {name} runs in another process"):
                async with run_standalone_node(cluster, name):
                    pass
        with pytest.raises(ConfigurationError, match="the node a runs in another process"):
            await cluster.add_node("a")


async def test_a_standalone_node_yields_to_a_new_owner_and_replaces_a_silent_one(monkeypatch):
    monkeypatch.setattr("kube.cluster.ownership.node_owner.SILENCE_SECONDS", 0)
    async with Cluster(nodes=0, listen=LISTEN) as cluster:
        async with run_standalone_node(cluster) as system:
            await cluster.client.patch("node", "a", {"metadata": {"annotations": {OWNER: "1@elsewhere:"}}})
            with pytest.raises(UnrecoverableError, match="has taken over the node a"):
                await asyncio.wait_for(system.wait(), 60)
        assert is_node_ready(await cluster.client.get("node/a"))
        async with run_standalone_node(cluster):
            assert "elsewhere" not in (await cluster.client.get("node/a")).metadata.annotations[OWNER]


async def test_a_control_plane_stops_a_node_that_a_standalone_node_has_taken(monkeypatch, caplog):
    monkeypatch.setattr("kube.cluster.ownership.node_owner.SILENCE_SECONDS", 0)
    async with Cluster(nodes=[*NAMED, KubeletConfig(node_name="b")], listen=LISTEN) as cluster:
        async with run_standalone_node(cluster, "other"), run_standalone_node(cluster):
            await wait_until(lambda: set(cluster.nodes) == {"b"})
        await cluster.add_node("a")
        assert set(cluster.nodes) == {"a", "b"}
        assert caplog.text.count("stops here") == 1
