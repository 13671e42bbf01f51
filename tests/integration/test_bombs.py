"""No small file or request takes much memory or time, or ends with a traceback."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

import kube
from tests.cri.gate import require_user_namespaces
from tests.integration.bombs import READERS

pytestmark = [pytest.mark.long, pytest.mark.skipif(sys.platform != "linux", reason="the limits are Linux's")]


@pytest.mark.parametrize("reader", [*READERS, "server"])
def test_an_input_that_expands_is_read_or_refused_within_limits(reader: str) -> None:
    if reader == "layer":
        require_user_namespaces()
    ended = subprocess.run(
        [sys.executable, "-m", "tests.integration.bombs", reader],
        cwd=Path(__file__).parents[2],
        env={
            **os.environ,
            "MALLOC_ARENA_MAX": "2",
            "OPENBLAS_NUM_THREADS": "1",
        },  # each core would map memory
        capture_output=True,
        text=True,
        check=False,
    )
    assert (ended.returncode, ended.stdout) == (0, ""), ended.stderr[-2000:]


@pytest.mark.long
async def test_a_snapshot_that_compresses_a_thousandfold_is_no_bomb(tmp_path):
    async with kube.Cluster(nodes=0, controllers=(), scheduler=False) as cluster:
        for number in range(70):
            metadata, data = {"name": f"a{number}"}, {"a": " " * 1_000_000}
            await cluster.client.create(
                {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}
            )
        snapshot = await cluster.snapshot()
    snapshot.save(tmp_path / "file")
    assert bytes(kube.Snapshot.load(tmp_path / "file")) == bytes(snapshot)
