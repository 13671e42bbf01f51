"""The folders of provisioned volumes, also those that earlier versions have made on the host."""

import shutil
from pathlib import Path

import pytest
from msgspec.structs import replace

from kube import Cluster
from kube.api.types.core_v1 import PersistentVolume, PersistentVolumeClaim
from kube.kubelet.volumes.plugins.claim import ResolvedVolume, resolve_pvc
from kube.kubelet.volumes.provisioned import ProvisionedVolumes, provisioned_directory_name

MANIFEST = """
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: soon}, provisioner: rancher.io/local-path}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {storageClassName: soon, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
"""


async def remove(path: Path) -> None:
    shutil.rmtree(path)


async def no_program(*command: str) -> bytes:
    pytest.fail(f"the node has run {command}")


@pytest.mark.parametrize("is_old", [False, True], ids=["new", "of an earlier version"])
async def test_data_stays_until_its_released_volume_is_deleted_by_its_policy(
    tmp_path: Path, is_old: bool
) -> None:
    volumes = ProvisionedVolumes(tmp_path / "own", remove, tmp_path / "var")
    async with Cluster(nodes=0) as cluster:
        client = cluster.client
        await client.create_from_manifest(MANIFEST)
        claim = await client.wait_for(
            PersistentVolumeClaim, "data", lambda each: each.status.phase == "Bound"
        )
        bound = await client.get(PersistentVolume, claim.spec.volume_name)
        folder = tmp_path / ("var" if is_old else "own") / f"pvc-{claim.metadata.uid}_default_data"
        if is_old:
            folder.mkdir(parents=True)
        found = await resolve_pvc(client, "default", "data", no_program, volumes, pod_name="db")
    assert found == ResolvedVolume(folder, read_only=False, is_managed=is_old)
    assert volumes.list_orphaned_directories([]) == ([] if is_old else [folder.name])
    assert volumes.list_orphaned_directories([folder.name]) == []

    def with_spec(volume: PersistentVolume, **changes) -> PersistentVolume:
        return replace(volume, spec=replace(volume.spec, **changes))

    released = replace(bound, status=replace(bound.status, phase="Released"))
    by_hand = replace(released, metadata=replace(released.metadata, annotations={}))
    for kept in (bound, by_hand, with_spec(released, persistent_volume_reclaim_policy="Retain")):
        await volumes.reclaim(kept)
        assert folder.exists()
    for path in ("/srv/pvc-1", "/var/local-path-provisioner/..", "/var/local-path-provisioner/pvc-1/../.."):
        assert not provisioned_directory_name(
            with_spec(released, host_path=replace(bound.spec.host_path, path=path))
        )
    await volumes.reclaim(released)
    assert not folder.exists()


async def test_a_real_node_does_not_recreate_the_directory_of_a_volume_that_has_had_files(
    tmp_path: Path,
) -> None:
    volumes = ProvisionedVolumes(tmp_path / "own", remove, tmp_path / "var", is_lasting=True)
    async with Cluster(nodes=0, manifests=MANIFEST) as cluster:
        await cluster.client.wait_for("pvc/data", "Bound")
        found = await resolve_pvc(cluster.reader, "default", "data", no_program, volumes, pod_name="db")
        found.path.rmdir()
        with pytest.raises(ValueError, match=r"are missing.*pvc/data pod/db"):
            await resolve_pvc(cluster.reader, "default", "data", no_program, volumes, pod_name="db")
    assert not found.path.exists()
