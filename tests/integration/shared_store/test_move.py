"""A cluster moves from its data directory to another store."""

import asyncio
import json
import re
import shutil
import subprocess
import sys
from contextlib import ExitStack

import pytest

from kube import Client, Cluster, ConfigurationError, open_store
from kube.api.helpers.pods import is_pod_ready
from kube.store import codec
from kube.store.wal.disk import DataDirectoryError
from tests.cluster.test_cluster import deployment
from tests.e2e.harness import REPOSITORY, interrupt, kube, said
from tests.integration.shared_store.database import Database, build_database
from tests.store.servers import DISTRO, Server, etcd_binary, etcd_tool, free_port

pytestmark = pytest.mark.long

KINDS = ("nodes", "pods", "statefulsets", "persistentvolumes", "persistentvolumeclaims", "configmaps")
PROGRAM = """
import asyncio

async def run(pod):
    print("rows:", (pod.path("/data") / "rows").read_text(), flush=True)
    await asyncio.Event().wait()
"""


async def list_uids(client):
    return {each.metadata.uid for kind in KINDS for each in await client.list(kind)}


async def fill_directory(path):
    database = Database()
    async with Cluster(
        data_dir=path,
        nodes=3,
        listen=("127.0.0.1", 0),
        programs=database.programs,
        manifests=build_database(),
    ) as cluster:
        await database.count_rows_at_next_start()
        await cluster.client.wait_for("statefulset/db")
        return await list_uids(cluster.client)


def test_the_move_in_the_guide_keeps_all_objects_and_files(tmp_path):
    """Only the ports differ from the guide, and the application's own options are added."""

    async def check_moved_cluster():
        async with Client.from_kubeconfig(tmp_path / "config") as client, asyncio.timeout(120):
            await client.wait_for("statefulset/db", timeout=120)
            assert await list_uids(client) == uids
            while "rows: x" not in await client.logs("db-0"):  # noqa: ASYNC110  # the process is starting
                await asyncio.sleep(0.1)

    page = (REPOSITORY / "docs/guides/store.md").read_text(encoding="utf-8")
    block = re.search(r"### Move a cluster to etcd.*?```sh\n(.*?)```", page, re.DOTALL)[1]
    port = free_port()
    programs = {"kube": [sys.executable, "-m", "kube.cli.main"], "etcdutl": [etcd_tool(DISTRO)]}
    *preparations, serve, up = (line.split() for line in block.replace("2379", str(port)).splitlines())
    uids = asyncio.run(fill_directory(tmp_path / "data"))
    (tmp_path / "rows.py").write_text(PROGRAM)
    for program, *arguments in preparations:
        subprocess.run([*programs[program], *arguments], cwd=tmp_path, check=True, capture_output=True)
    etcd = Server([etcd_binary(DISTRO), *serve[1:-1], tmp_path / serve[-1]], port, tmp_path)
    url = f"http://{etcd.endpoint}"
    etcd.add_flags(f"--listen-client-urls={url}", f"--advertise-client-urls={url}")
    etcd.add_flags(f"--listen-peer-urls=http://127.0.0.1:{free_port()}")
    etcd.start()
    with ExitStack() as stack:
        stack.callback(etcd.kill)
        running = kube(tmp_path, *up[1:], "--port=0", "--kubeconfig=config", "--program=db=rows:run")
        stack.callback(interrupt, running)
        said(running, "ready at")
        asyncio.run(check_moved_cluster())


@pytest.mark.parametrize("change", ["put", "delete"])
async def test_a_directory_whose_last_write_was_not_moved_is_refused(tmp_path, change):
    key = b"/registry/configmaps/default/kube-root-ca.crt"
    async with Cluster(data_dir=tmp_path / "data"):
        pass
    shutil.copytree(tmp_path / "data", tmp_path / "moved")
    async with open_store(tmp_path / "data") as own:
        await (own.put(b"/app/row", b"1") if change == "put" else own.delete(key))
    async with open_store(tmp_path / "moved") as store:
        with pytest.raises(DataDirectoryError, match=r"was not moved.*move store\.json"):
            await Cluster(store=store, data_dir=tmp_path / "data").start()
    async with open_store() as unrelated:
        with pytest.raises(DataDirectoryError, match=r"was not moved.*this directory first$"):
            await Cluster(store=unrelated, data_dir=tmp_path / "data").start()
    async with Cluster(data_dir=tmp_path / "data"):
        pass


async def test_without_the_directory_only_pods_without_volumes_run_again(tmp_path, caplog):
    async with Cluster(data_dir=tmp_path, manifests=[build_database(), deployment("web", 1)]) as cluster:
        await cluster.client.wait_for("statefulset/db")
        await cluster.client.wait_for("deployment/web")
    async with open_store(tmp_path) as store, Cluster(store=store) as cluster:
        await cluster.client.wait_for("deployment/web")
        assert (await cluster.client.get("pod/db-0")).spec.node_name == "node-0"
        assert "start with that --data-dir" in caplog.text
        (ready,) = filter(is_pod_ready, await cluster.client.list("pods"))
        assert (ready.metadata.name[:3], ready.spec.node_name) == ("web", "node-1")
        with pytest.raises(ConfigurationError, match="in another data directory"):
            await cluster.add_node("node-0")


async def test_the_backup_of_a_move_can_be_restored_again(tmp_path):
    async with Cluster(data_dir=tmp_path / "data"):
        pass
    for name in ("first", "second"):
        shutil.copytree(tmp_path / "data", tmp_path / name)
    for name in ("first", "second", "second"):
        async with (
            open_store(tmp_path / name) as store,
            Cluster(store=store, data_dir=tmp_path / "data") as cluster,
        ):
            assert set(cluster.nodes) == {"node-0"}


async def test_no_release_opens_the_stale_store_of_a_moved_directory(tmp_path):
    async with Cluster(data_dir=tmp_path / "data"):
        pass
    shutil.copytree(tmp_path / "data", tmp_path / "moved")
    async with open_store(tmp_path / "moved") as store, Cluster(store=store, data_dir=tmp_path / "data"):
        pass
    assert json.loads((tmp_path / "data" / "store.json").read_bytes())["format"] > codec.FORMAT
    with pytest.raises(DataDirectoryError, match="in an external store"):
        async with open_store(tmp_path / "data"):
            pass
