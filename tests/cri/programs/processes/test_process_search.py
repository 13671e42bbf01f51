"""The arguments with which the original pgrep is restricted to a container's processes."""

import shutil
import subprocess
import sys
from uuid import uuid4

import pytest

from tests.platforms import needs

pytestmark = [needs.proc, pytest.mark.skipif(not shutil.which("pgrep"), reason="there is no pgrep")]

SEARCH = """
import runpy, sys
script, original, pattern, *members = sys.argv[1:]
runpy.run_path(script)["_run_pgrep"](original, [pattern], set(map(int, members)))
"""


@pytest.mark.parametrize("is_member", [True, False])
def test_a_pattern_that_ends_like_a_signal_finds_only_members(tmp_path, is_member):
    from kube.cri.programs.processes import process_search

    script = tmp_path / f"x{uuid4().int % 10**12:012}"
    script.write_text("#!/bin/sh\necho; read _")
    script.chmod(0o755)
    with subprocess.Popen([script], stdin=subprocess.PIPE, stdout=subprocess.PIPE, process_group=0) as decoy:
        decoy.stdout.readline()
        members = [str(decoy.pid)] if is_member else []
        arguments = process_search.__file__, shutil.which("pgrep"), script.name, *members
        result = subprocess.run(
            [sys.executable, "-c", SEARCH, *arguments], capture_output=True, text=True, check=False
        )
    assert (result.stdout.split(), result.stderr) == (members, "")
