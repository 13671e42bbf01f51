"""What a coroutine shares with its host, and what it doesn't. The contract has the cases that a container can referee."""

import asyncio
import logging
import os
import signal
import subprocess
import sys
import tempfile
from contextlib import closing
from importlib.util import find_spec
from pathlib import Path

import pytest

from kube import Cluster, ImageRule
from tests.cri.programs.workloads import build_pod, wait_for_message
from tests.e2e.harness import missing
from tests.platforms import needs
from tests.simulation.patches.runs import simulate

WAIT = [sys.executable, "-c", "import sys; sys.stdin.read()"]


class Steps:
    """Runs each function in a pod of its own."""

    def __init__(self, **rule):
        self.rules = [ImageRule(image="web", run=self._run_step, **rule)]
        self._steps, self._results = {}, {}

    async def _run_step(self, pod):
        try:
            self._results[pod.name] = self._steps[pod.name](pod)
        except OSError as error:
            self._results[pod.name] = error.strerror

    async def run(self, cluster, step, spec=None, **container):
        name = f"pod-{len(self._steps)}"
        self._steps[name] = step
        await cluster.client.apply(
            build_pod(name, spec={"restartPolicy": "Never", **(spec or {})}, **container)
        )
        await cluster.client.wait_for("pod", name, "Succeeded")
        return self._results[name]


@pytest.fixture(autouse=True)
def _working_directory(tmp_path, monkeypatch):
    (tmp_path / "work/kept").mkdir(parents=True)
    monkeypatch.chdir(tmp_path / "work")


async def test_coroutines_share_the_hosts_files_and_their_writable_mounts(tmp_path):
    (tmp_path / "work/of-host").write_text("host")
    steps = Steps(mounts={"/kept": "kept"}, writable_mounts=["/kept"])
    paths = [Path("of-host"), tmp_path / "elsewhere", Path("kept/a"), Path("own")]
    async with Cluster(programs=steps.rules) as cluster:
        await steps.run(cluster, lambda _: [each.write_text("first") for each in paths])
        *shared, own = [await steps.run(cluster, lambda _, path=each: path.read_text()) for each in paths]
        assert await steps.run(cluster, lambda pod: pod.path("/kept/a").read_text()) == "first"
    assert shared == ["first"] * 3
    assert "writableMounts" in own
    assert (tmp_path / "work/own").read_text() == "first"


@needs.extended_attributes
async def test_a_file_outside_of_a_volume_is_refused_again_when_the_test_is_repeated():
    for text in ("first", "second"):
        steps = Steps()
        async with Cluster(programs=steps.rules) as cluster:
            await steps.run(cluster, lambda _, text=text: Path("own").write_text(text))
            assert "writableMounts" in await steps.run(cluster, lambda _: Path("own").read_text())


@pytest.mark.long
def test_virtual_time_keeps_the_files_of_a_writable_mount():
    steps = Steps(mounts={"/kept": "kept"}, writable_mounts=["/kept"])

    async def check(kube_cluster):
        await steps.run(kube_cluster, lambda pod: pod.path("/kept/a").write_text("first"))
        assert await steps.run(kube_cluster, lambda pod: pod.path("/kept/a").read_text()) == "first"

    simulate(check, programs=steps.rules)


async def test_a_read_only_root_leaves_a_volume_at_tmp_and_the_hosts_log_writable(tmp_path):
    def write(_):
        logger.warning("written")
        with tempfile.TemporaryDirectory():
            return "done"

    steps, logger = Steps(), logging.Logger("host")  # noqa: LOG001  # no other test sees it
    locked = {"securityContext": {"readOnlyRootFilesystem": True}}
    volume = {"volumes": [{"name": "v", "emptyDir": {}}]}
    tempfile.gettempdir()
    with closing(logging.FileHandler(tmp_path / "log", delay=True)) as handler:
        logger.addHandler(handler)
        async with Cluster(programs=steps.rules) as cluster:
            assert "has readOnlyRootFilesystem" in await steps.run(cluster, write, **locked)
            mounts = [{"name": "v", "mountPath": "/tmp"}]
            assert await steps.run(cluster, write, volume, volumeMounts=mounts, **locked) == "done"
    assert (tmp_path / "log").read_text() == "written\n" * 2


@pytest.mark.skipif(sys.platform == "win32", reason="Windows has no harmless signal")
async def test_a_coroutine_signals_only_the_processes_that_it_has_started_or_was_given():
    def signal_both(_):
        with subprocess.Popen(WAIT, stdin=subprocess.PIPE) as own:
            os.kill(own.pid, signal.SIGCONT)
            decoy.send_signal(signal.SIGCONT)
            sent.append(True)
            os.kill(decoy.pid, signal.SIGCONT)

    steps, sent = Steps(), []
    with subprocess.Popen(WAIT, stdin=subprocess.PIPE) as decoy:  # noqa: ASYNC220  # it starts at once
        async with Cluster(programs=steps.rules) as cluster:
            assert await steps.run(cluster, signal_both) == "No such process in this container"
            assert "raise SystemExit" in await steps.run(
                cluster, lambda _: os.kill(os.getpid(), signal.SIGCONT)
            )
    assert sent


async def test_each_coroutine_has_its_own_variables_and_the_host_keeps_its_own(monkeypatch):
    async def read(pod):
        await barrier.wait()
        seen[pod.name] = os.getenv("MODE"), dict(os.environ)["OF_HOST"], os.environ["PATH"]
        await barrier.wait()

    monkeypatch.setenv("MODE", "host")
    monkeypatch.setenv("OF_HOST", "shared")
    before, storage, seen, barrier = dict(os.environ), os.environ._data, {}, asyncio.Barrier(3)
    pods = [
        build_pod(
            name,
            spec={"restartPolicy": "Never"},
            env=[{"name": each, "value": name} for each in ("MODE", "PATH")],
        )
        for name in "ab"
    ]
    async with Cluster(programs={"web": read}, manifests=pods):
        await barrier.wait()
        assert dict(os.environ) == before
        await barrier.wait()
    assert seen == {name: (name, "shared", before["PATH"]) for name in "ab"}
    assert os.environ._data is storage


VOLUME = {"volumes": [{"name": "v", "emptyDir": {}}]}


async def test_a_mount_path_in_the_code_is_refused_instead_of_reaching_the_hosts_files(tmp_path):
    (tmp_path / "data").mkdir()
    steps, mounts = Steps(), [{"name": "v", "mountPath": str(tmp_path / "data")}]
    async with Cluster(programs=steps.rules) as cluster:
        for step in (
            lambda _: (tmp_path / "data/a").write_text("a"),
            lambda _: (tmp_path / "data/b").read_text(),
        ):
            assert "through pod.path" in await steps.run(cluster, step, VOLUME, volumeMounts=mounts)
    assert not list((tmp_path / "data").iterdir())


async def test_pods_do_not_share_the_files_of_their_volumes_at_tmp(tmp_path, monkeypatch):
    (tmp_path / "scratch").mkdir()
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path / "scratch"))
    steps, file = Steps(), tmp_path / "scratch/a"
    pod = {"spec": VOLUME, "volumeMounts": [{"name": "v", "mountPath": "/tmp"}]}
    async with Cluster(programs=steps.rules) as cluster:
        assert await steps.run(cluster, lambda _: file.write_text("a") and file.read_text(), **pod) == "a"
        assert "another container has written" in await steps.run(cluster, lambda _: file.read_text(), **pod)
        await wait_for_message(cluster.client, "pod-0", "is a file of your machine")


async def test_a_file_outside_of_a_volume_does_not_outlast_the_clusters_restart(tmp_path):
    steps = Steps()
    async with Cluster(programs=steps.rules, data_dir=tmp_path / "data") as cluster:
        await steps.run(cluster, lambda _: Path("notes").write_text("first"))
    async with Cluster(programs=steps.rules, data_dir=tmp_path / "data") as cluster:
        assert "writableMounts" in await steps.run(cluster, lambda _: Path("notes").read_text())
        Path("notes").write_text("of the user")  # noqa: ASYNC240  # a small file
        assert await steps.run(cluster, lambda _: Path("notes").read_text()) == "of the user"


@pytest.mark.long
@pytest.mark.parametrize("is_virtual", [False, True])
def test_the_thread_of_aiosqlite_obeys_a_read_only_root(is_virtual):
    if find_spec("aiosqlite") is None:
        missing("dev-libraries", "pip install -e '.[dev-libraries]'")
    import aiosqlite  # optional

    async def write(_):
        with pytest.raises(aiosqlite.OperationalError):
            async with aiosqlite.connect("a.db") as database:
                await database.execute("CREATE TABLE a (b)")

    async def check(kube_cluster):
        await kube_cluster.client.wait_for("pod/web", "Succeeded")

    async def run():
        async with Cluster(programs={"web": write}, manifests=[pod]) as cluster:
            await check(cluster)

    pod = build_pod(spec={"restartPolicy": "Never"}, securityContext={"readOnlyRootFilesystem": True})
    if is_virtual:
        simulate(check, programs={"web": write}, manifests=[pod])
    else:
        asyncio.run(run())
    assert not Path("a.db").exists()
