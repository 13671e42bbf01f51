"""etcd is restored from a backup while a cluster runs on it."""

import asyncio
import subprocess
import sys

import pytest

from kube import Cluster
from tests.integration.shared_store.database import build_database
from tests.store.servers import DISTRO, etcd, etcd_tool

pytestmark = pytest.mark.long


def restore_with_bumped_revision(server, backup):
    def run(*command):
        return subprocess.run(command, check=True, capture_output=True, cwd=backup.parent).stdout

    bump = ["--bump-revision", "1000000000", "--mark-compacted"]
    restore = [etcd_tool(DISTRO), "snapshot", "restore"]
    if b"--bump-revision" not in run(*restore, "--help"):
        snapshot = [sys.executable, "-m", "kube", "store", "snapshot"]
        run(*snapshot, "restore", backup, "--data-dir", "bumped", *bump)
        backup = backup.with_name("bumped.db")
        run(*snapshot, "save", backup, "--data-dir", "bumped")
        bump = []
    server.kill()
    server.lose_data()
    names = ("--name", "--data-dir", "--initial-cluster", "--initial-advertise-peer-urls")
    run(*restore, backup, *bump, *(f"{name}={server.flag(name)}" for name in names))
    server.start()


async def test_after_a_restore_with_a_bumped_revision_the_cluster_goes_on_from_the_backup(tmp_path, request):
    server = etcd(DISTRO, tmp_path)
    server.start()
    request.addfinalizer(server.kill)
    backup = tmp_path / "backup.db"
    async with Cluster(store=f"etcd://{server.endpoint}", manifests=build_database("old")) as cluster:
        client = cluster.client
        await client.wait_for("statefulset/old")
        backup.write_bytes(b"".join([each async for each in cluster.store.snapshot()]))
        await client.delete("statefulset/old")
        await client.wait_for_deletion("pod/old-0")
        await client.apply(build_database("new"))
        await client.wait_for("statefulset/new")
        await asyncio.to_thread(restore_with_bumped_revision, server, backup)
        await client.wait_for_deletion("pod/new-0")
        await client.patch("statefulset/old", {"spec": {"replicas": 2}})
        await client.wait_for("statefulset/old", timeout=60)
        assert [each.metadata.name for each in await client.list("pods")] == ["old-0", "old-1"]
        await client.logs("old-0")  # the kubelet runs the pod that it had removed
