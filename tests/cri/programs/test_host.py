"""Programs leave their host alone."""

import os
import subprocess
import sys
import tempfile
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace

import pytest

from kube import Cluster, ImageRule
from kube.cri.programs import directories
from kube.cri.programs.directories import PodDirectories
from kube.cri.programs.processes import watchdog_script
from kube.cri.programs.processes.members import create_mark
from tests.cri.programs.workloads import build_pod
from tests.platforms import needs


async def succeed(_):
    pass


@pytest.mark.parametrize(
    ("rule", "is_frozen"),
    [
        (ImageRule(image="web", run=succeed), False),
        (ImageRule(image="web", command=[sys.executable, "-V"]), True),
    ],
    ids=["coroutine", "command of a packaged application"],
)
async def test_a_pod_runs_without_starting_the_interpreter(rule, is_frozen, tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "executable", str(tmp_path / "missing"))
    monkeypatch.setattr(sys, "frozen", is_frozen, raising=False)
    async with Cluster(programs=[rule], manifests=build_pod(spec={"restartPolicy": "Never"})) as cluster:
        await cluster.client.wait_for("pod/web", "Succeeded")


@needs.proc
def test_only_the_directories_of_ended_processes_are_removed():
    script = (
        f"from {PodDirectories.__module__} import PodDirectories; print(PodDirectories().ensure_pod_dir('a'))"
    )
    with closing(PodDirectories()) as running, closing(PodDirectories()) as later:
        in_use = running.ensure_pod_dir("a")
        abandoned = Path(subprocess.check_output([sys.executable, "-c", script], text=True).strip())
        later.ensure_pod_dir("a")
        assert in_use.exists()
        assert not abandoned.exists()


@needs.file_modes
def test_the_directories_of_other_users_stay(tmp_path, monkeypatch):
    foreign = tmp_path / "kube-pods-foreign"
    foreign.mkdir()
    (foreign / "owner").write_text("ended")
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    monkeypatch.setattr(directories, "has_process_exited", "ended".__eq__)
    other = SimpleNamespace(st_uid=os.geteuid() + 1)
    monkeypatch.setattr(Path, "lstat", lambda path: other if path == foreign else os.lstat(path))
    with closing(PodDirectories()) as own:
        own.ensure_pod_dir("a")
    assert foreign.exists()


@pytest.mark.parametrize(
    ("platform", "expected"), [pytest.param("linux", [11], marks=needs.signals), ("win32", [])]
)
def test_the_watchdog_cleans_up_only_what_it_was_asked_to(tmp_path, monkeypatch, platform, expected):
    killed = []
    for name in ("own", "other"):
        (tmp_path / name).mkdir()
    lines = [
        f"+11 {create_mark()}",
        f"+12 {create_mark()}",
        "-12",
        f"d{tmp_path / 'own'}",
        f"?{tmp_path / 'other'}",
    ]
    monkeypatch.setattr(
        watchdog_script,
        "sys",
        SimpleNamespace(platform=platform, path=[], argv=[], stdin=SimpleNamespace(buffer=lines)),
    )
    monkeypatch.setattr(os, "killpg", lambda group, _: killed.append(group), raising=False)
    watchdog_script.main()
    assert (killed, list(tmp_path.iterdir())) == (expected, [tmp_path / "other"])


def test_a_pods_read_only_directories_are_removed():
    with closing(PodDirectories()) as own:
        folder = own.ensure_pod_dir("a")
        (folder / "cache" / "module" / "source").mkdir(parents=True)
        for path in ("cache/module", "cache"):
            (folder / path).chmod(0o500)
        own.remove_pod("a")
        assert not folder.exists()
