"""Real containers of a user without rights. Root runs tests as such a user."""

import asyncio
import os
import shutil
import site
import sys
import tempfile
from pathlib import Path

import pytest

from tests.cri.gate import refuse

TESTS = (
    "tests/cri/oci/test_runtime.py::test_a_container_sees_its_pod_and_its_image",
    "tests/cri/oci/test_runtime.py::test_a_runtime_class_chooses_the_engine",
    "tests/cri/oci/test_runtime.py::test_each_container_with_the_files_of_the_host_costs_its_node_the_same",
    "tests/cri/oci/test_host_images.py::test_a_pod_with_a_host_image_is_a_container[process]",
    "tests/cri/oci/test_host_images.py::test_a_mounted_file_keeps_its_name_for_a_program[process]",
    "tests/cri/oci/test_host_view.py",
    "tests/cli/kind/test_node_files.py",
    "tests/cluster/test_data_directory.py::test_the_files_of_a_containers_user_are_saved_deleted_and_restored",
    "tests/cri/process/test_volumes.py",
    "tests/cri/process/test_automatic.py::test_another_user_needs_subordinate_ids",
    "tests/cri/programs/test_mounts.py",
    "tests/cri/test_images.py::test_images_are_the_same_in_a_user_namespace",
    "tests/actors/node/container_node/test_host.py::test_every_user_of_a_pod_can_use_its_volumes",
)
ONE_USER_TESTS = ("tests/cri/process/test_automatic.py",)
BECOME = """
folder=$1 base=$2 packages=$3 user=$4 ids=$5
shift 5
echo "$ids" >"$folder/ids"
mount --bind "$folder/ids" /etc/subuid
mount --bind "$folder/ids" /etc/subgid
mkdir "$folder/mounted"
mount -t tmpfs more "$folder/mounted"
mount -t tmpfs seen /mnt
mkdir /mnt/base /mnt/packages /mnt/tests
mount --bind "$base" /mnt/base
mount --bind "$packages" /mnt/packages
mount --bind . /mnt/tests
cd /mnt/tests
exec setpriv --reuid "$user" --regid "$user" --clear-groups --inh-caps=-all \\
    env HOME="$folder" TMPDIR="$folder" PYTHONPATH=/mnt/tests:/mnt/packages LD_LIBRARY_PATH=/mnt/base/lib \\
    REQUIRE_NODE=rootless PYTHONDONTWRITEBYTECODE=1 PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 \\
    "/mnt/base/bin/python3" -m pytest -p asyncio -p timeout -p kube "$@"
"""
"""In a private mount namespace, the user can read Python and the tests wherever they are, and has the given subordinate IDs. The
folder has a mount of the host, so no overlay can lie over it.

The Python outside of the virtual environment may have other plugins, which must not load.
"""


@pytest.mark.parametrize(
    ("user", "ids", "tests"),
    [("65534", "65534:200000:65536", TESTS), ("65534", "", ONE_USER_TESTS), ("54321", "", ONE_USER_TESTS)],
    ids=["subordinate-ids", "no-range", "no-passwd-entry"],
)
async def test_containers_of_an_ordinary_user(real_node, user, ids, tests):
    if sys.platform != "linux" or os.geteuid() != 0:
        pytest.skip("only root can become another user")
    if shutil.which("newuidmap") is None:
        refuse("this host lacks newuidmap")
    folder = Path(tempfile.mkdtemp(prefix="kube-user-"))
    os.chown(folder, int(user), int(user))
    try:
        process = await asyncio.create_subprocess_exec(
            *("unshare", "--mount", "--propagation", "private", "sh", "-ec", BECOME, "sh"),
            *(str(folder), sys.base_prefix, site.getsitepackages()[0], user, ids),
            *("-q", "-p", "no:cacheprovider", "--basetemp", str(folder / "t"), *tests),
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.STDOUT,
        )
        output, _ = await process.communicate()
        assert process.returncode == 0, output.decode()
    finally:
        shutil.rmtree(folder, ignore_errors=True)
