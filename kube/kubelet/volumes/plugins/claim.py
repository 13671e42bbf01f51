"""The persistentVolumeClaim and ephemeral volume types, for PersistentVolumes that are directories or devices
on the node.

Semantics: pkg/volume/{hostpath,local}.
"""

import os
from collections.abc import Callable
from pathlib import Path
from typing import Final, NamedTuple

from msgspec.structs import replace

from kube.api.helpers.volume_files import get_files_location
from kube.api.types.core_v1 import PersistentVolume, PersistentVolumeClaim, Pod, Volume
from kube.base.unpatched import asyncio
from kube.client.typed import TypedClient
from kube.kubelet.config import ExtraMount
from kube.kubelet.volumes.missing_files import check_host_directory, open_volume_directory
from kube.kubelet.volumes.ownership import set_volume_ownership
from kube.kubelet.volumes.plugins.host_path import ensure_host_path, resolve_host_path
from kube.kubelet.volumes.plugins.interface import MountSource, Run, VolumeSetupContext
from kube.kubelet.volumes.plugins.unsupported import unsupported_volume_error
from kube.kubelet.volumes.provisioned import ProvisionedVolumes, provisioned_directory_name

_INSPECT_SCRIPT: Final = '[ -b "$1" ] && printf device; printf " "; readlink -en -- "$1" || true'
"""Prints ``device`` for a block device, a space, and the path without symlinks if it exists."""


def get_claim_name(pod: Pod, volume: Volume) -> str:
    """Returns the name of a volume's PVC, or an empty string if the volume has another type."""
    if volume.persistent_volume_claim is not None:
        return volume.persistent_volume_claim.claim_name
    return "" if volume.ephemeral is None else f"{pod.metadata.name}-{volume.name}"


async def set_up_pvc_volume(volume: Volume, context: VolumeSetupContext) -> MountSource:
    claim, metadata = volume.persistent_volume_claim, context.pod.metadata
    security = context.pod.spec.security_context
    found = await resolve_pvc(
        context.client,
        metadata.namespace,
        get_claim_name(context.pod, volume),
        context.run,
        context.provisioned,
        pod_name=metadata.name,
        extra_mounts=context.extra_mounts,
        reach=context.reach,
    )
    read_only = found.read_only or (claim is not None and claim.read_only)
    if found.is_managed and not read_only:
        policy = None if security is None else security.fs_group_change_policy
        await asyncio.to_thread(set_volume_ownership, context.reach(found.path), context.group, policy=policy)
    return MountSource(found.path, read_only=read_only, is_device=found.is_device, warning=found.warning)


class ResolvedVolume(NamedTuple):
    """The directory or device behind a PVC. ``is_managed`` means that a pod's fsGroup is applied to its files."""

    path: Path
    read_only: bool
    is_managed: bool = False
    is_device: bool = False
    warning: str = ""


async def resolve_pvc(
    client: TypedClient,
    namespace: str,
    claim_name: str,
    run: Run,
    provisioned: ProvisionedVolumes | None,
    *,
    pod_name: str,
    extra_mounts: tuple[ExtraMount, ...] = (),
    reach: Callable[[Path], Path] = Path,
) -> ResolvedVolume:
    """Resolves a bound PVC to its directory or device. Raises ApiError, OSError, ValueError or RuntimeServiceError."""
    claim = await client.get(PersistentVolumeClaim, claim_name, namespace=namespace)
    if claim.status.phase != "Bound" or not claim.spec.volume_name:
        raise ValueError(f"PVC {namespace}/{claim_name} is not bound")
    volume = await client.get(PersistentVolume, claim.spec.volume_name)
    spec, read_only = volume.spec, set(claim.spec.access_modes) == {"ReadOnlyMany"}
    name = provisioned_directory_name(volume)
    if provisioned is not None and (name or (provisioned.has_every_volume and spec.volume_mode != "Block")):
        if name and (former := provisioned.find_legacy_directory(name)) is not None:
            # Pods can write to a directory from an older release only if fsGroup is applied.
            return ResolvedVolume(former, read_only, is_managed=True)
        directory = await open_volume_directory(client, provisioned, claim, volume, pod_name)
        return ResolvedVolume(directory, read_only)
    source = spec.host_path or spec.local
    if source is None:
        raise unsupported_volume_error(spec)
    path, is_locked = await resolve_host_path(source.path, extra_mounts, run)
    read_only = read_only or is_locked
    try:
        if spec.host_path is None:
            found = await _resolve_local_volume(
                path, run, read_only=read_only, is_device=spec.volume_mode == "Block"
            )
        else:
            found = ResolvedVolume(await ensure_host_path(replace(spec.host_path, path=path), run), read_only)
    except ValueError as error:
        if not (location := get_files_location(claim)):
            raise
        raise ValueError(
            f"{error}. The volume's files were in {location}. To restore them, move them to {path}. "
            "To discard them, create an empty directory there"
        ) from None
    if spec.host_path is not None and not spec.host_path.type:
        # The runtime would create the directory only after the check. It also reports a failure.
        await run("sh", "-c", '[ -e "$1" ] || mkdir -p -m 755 "$1" || true', "sh", path)
    return found._replace(warning=await check_host_directory(client, claim, found.path, reach(found.path)))


async def _resolve_local_volume(path: str, run: Run, *, read_only: bool, is_device: bool) -> ResolvedVolume:
    # Look inside the node, which has its own /run and the file systems that its privileged pods have mounted.
    kind, _, target = os.fsdecode(await run("sh", "-c", _INSPECT_SCRIPT, "sh", path)).partition(" ")
    if not target:
        raise ValueError(f"path {path} does not exist")
    if kind == "device" and not is_device:
        raise ValueError(
            f"this node does not format or mount the device {path}: mount it yourself and use its mount point as the path"
        )
    return ResolvedVolume(Path(target), read_only, is_managed=not is_device, is_device=is_device)
