"""A database never starts on an volume that has turned empty."""

import asyncio
import re
from contextlib import AsyncExitStack
from pathlib import Path

import pytest

from kube import Cluster, ConfigurationError, ImageRule, KubeletConfig, write_kubeconfig
from kube.actors import ActorSystem
from kube.client.http.transport import HTTPTransport
from kube.cluster.nodes.standalone import start_node
from kube.cluster.programs import ClusterPrograms
from tests.cri.programs.workloads import wait_for_message
from tests.e2e.harness import first_kubectl
from tests.integration.shared_store.database import Database, build_database, wait_for_missing_files

pytestmark = pytest.mark.long

GUIDE = Path(__file__).parents[3] / "docs/guides/store.md"


@pytest.fixture
def database():
    return Database()


@pytest.fixture
def machine(store, tmp_path, database):
    def create(name, **settings):
        return Cluster(store=store, data_dir=name and tmp_path / name, programs=database.programs, **settings)

    return create


async def write_first_rows(cluster, database, **options):
    for name in ("db", "second"):
        await cluster.client.apply(build_database(name, **options))
        assert await database.count_rows_at_next_start() == 1


async def delete_node(cluster, name):
    await cluster.client.delete("node", name)
    for pod in ("db-0", "second-0"):
        await cluster.client.delete("pod", pod, grace_period_seconds=0)


async def test_the_guides_procedure_discards_one_volume_and_the_directory_returns_with_the_other(
    machine, database, tmp_path, caplog
):
    async def run_commands(block):
        for line in block.splitlines():
            arguments = ["--kubeconfig", tmp_path / "config", "--cache-dir", tmp_path, *line.split()[1:]]
            process = await asyncio.create_subprocess_exec(first_kubectl(), *arguments)
            assert await process.wait() == 0

    section = GUIDE.read_text(encoding="utf-8").partition("## A lost machine")[2]
    remove, discard = re.findall(r"```sh\n(.*?)```", section, re.DOTALL)
    async with machine("lost") as lost:
        await write_first_rows(lost, database)
    async with machine("other", listen=("127.0.0.1", 0)) as other:
        write_kubeconfig(tmp_path / "config", other.kubeconfig())
        await run_commands(remove)
        async with machine("replacement") as replacement:
            assert set(replacement.nodes) == {"node-2"}
            message = await wait_for_missing_files(other, "db-0")
            assert str(tmp_path / "lost") in message
            assert "start node-0 again with its data directory" in message
            assert message.endswith(discard.strip())
            await run_commands(discard)
            assert await database.count_rows_at_next_start() == 1
            (tmp_path / "lost").rename(tmp_path / "backup")
            async with machine("backup") as returned:
                assert set(returned.nodes) == {"node-0"}
                assert await database.count_rows_at_next_start() == 2
    assert re.search(r"data without a PersistentVolume is kept.*data-db-0", caplog.text)


async def test_a_name_is_refused_until_the_last_volume_that_is_bound_to_it_is_deleted(machine, database):
    async with machine("lost", nodes=[KubeletConfig(node_name="a")]) as lost:
        await write_first_rows(lost, database)
    async with machine("other") as other:
        await delete_node(other, "a")
        for name in ("db", "second"):
            with pytest.raises(
                ConfigurationError, match=r"volumes are bound to the node a.*delete their PVCs"
            ):
                await other.add_node("a")
            volume = (await other.client.get(f"pvc/data-{name}-0")).spec.volume_name
            await other.client.delete("statefulset", name)
            await other.client.delete(f"pvc/data-{name}-0")
            await other.client.wait_for_deletion("pv", volume)
        await other.add_node("a")


async def test_a_directory_that_returns_without_its_added_node_says_how_to_get_the_volumes(
    machine, database, caplog
):
    async with machine("other") as other:
        async with machine("lost") as lost:
            await lost.add_node("a")
            await write_first_rows(lost, database, node="a")
        await delete_node(other, "a")
        async with machine("lost") as returned:
            assert caplog.text.count("are here, but its node a is not: add a node of that name") == 2
            await returned.add_node("a")
            assert [await database.count_rows_at_next_start() for _ in range(2)] == [2, 2]


@pytest.mark.parametrize("kind", ["ReadWriteOnce", "ReadWriteMany", "of release 0.8.0"])
async def test_pods_wait_until_missing_files_are_moved_back(machine, database, tmp_path, monkeypatch, kind):
    monkeypatch.setattr("kube.kubelet.pods.kuberuntime.RETRY_SECONDS", 0.2)
    is_old = kind == "of release 0.8.0"
    async with machine("data") as cluster:
        await write_first_rows(cluster, database, access="ReadWriteOnce" if is_old else kind)
        if is_old:
            for name in ("data-db-0", "data-second-0"):
                await cluster.client.patch(
                    "pvc", name, {"status": {"conditions": None}}, subresource="status"
                )
    folder = tmp_path / "data/nodes/persistent_volumes"
    folder.rename(tmp_path / "away")
    async with machine("data") as cluster:
        for pod in ("db-0", "second-0"):
            [files] = tmp_path.glob(f"away/*{pod}")
            assert f"{folder / files.name}. To discard" in await wait_for_missing_files(cluster, pod)
            files.rename(folder / files.name)
            assert await database.count_rows_at_next_start() == 2


async def test_a_pod_gets_no_volume_whose_files_would_be_lost(machine):
    async with machine(None, manifests=build_database("db")) as cluster:
        await wait_for_message(cluster.client, "db-0", "pass --data-dir or data_dir too")
        assert (await cluster.client.get("pod/db-0")).status.phase == "Pending"


async def test_pods_whose_files_were_temporary_wait(machine, database, monkeypatch):
    monkeypatch.setattr(ClusterPrograms, "_require_data_dir", lambda _: None)  # as release 0.11.0 allowed
    async with machine(None) as cluster:
        await write_first_rows(cluster, database)
    async with machine("new") as cluster:
        for pod in ("db-0", "second-0"):
            assert "kubectl delete" in await wait_for_missing_files(cluster, pod)
        assert database.has_no_new_start()


async def test_pods_that_move_away_from_the_files_of_a_shared_volume_wait(machine, database):
    async with machine("lost") as lost:
        await write_first_rows(lost, database, access="ReadWriteMany")
    async with machine("other") as other:
        await delete_node(other, "node-0")
        for pod in ("db-0", "second-0"):
            assert "kubectl delete" in await wait_for_missing_files(other, pod)
        assert database.has_no_new_start()


@pytest.mark.parametrize("has_directory", [False, True])
async def test_a_standalone_node_gives_pods_volumes_only_if_it_keeps_their_files(
    database, tmp_path, has_directory
):
    rules = [ImageRule(image=image, run=program) for image, program in database.programs.items()]
    folder = tmp_path if has_directory else None
    async with Cluster(nodes=0, listen=("127.0.0.1", 0)) as cluster, AsyncExitStack() as stack:
        transport = HTTPTransport(cluster.kubeconfig().connection())
        stack.push_async_callback(transport.aclose)
        async with ActorSystem() as system:
            await start_node(
                system, transport, stack, KubeletConfig(node_name="far"), 0, folder=folder, rules=rules
            )
            for name in ("db", "second"):
                await cluster.client.apply(build_database(name))
                if has_directory:
                    assert await database.count_rows_at_next_start() == 1
                else:
                    await wait_for_message(cluster.client, f"{name}-0", "would be lost when this node stops")
                    assert (await cluster.client.get(f"pod/{name}-0")).status.phase == "Pending"
