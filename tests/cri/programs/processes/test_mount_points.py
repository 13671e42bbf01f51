import os
import signal
import subprocess
import sys
from pathlib import Path
from uuid import uuid4

import pytest

from kube.cri.programs.processes.mount_points import MountPoints
from tests.platforms import needs
from tests.store.waiting import until

pytestmark = needs.namespaces

HOST = """
import asyncio, sys, kube
from tests.cri.programs.workloads import build_pod

async def main():
    mounts, volumes = [{"name": "v", "mountPath": sys.argv[1]}], [{"name": "v", "emptyDir": {}}]
    pod = build_pod(command=["sleep", "600"], volumeMounts=mounts, spec={"volumes": volumes})
    async with kube.Cluster(runtime="simulated", host_images=["web"], manifests=pod) as cluster:
        await cluster.client.wait_for("pod/web", timeout=300)
        print(flush=True)
        await asyncio.sleep(600)

asyncio.run(main())
"""


def test_a_mount_point_lasts_until_the_last_pod_of_any_cluster_has_ended(tmp_path):
    first, second = MountPoints(id), MountPoints(id)
    with second.hold(tmp_path / "a" / "b", is_dir=False):
        with second.hold(tmp_path / "a", is_dir=True), first.hold(tmp_path / "a" / "c", is_dir=True):
            pass
        assert list(tmp_path.rglob("*")) == [tmp_path / "a"]
    assert not any(tmp_path.iterdir())


def test_the_users_directories_stay_even_if_they_are_empty(tmp_path):
    (tmp_path / "own").mkdir()
    points = MountPoints(id)
    with points.hold(tmp_path / "own", is_dir=True), points.hold(tmp_path / "used", is_dir=True):
        (tmp_path / "used" / "file").touch()
    assert sorted(each.name for each in tmp_path.rglob("*")) == ["file", "own", "used"]


def test_nothing_is_created_in_system_directories_and_no_file_in_a_project(tmp_path):
    for path, is_dir in ((Path("/etc", f"kube-test-{uuid4()}"), True), (tmp_path / ".env", False)):
        with MountPoints(id).hold(path, is_dir=is_dir):
            assert not path.exists()


@pytest.mark.long
async def test_the_mount_points_of_a_killed_host_are_removed(real_node, tmp_path):
    path = tmp_path / "volume"
    with subprocess.Popen([sys.executable, "-c", HOST, path], stdout=subprocess.PIPE) as host:  # noqa: ASYNC220  # nothing else runs on this loop
        host.stdout.readline()
        existed = path.exists()
        os.kill(host.pid, signal.SIGKILL)
    await until(lambda: not path.exists(), pause=0.05)
    assert existed


def test_a_directory_with_files_is_neither_locked_nor_registered_for_cleanup(tmp_path):
    (tmp_path / "file").touch()
    registered = []
    with MountPoints(registered.append).hold(tmp_path, is_dir=True):
        assert registered == []
