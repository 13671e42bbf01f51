"""Keeps a pod from starting unannounced on an empty directory, if its volume has had files."""

import os
from contextlib import suppress
from pathlib import Path
from socket import gethostname

from kube.api.helpers.volume_files import HAS_FILES, TEMPORARY, describe_missing_files, get_files_location
from kube.api.types.core_v1 import PersistentVolume, PersistentVolumeClaim
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.accessor import find_condition
from kube.base.unpatched import asyncio
from kube.client.typed import TypedClient
from kube.kubelet.volumes.provisioned import ProvisionedVolumes, program_directory_name


async def open_volume_directory(
    client: TypedClient,
    volumes: ProvisionedVolumes,
    claim: PersistentVolumeClaim,
    volume: PersistentVolume,
    pod_name: str,
) -> Path:
    """Raises ValueError if the volume has had files that are not here, so that the pod waits. Raises OSError."""
    path = volumes.folder / program_directory_name(volume)
    here = f"{gethostname()}:{path}" if volumes.is_lasting else TEMPORARY
    recorded = get_files_location(claim)
    if recorded and not path.exists():
        remedy = f"on {gethostname()}, move them to {path}"
        if not volumes.is_lasting:
            remedy = "start with a data directory or a snapshot that has them"
        raise ValueError(describe_missing_files(claim, pod_name, remedy))
    await volumes.use_directory(path.name)
    if recorded != here:
        await record_files_location(client, claim, here)
    return path


async def check_host_directory(
    client: TypedClient, claim: PersistentVolumeClaim, path: Path, reachable_path: Path
) -> str:
    """Returns a warning if a directory that the user provides has become empty since the PVC's first mount.

    The pod does not wait, because its application may have deleted the files itself.
    """
    here = f"{gethostname()}:{path}"
    state = await asyncio.to_thread(_describe_emptiness, reachable_path)
    recorded = find_condition(claim.status.conditions, HAS_FILES)
    if recorded is not None and state and state != recorded.reason:
        return _describe_empty_start(claim, f"copy them to {here}, or mount their disk there")
    if recorded is None or (recorded.message, recorded.reason) != (here, state):
        await record_files_location(client, claim, here, state)
    return ""


def _describe_emptiness(path: Path) -> str:
    """Returns a condition's reason, which changes if the directory has had files, or "" if it isn't empty."""
    with suppress(OSError), os.scandir(path) as entries:  # it may be a file, or belong to the pod's user
        if all(each.name == "lost+found" for each in entries):
            return f"EmptySince{path.stat().st_mtime_ns}"
    return ""


def _describe_empty_start(claim: PersistentVolumeClaim, how_to_restore: str) -> str:
    return (
        f"the files of the PersistentVolume {claim.spec.volume_name} are missing, so the pod starts on an "
        f"empty volume. They were in {get_files_location(claim)}. To restore them, {how_to_restore}. "
        "To discard them, do nothing"
    )


async def record_files_location(
    client: TypedClient, claim: PersistentVolumeClaim, location: str, reason: str = ""
) -> None:
    metadata = claim.metadata
    condition = {"type": HAS_FILES, "status": "True", "reason": reason, "message": location}
    with suppress(ApiError):  # pods must start on a full store too, and the next mount tries again
        await client.patch(
            PersistentVolumeClaim,
            metadata.name,
            {"metadata": {"uid": metadata.uid}, "status": {"conditions": [condition]}},
            type="strategic",
            namespace=metadata.namespace,
            subresource="status",
        )
