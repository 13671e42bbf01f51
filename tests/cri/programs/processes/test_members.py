"""No process outlives its container. ``.ci/like-macos`` runs these tests with the marks of macOS."""

import stat
import sys
from uuid import uuid4

import psutil
import pytest

from kube import Cluster, ImageRule
from kube.base.process.child import start_process
from tests.cri.programs.workloads import build_pod
from tests.platforms import needs
from tests.store.waiting import until

pytestmark = needs.shell

PROGRAM = """
import os, subprocess, sys, time
if os.fork() == 0:
    subprocess.Popen(["/bin/sleep", "600." + sys.argv[2]], start_new_session=True, **eval(sys.argv[1]))
    os._exit(0)
time.sleep(600)
"""
HOST = """
import asyncio, sys, kube
async def main():
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}}
    pod["spec"] = {"containers": [{"name": "a", "image": "web"}]}
    async with kube.Cluster(runtime="simulated", programs=[kube.ImageRule(image="web", command=sys.argv[1:])], manifests=pod):
        await asyncio.sleep(600)
asyncio.run(main())
"""
LOSSES = {
    "files": "{}",
    "environment": "dict(env={}, close_fds=False)",
}


@pytest.fixture
def tag():
    return str(uuid4().int % 10**9)


async def wait_for_daemons(tag, count):
    def count_daemons():
        return sum(f"600.{tag}" in (each.info["cmdline"] or ()) for each in psutil.process_iter(["cmdline"]))

    await until(lambda: count_daemons() == count, pause=0.05)


@pytest.mark.parametrize("loss", LOSSES)
async def test_a_daemon_ends_with_its_container_although_it_drops_what_it_inherited(loss, tag):
    rule = ImageRule(image="web", command=[sys.executable, "-c", PROGRAM, LOSSES[loss], tag])
    async with Cluster(programs=[rule], manifests=[build_pod("a"), build_pod("b")]) as cluster:
        await wait_for_daemons(tag, 2)
        await cluster.client.delete("pod/a")
        await cluster.client.wait_for_deletion("pod/a")
        await wait_for_daemons(tag, 1)
    await wait_for_daemons(tag, 0)


async def test_marks_leave_no_unreadable_file_in_the_data_directory(tag, tmp_path):
    rule = ImageRule(image="web", command=[sys.executable, "-c", PROGRAM, LOSSES["files"], tag])
    async with Cluster(
        programs=[rule], manifests=[build_pod("a"), build_pod("b")], data_dir=tmp_path / "data"
    ):
        await wait_for_daemons(tag, 2)
    assert [each for each in (tmp_path / "data").rglob("*") if not each.lstat().st_mode & stat.S_IRUSR] == []


async def test_a_daemon_ends_when_the_cluster_is_killed(tag):
    command = [sys.executable, "-c", PROGRAM, LOSSES["environment"], tag]
    host = await start_process(sys.executable, "-c", HOST, *command)
    try:
        await wait_for_daemons(tag, 1)
    finally:
        host.kill()
        await host.wait()
    await wait_for_daemons(tag, 0)
