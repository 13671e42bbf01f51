"""A pod's files are private, come back after a cleanup, and go when the pod has finished."""

import asyncio
import os
import shutil
import threading
import time
from contextlib import aclosing, closing

import pytest

from kube import Cluster
from kube.base.clock import SystemClock
from kube.cri.programs import directories
from kube.cri.programs.directories import PodDirectories, remove_tree
from tests.cri.programs.workloads import build_pod, idle, wait_for_message
from tests.platforms import needs
from tests.store.waiting import until

SECRET = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "db"}, "stringData": {"word": "example"}}
VOLUMES = [{"name": "db", "secret": {"secretName": "db"}}, {"name": "scratch", "emptyDir": {}}]
MOUNTS = [
    {"name": "db", "mountPath": "/db"},
    {"name": "db", "mountPath": "/single/word", "subPath": "word"},
    {"name": "scratch", "mountPath": "/scratch"},
]
POD = build_pod(spec={"volumes": VOLUMES, "restartPolicy": "Never"}, volumeMounts=MOUNTS)
TOKEN = "/var/run/secrets/kubernetes.io/serviceaccount/token"


@pytest.fixture(autouse=True)
def shared(tmp_path, monkeypatch):
    """Takes the place of /dev/shm and of the temporary directory."""
    folder = tmp_path / "shm"
    folder.mkdir()
    folder.chmod(0o1777)
    monkeypatch.setattr(directories, "_TMPFS_DIR", folder)
    monkeypatch.setattr("tempfile.tempdir", str(folder))
    monkeypatch.setattr("kube.kubelet.runtimes.files.VOLUME_CHECK_SECONDS", 0.05)
    return folder


def clean(shared):
    for each in shared.iterdir():
        shutil.rmtree(each)


def build_cluster(pods, **settings):
    async def run(pod):
        pods.put_nowait(pod)
        await idle(pod)

    return Cluster(programs={"web": run}, manifests=[SECRET, POD], **settings)


@needs.file_modes
async def test_a_running_pod_gets_its_volumes_back_in_private_directories(shared):
    pods = asyncio.Queue()
    async with build_cluster(pods) as cluster:
        pod = await pods.get()
        paths = [pod.path(each) for each in ("/db/word", "/single/word", "/scratch", TOKEN)]
        await cluster.settled(0.1, timeout=300)
        clean(shared)
        await wait_for_message(cluster.client, "web", "set up again")
        assert all(each.exists() for each in paths)
        assert paths[0].read_text() == paths[1].read_text() == "example"
        assert {each.stat().st_mode & 0o777 for each in shared.iterdir()} == {0o700}
        paths[0].resolve().unlink()
        await until(paths[0].exists, pause=0.01)


@pytest.mark.usefixtures("real_node")
async def test_a_running_process_sees_restored_volumes_at_their_mount_paths(shared):
    script = f"while sleep 0.1; do cd / && test -s {TOKEN[1:]} && cat db/word single/word && echo; done"
    rules = {"web": ["sh", "-c", script]}

    async def wait_for_line(text):
        async with asyncio.timeout(300), aclosing(cluster.client.follow_logs("web")) as lines:
            while await anext(lines) != text:
                pass

    async with Cluster(programs=rules, manifests=[SECRET, POD]) as cluster:
        await cluster.client.wait_for("pod/web", timeout=300)
        await wait_for_line("exampleexample")
        clean(shared)
        await wait_for_message(cluster.client, "web", "set up again")
        await cluster.client.patch("secret", "db", {"stringData": {"word": "new"}})
        await wait_for_line("newexample")


@needs.file_modes
def test_a_directory_that_was_opened_up_becomes_private_again(tmp_path):
    with closing(PodDirectories(tmp_path / "kept")) as own:
        for ensure in (lambda: own.pod_tmpfs_dir("a").parent, own.ensure_volumes_dir, own.ensure_logs_dir):
            ensure().chmod(0o755)
            assert ensure().stat().st_mode & 0o777 == 0o700


@needs.file_modes
def test_a_directory_that_now_belongs_to_another_user_is_not_used(monkeypatch):
    with closing(PodDirectories()) as own:
        first = own.pod_tmpfs_dir("a")
        other = os.geteuid() + 1
        monkeypatch.setattr(os, "geteuid", lambda: other)
        assert not own.is_intact(str(first))
        assert own.pod_tmpfs_dir("a") != first
    assert first.parent.exists()


async def test_a_token_is_renewed_after_the_machine_has_slept():
    class SleepyClock(SystemClock):
        slept = 0

        def now(self):
            return time.time() + self.slept

    pods, clock = asyncio.Queue(), SleepyClock()
    async with build_cluster(pods, clock=clock) as cluster:
        file = (await pods.get()).path(TOKEN)
        await cluster.settled(0.1, timeout=300)
        before = file.read_text()
        clock.slept = 8 * 3600
        await until(lambda: file.read_text() != before, pause=0.01)


async def test_a_finished_pod_keeps_only_its_log_and_its_status(shared):
    async def run(pod):
        pod.path("/scratch/file").write_text("scratch")
        pod.path("/dev/termination-log").write_text("goodbye")
        pod.log("hello")

    async with Cluster(programs={"web": run}, manifests=[SECRET, POD]) as cluster:
        pod = await cluster.client.wait_for("pod/web", "Succeeded")
        assert {each.suffix or each.name for each in shared.rglob("*") if each.is_file()} == {"owner", ".log"}
        assert pod.status.container_statuses[0].state.terminated.message == "goodbye"
        assert await cluster.client.logs(pod) == "hello\n"
        await cluster.client.delete(pod)
        await until(lambda: not list(shared.rglob("*.log")), pause=0.01)


async def test_pods_without_programs_need_no_directory(shared):
    async with Cluster(programs={"other": idle}, manifests=[SECRET, POD]) as cluster:
        await cluster.client.wait_for("pod/web", lambda pod: pod.status.phase != "Pending")
        await cluster.client.logs("web")
        await cluster.client.delete("pod/web")
        await cluster.client.wait_for_deletion("pod/web")
        assert not list(shared.iterdir())


@pytest.mark.parametrize(("files", "is_inline"), [(2, True), (400, False)])
def test_only_a_few_files_of_a_pod_are_deleted_on_the_event_loop(tmp_path, monkeypatch, files, is_inline):
    threads = []

    def record_removal(folder):
        threads.append(threading.current_thread())
        remove_tree(folder)

    monkeypatch.setattr("kube.cri.programs.directories.remove_tree", record_removal)
    with closing(PodDirectories(tmp_path)) as directories:
        removed, other = map(directories.ensure_pod_dir, ("first", "second"))
        (removed / "volume").mkdir()
        for number in range(files):
            (removed / "volume" / str(number)).touch()
        directories.remove_pod("first")
        assert not removed.exists()
    assert list(other.parent.iterdir()) == [other]
    assert (threading.current_thread() in threads) == is_inline


async def test_a_restarted_kubelet_applies_the_changes_that_it_has_missed():
    async def remember(pod):
        paths.append(pod.path("/db/word"))
        await idle(pod)

    paths = []
    async with Cluster(programs={"web": remember}, manifests=[SECRET, POD]) as cluster:
        await cluster.client.wait_for("pod/web")
        kubelet = next(each for each in cluster.system.walk_cells() if each.path == "/kubelet-node-0")
        kubelet.fail(RuntimeError("a crash"))
        await cluster.client.patch("secret/db", {"stringData": {"word": "changed"}})
        async with asyncio.timeout(30):
            await until(lambda: paths[0].read_text() == "changed", pause=0.01)
