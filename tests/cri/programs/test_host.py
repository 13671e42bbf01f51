"""Programs leave their host alone."""

import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from kube import Cluster, ImageRule
from kube.cri.programs.directories import PodDirectories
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
