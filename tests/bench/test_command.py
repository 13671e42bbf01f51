"""`kube bench` as a process."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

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
