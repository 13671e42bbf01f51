"""Keeps a pod from starting unannounced on an empty directory, if its volume has had files."""

from contextlib import suppress
from pathlib import Path
from socket import gethostname

from kube.api.helpers.volume_files import HAS_FILES, TEMPORARY, describe_missing_files, get_files_location
from kube.api.types.core_v1 import PersistentVolume, PersistentVolumeClaim
from kube.apimachinery.errors import ApiError
from kube.client.typed import TypedClient
from kube.kubelet.volumes.provisioned import ProvisionedVolumes, program_directory_name


async def open_volume_directory(
    client: TypedClient,
    volumes: ProvisionedVolumes,
    claim: PersistentVolumeClaim,
    volume: PersistentVolume,
    pod_name: str,
) -> tuple[Path, str]:
    """Returns the directory, and a warning if it is empty although the volume has had files.

    Raises ValueError instead if the pod should wait for them, or OSError.
    """
    path = volumes.folder / program_directory_name(volume)
    here = f"{gethostname()}:{path}" if volumes.is_lasting else TEMPORARY
    recorded = get_files_location(claim)
    warning = ""
    if recorded and not path.exists():
        # A volume that is tied to no node has separate files in each process.
        belongs_here = volume.spec.node_affinity is not None or recorded == here
        if volumes.is_lasting and recorded != TEMPORARY and belongs_here:
            raise ValueError(
                describe_missing_files(claim, pod_name, f"on {gethostname()}, move them to {path}")
            )
        remedy = f"copy them to {here}" if volumes.is_lasting else "start with a data directory that has them"
        warning = (
            f"the files of the PersistentVolume {volume.metadata.name} are missing, so the pod starts on an "
            f"empty volume. They were in {recorded}. To restore them, {remedy}. To discard them, do nothing"
        )
    await volumes.use_directory(path.name)
    if not recorded or (volumes.is_lasting and recorded != here):
        await record_files_location(client, claim, here)
    return path, warning


async def record_files_location(client: TypedClient, claim: PersistentVolumeClaim, location: str) -> None:
    metadata = claim.metadata
    condition = {"type": HAS_FILES, "status": "True", "message": location}
    with suppress(ApiError):  # pods must start on a full store too, and the next mount tries again
        await client.patch(
            PersistentVolumeClaim,
            metadata.name,
            {"metadata": {"uid": metadata.uid}, "status": {"conditions": [condition]}},
            type="strategic",
            namespace=metadata.namespace,
            subresource="status",
        )
