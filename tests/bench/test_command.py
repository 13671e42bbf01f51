"""`kube bench` as a process."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from kube.bench.http.target import RUN_LABEL
from tests.bench.manifests import obj, save
from tests.e2e.harness import REPOSITORY

pytestmark = pytest.mark.long


def test_run_and_compare_work_without_the_projects_benchmarks(server):
    shutil.copytree(REPOSITORY / "kube", "site/kube")
    # An editable installation would still find the checkout's package.
    Path("site/benchmarks.py").write_text("raise ImportError")
    workload = save(obj("ConfigMap"))
    for arguments in (
        ["run", workload, "--runs=1", "-n", "default", f"--kubeconfig={server.kubeconfig}"],
        ["compare", "out/run-app.json", "out/run-app.json"],
    ):
        output = subprocess.check_output(
            [sys.executable, "-m", "kube.cli.main", "bench", *arguments, "--results=out"],
            env=os.environ | {"PYTHONPATH": str(Path("site").absolute())},
        )
        assert b"create: throughput" in output


@pytest.mark.parametrize("caller", ["command", "function"])
def test_a_killed_run_ends_its_load_and_cleans_up(server, caller):
    save(obj("ConfigMap"))
    options = {
        "count": 300,
        "rate": 1,
        "runs": 1,
        "namespace": "default",
        "kubeconfig": str(server.kubeconfig),
    }
    flags = [f"--{name}={value}" for name, value in options.items()]
    arguments = {
        "command": ["-m", "kube.cli.main", "bench", "run", "app.yaml", *flags],
        "function": ["-c", f"import kube; kube.run_benchmark('app.yaml', **{options!r})"],
    }
    environment = os.environ | {"TMPDIR": str(Path.cwd())}
    with subprocess.Popen(
        [sys.executable, *arguments[caller]], stderr=subprocess.PIPE, env=environment
    ) as process:
        try:
            copies = server.client.wait_for("configmaps", label_selector=RUN_LABEL, timeout=120)
        finally:
            process.kill()
    server.client.wait_for_deletion(copies[0])
