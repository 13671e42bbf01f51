"""PersistentVolumes whose directories the user provides to a real node."""

import asyncio
import os
import shutil
import subprocess

import pytest

from kube import Cluster
from kube.kubelet.volumes.plugins.claim import resolve_pvc
from tests.platforms import needs

pytestmark = needs.shell

MANIFEST = """
apiVersion: v1
kind: PersistentVolume
metadata: {name: own}
spec:
  %s: {path: "%s"}
  accessModes: [ReadWriteOnce]
  capacity: {storage: 1Mi}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: disk, operator: Exists}]}]}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {storageClassName: "", accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
"""


async def run(*command):
    return await asyncio.to_thread(subprocess.check_output, command)


async def mount(cluster):
    return (await resolve_pvc(cluster.reader, "default", "data", run, None, pod_name="db")).warning


@pytest.mark.parametrize("kind", ["hostPath", "local"])
async def test_pods_are_warned_only_while_a_used_directory_has_lost_its_files(tmp_path, kind):
    disk = tmp_path / "disk"
    disk.mkdir()
    os.utime(disk, (0, 0))  # the file system's clock may not tick during the test
    async with Cluster(nodes=0, manifests=MANIFEST % (kind, disk)) as cluster:
        await cluster.client.wait_for("pvc/data", "Bound")
        assert [await mount(cluster), await mount(cluster)] == ["", ""]
        (disk / "table").touch()

        shutil.rmtree(disk)
        if kind == "local":
            with pytest.raises(ValueError, match=r"does not exist.*To restore.*To discard"):
                await mount(cluster)
            (disk / "lost+found").mkdir(parents=True)
        for _ in range(2):
            assert f"{disk}. To restore them" in await mount(cluster)

        (disk / "table").touch()
        assert await mount(cluster) == ""
