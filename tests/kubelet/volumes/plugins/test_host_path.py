"""The check of a hostPath's type says what it has found."""

import asyncio
import sys

import pytest

from kube.api.types.core_v1 import HostPathVolumeSource
from kube.kubelet.volumes.plugins.host_path import ensure_host_path

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="needs a POSIX shell")


async def run(*command):
    process = await asyncio.create_subprocess_exec(*command, stdout=asyncio.subprocess.PIPE)
    output, _ = await process.communicate()
    assert process.returncode == 0
    return output


@pytest.mark.parametrize(
    ("name", "type_", "message"),
    [
        (".", "FileOrCreate", "is not a file, it's a Directory"),
        ("file", "Socket", "is not a socket file, it's a File"),
        ("/dev/null", "BlockDevice", "is not a block device, it's a CharDevice"),
        ("none", "Directory", 'is not a directory, unable to determine its type: path ".*" does not exist'),
    ],
)
async def test_a_path_of_another_type_is_refused(tmp_path, name, type_, message):
    file = tmp_path / "file"
    assert await ensure_host_path(HostPathVolumeSource(path=str(file), type="FileOrCreate"), run) == file
    with pytest.raises(ValueError, match=message):
        await ensure_host_path(HostPathVolumeSource(path=str(tmp_path / name), type=type_), run)
