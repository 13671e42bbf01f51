"""Pods cannot mount what is outside of their volumes, and leave the files of the node as they are."""

import subprocess

import pytest

from kube.api.types.core_v1 import HostPathVolumeSource, VolumeMount
from kube.kubelet.volumes.plugins.host_path import ensure_host_path
from kube.kubelet.volumes.sub_paths import resolve_sub_path
from tests.platforms import needs


@pytest.mark.parametrize("path", ["..", "../w", "a/../../w", "/etc"])
def test_a_sub_path_that_escapes_the_volume_is_rejected(path: str):
    with pytest.raises(ValueError, match="must not"):
        resolve_sub_path(VolumeMount(name="v", sub_path=path), {})
    with pytest.raises(ValueError, match="must not"):
        resolve_sub_path(VolumeMount(name="v", sub_path_expr="$(A)"), {"A": path})


def test_sub_paths_are_resolved():
    assert resolve_sub_path(VolumeMount(name="v"), {}) == ""
    assert resolve_sub_path(VolumeMount(name="v", sub_path="a/b..c"), {}) == "a/b..c"
    assert resolve_sub_path(VolumeMount(name="v", sub_path_expr="a/$(B)"), {"B": "c"}) == "a/c"
    with pytest.raises(ValueError, match=r"missing value for A, B$"):
        resolve_sub_path(VolumeMount(name="v", sub_path_expr="$(B)/$(A)/$$(C)"), {"B": ""})


@needs.file_modes
async def test_only_a_new_file_of_the_node_gets_a_mode(tmp_path):
    async def run(*command: str) -> bytes:
        return subprocess.run(command, check=True, capture_output=True).stdout  # noqa: ASYNC221  # it is short

    private, new = tmp_path / "private", tmp_path / "new"
    private.touch(0o600)
    for path in (private, new):
        assert await ensure_host_path(HostPathVolumeSource(path=str(path), type="FileOrCreate"), run) == path
    assert [path.stat().st_mode & 0o777 for path in (private, new)] == [0o600, 0o644]
    with pytest.raises(ValueError, match="new is not a directory"):
        await ensure_host_path(HostPathVolumeSource(path=str(new), type="DirectoryOrCreate"), run)
