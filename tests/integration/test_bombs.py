"""No small file or request takes much memory or time, or ends with a traceback."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.integration.bombs import READERS

pytestmark = [pytest.mark.long, pytest.mark.skipif(sys.platform != "linux", reason="the limits are Linux's")]


@pytest.mark.parametrize("reader", [*READERS, "server"])
def test_an_input_that_expands_is_read_or_refused_within_limits(reader: str) -> None:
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
