"""An exec runs in the namespaces of its container's first process."""

import os
import subprocess

from kube.cri.programs.processes.api_access import build_launcher_command
from tests.platforms import needs

pytestmark = needs.namespaces


def test_an_exec_joins_a_process_whose_namespaces_it_already_shares(tmp_path):
    for name in ("scratch", "volume", "target"):
        (tmp_path / name).mkdir()
    join = "join", str(os.getpid()), tmp_path / "scratch", ""
    mount = tmp_path / "volume", tmp_path / "target", "ro"
    command = *build_launcher_command(), *join, *mount, "--", "readlink", "/proc/self/ns/mnt"
    assert subprocess.check_output(command, text=True).strip() == os.readlink("/proc/self/ns/mnt")  # noqa: PTH115  # the result is no path
