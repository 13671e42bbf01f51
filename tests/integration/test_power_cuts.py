"""What is reported as saved survives a power failure."""

import os
import shutil
import subprocess
import sys

import pytest

from tests.integration import power_cuts


@pytest.mark.skipif(
    not (shutil.which("mkfs.ext4") and os.access("/dev/loop-control", os.W_OK) and os.geteuid() == 0),
    reason="this needs root, loop devices and mkfs.ext4",
)
@pytest.mark.usefixtures("real_node")
def test_volumes_logs_and_keys_are_on_the_disk_when_they_are_reported(tmp_path):
    command = ["unshare", "--mount", sys.executable, "-P", power_cuts.__file__]
    result = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr
