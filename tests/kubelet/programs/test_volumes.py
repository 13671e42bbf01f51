"""The volumes of programs that run on the host."""

import asyncio
import os
from contextlib import closing
from functools import partial
from types import SimpleNamespace

import msgspec
import pytest

from kube.api.helpers.volumes import LOCAL_PATH
from kube.api.types.core_v1 import Pod
from kube.cri.programs.directories import PodDirectories
from kube.kubelet.container import VolumeError
from kube.kubelet.containers.downward import PodRuntimeInfo
from kube.kubelet.programs.volumes import HostProgramVolumeManager, open_provisioned_volumes
from tests.clock import FakeClock
from tests.cri.programs.workloads import build_pod

READER = SimpleNamespace(clock=FakeClock())


def build(source, **mount):
    pod = build_pod(
        spec={"volumes": [{"name": "v", **source}]},
        volumeMounts=[{"name": "v", "mountPath": "/data", **mount}],
    )
    pod["metadata"]["uid"] = "pod"
    return msgspec.convert(pod, Pod)


def list_host_paths(source, **mount):
    pod, manager = build(source, **mount), HostProgramVolumeManager(PodDirectories(), None, None, READER)
    return [each.host_path for each in manager.mount_host_paths(pod.spec.containers[0], pod)]


def test_a_host_path_is_created_only_on_request_and_never_touched_again(tmp_path):
    file = tmp_path / "file"
    plain, creating = ({"hostPath": {"path": str(file), "type": each}} for each in ("", "FileOrCreate"))
    assert list_host_paths({"emptyDir": {}}) == list_host_paths(creating, subPathExpr="$(A)") == []
    with pytest.raises(ValueError, match="does not exist on this machine"):
        list_host_paths(plain)
    assert list_host_paths(creating) == [str(file)]
    os.utime(file, (1e9, 1e9))
    list_host_paths(creating)
    assert file.stat().st_mtime == 1e9


async def test_an_ephemeral_volume_needs_a_bound_claim_that_its_pod_controls(tmp_path):
    async def set_up(*, controller=True, volume_name="pv", has_claim_ref=True):
        owners = [{"uid": "pod", "controller": controller}]
        reference = {"uid": "claim"} if has_claim_ref else None
        objects = {
            "web-v": {
                "metadata": {"uid": "claim", "ownerReferences": owners},
                "spec": {"volumeName": volume_name},
            },
            "pv": {"spec": {"claimRef": reference, "hostPath": {"path": f"{LOCAL_PATH}/pvc-1"}}},
        }
        client = SimpleNamespace(
            get=lambda kind, name, **_: asyncio.sleep(0, msgspec.convert(objects[name], kind)),
            patch=lambda *_, **__: asyncio.sleep(0),
        )
        with closing(PodDirectories(tmp_path)) as directories:
            manager = HostProgramVolumeManager(
                directories, partial(open_provisioned_volumes, directories), client, READER
            )
            await manager.set_up_all_volumes(
                PodRuntimeInfo(build({"ephemeral": {}}), (), "", {}, False), None
            )
        return manager

    for changes in ({"controller": False}, {"volume_name": ""}, {"has_claim_ref": False}):
        with pytest.raises(VolumeError, match=r"not created for this pod|is not bound"):
            await set_up(**changes)
    assert not (await set_up()).substituted
    assert (tmp_path / "persistent_volumes" / "pvc-1").is_dir()
