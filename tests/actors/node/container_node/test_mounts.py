"""Containers see later mounts of their node, and make mounts for it, as ``mountPropagation`` says."""

import json
import sys
from pathlib import Path

import pytest

if sys.platform != "linux":
    pytest.skip("real nodes need Linux", allow_module_level=True)

from kube import Cluster
from kube.actors.node.container_node import ContainerNode
from kube.api.helpers.pods import is_pod_ready
from kube.api.types.core_v1 import Pod
from kube.kubelet.volumes.sub_paths import bind_mount_sub_path, read_sub_path

MODES = ("None", "HostToContainer", "Bidirectional")


def mounts_of_host() -> str:
    return Path("/proc/self/mounts").read_text()


async def test_mounts_propagate_to_containers_that_request_it(
    cluster: Cluster, image: str, tmp_path: Path
) -> None:
    for name in ("node", "pod"):
        (tmp_path / name).mkdir()
    containers = [
        {
            "name": mode.lower(),
            "image": image,
            "command": ["sleep", "1000"],
            "securityContext": {"privileged": mode == "Bidirectional"},
            "volumeMounts": [{"name": "shared", "mountPath": "/shared", "mountPropagation": mode}],
        }
        for mode in MODES
    ]
    spec = {
        "terminationGracePeriodSeconds": 0,
        "containers": containers,
        "volumes": [{"name": "shared", "hostPath": {"path": str(tmp_path)}}],
    }
    manifest = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": spec}
    await cluster.client.create_from_manifest(json.dumps(manifest))
    pod = await cluster.client.wait_for(Pod, "web", is_pod_ready, timeout=90)
    node = cluster.nodes["node-0"]
    assert isinstance(node, ContainerNode)
    machine, runtime = node.machine.machine, node.machine.runtime
    status = await runtime.pod_status(pod.metadata.uid)
    ids = {each.name: each.id for each in status.containers}

    async def run(mode: str, *command: str) -> bytes:
        return (await runtime.exec_sync(ids[mode.lower()], command, 5)).stdout

    await machine.run("mount", "-t", "tmpfs", "of-node", str(tmp_path / "node"))
    await run("Bidirectional", "mount", "-t", "tmpfs", "of-pod", "/shared/pod")
    seen = {mode: (await run(mode, "cat", "/proc/mounts")).decode() for mode in MODES}
    found = {mode: tuple(name in mounts for name in ("of-node", "of-pod")) for mode, mounts in seen.items()}
    assert found == {"None": (False, False), "HostToContainer": (True, True), "Bidirectional": (True, True)}
    assert b"of-pod" in await machine.run("cat", "/proc/mounts")
    assert "of-node" not in mounts_of_host()
    await machine.run("umount", str(tmp_path / "node"), str(tmp_path / "pod"))


async def test_a_sub_path_cannot_escape_its_volume(cluster: Cluster, tmp_path: Path) -> None:
    node = cluster.nodes["node-0"]
    assert isinstance(node, ContainerNode)
    run, volume = node.machine.machine.run, Path("/run/volume")  # this process has another /run
    await run("sh", "-ec", "mkdir -m 711 $0; echo hello >$0/file; ln -s /etc $0/link", str(volume))
    made = await bind_mount_sub_path(volume, "new/folder", tmp_path / "places/0", run)
    assert await run("stat", "-c", "%a", str(made), str(volume / "new")) == b"711\n711\n"
    for _ in range(2):  # as after a restart of the kubelet
        assert (
            await run("cat", str(await bind_mount_sub_path(volume, "file", tmp_path / "places/1", run)))
            == b"hello\n"
        )
    assert await read_sub_path(volume, "file", 4, run) == b"hell"
    # The same place follows a part that is replaced, also by a file of another type.
    for make, kind in (("mkfifo", b"fifo\n"), ("mkdir", b"directory\n"), ("touch", b"regular empty file\n")):
        await run("sh", "-ec", f"cd $0; rm -r file; {make} {make}; ln -s {make} file", str(volume))
        assert (
            await run(
                "stat", "-c", "%F", str(await bind_mount_sub_path(volume, "file", tmp_path / "places/1", run))
            )
            == kind
        )
    await run(
        "test",
        "-p",
        str(await bind_mount_sub_path(Path("/"), "run/volume/mkfifo", tmp_path / "places/3", run)),
    )
    for path in ("mkfifo", "mkdir", "missing/file", "link/passwd"):
        with pytest.raises(ValueError, match="no such file"):
            await read_sub_path(volume, path, 4, run)
    for path in ("link", "link/new", "link/passwd", "file/new"):
        with pytest.raises(ValueError, match="failed to prepare subPath"):
            await bind_mount_sub_path(volume, path, tmp_path / "places/2", run)
    await run("test", "!", "-e", "/etc/new")
