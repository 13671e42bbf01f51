"""The volumes of containers whose programs run on the host, and so can't use mounts."""

import os
import shutil
from collections.abc import Awaitable, Callable, Iterator
from functools import partial
from pathlib import Path

from kube.api.types.core_v1 import Container, PersistentVolume, PersistentVolumeClaim, Pod, Volume
from kube.base.concurrency.offload import run_in_thread
from kube.client.typed import TypedClient
from kube.cri.host.paths import explain_missing_host_path
from kube.cri.interface import Mount, RuntimeServiceError
from kube.cri.programs.directories import PodDirectories, remove_tree
from kube.kubelet.containers.downward import PodRuntimeInfo
from kube.kubelet.objects.manager import PodDependencyWatcher, ReferencedObjectReader
from kube.kubelet.volumes.files import mount_path
from kube.kubelet.volumes.manager import InMemoryVolumeStorage, VolumeManager
from kube.kubelet.volumes.missing_files import open_volume_directory
from kube.kubelet.volumes.plugins.claim import get_claim_name
from kube.kubelet.volumes.plugins.interface import MountSource
from kube.kubelet.volumes.provisioned import ProvisionedVolumes, provisioned_directory_name
from kube.kubelet.volumes.sub_paths import sub_path_error


class HostProgramVolumeManager(VolumeManager):
    """Keeps every PersistentVolume in the cluster's own directory, so that pods can't choose host paths."""

    def __init__(
        self,
        directories: PodDirectories,
        open_volumes: Callable[[], ProvisionedVolumes],
        client: TypedClient,
        reader: ReferencedObjectReader,
    ) -> None:
        super().__init__(
            directories.ensure_pod_dir, InMemoryVolumeStorage(directories.pod_tmpfs_dir), client, reader
        )
        self._directories = directories
        self._open_volumes = open_volumes
        self.substituted: dict[str, set[str]] = {}
        """For each pod's UID, the names of its PersistentVolumes whose own storage is not used."""

    def needs_refresh(self, uid: str) -> bool:
        return super().needs_refresh(uid) or bool(self._find_damaged_volumes(uid))

    def _find_damaged_volumes(self, uid: str) -> set[str]:
        mounted = self._pods.get(uid)
        if mounted is None:
            return set()
        damaged = {name for name, _, path in mounted.sub_paths.values() if not os.path.lexists(path)}
        for name, source in mounted.sources.items():
            paths = (f"{source.path}/{each}" for each in mounted.file_names.get(name) or ("",))
            if not all(map(os.path.exists, paths)) or not self._directories.is_intact(str(source.path)):
                damaged.add(name)
        return damaged

    async def restore_volumes(self, uid: str, objects: PodDependencyWatcher) -> list[str]:
        """Sets up the volumes again whose files were removed, and returns their names. Raises VolumeError,
        OSError or ValueError.
        """
        names = sorted(self._find_damaged_volumes(uid))
        for name in names:
            mounted = self._pods[uid]
            lost = mounted.sources.pop(name)
            try:
                await self._ensure_volume(name, mounted.facts, objects)
            finally:
                source = mounted.sources.setdefault(name, lost)  # after a failure, the next check tries again
            for place, (volume, part, path) in mounted.sub_paths.items():
                if volume == name and not os.path.lexists(path):  # noqa: ASYNC240  # one short system call
                    mounted.sub_paths[place] = name, part, await self._prepare_sub_path(source, part, place)
        return names

    async def _set_up_non_projected_volume(
        self, volume: Volume, facts: PodRuntimeInfo, folder: Path
    ) -> MountSource | None:
        if claim := get_claim_name(facts.pod, volume):
            return await self._set_up_claim(facts.pod, claim, is_ephemeral=volume.ephemeral is not None)
        if volume.empty_dir is None:
            return None
        folder.mkdir(parents=True, exist_ok=True)  # noqa: ASYNC240  # one short system call
        return MountSource(folder)

    def mount_host_paths(self, container: Container, pod: Pod) -> Iterator[Mount]:
        """Only a host image gets these, because it can reach the host's files anyway. Raises OSError or ValueError."""
        sources = {each.name: each.host_path for each in pod.spec.volumes}
        for mount in container.volume_mounts:
            if (source := sources[mount.name]) is None or mount.sub_path_expr:
                continue
            path = Path(source.path)
            try:
                if source.type == "DirectoryOrCreate":
                    path.mkdir(parents=True, exist_ok=True)
                elif source.type == "FileOrCreate" and not path.exists():
                    path.touch()
            except OSError as error:
                raise ValueError(explain_missing_host_path(source.path, error)) from None
            if not path.exists():
                raise ValueError(f"the hostPath {path} does not exist on this machine: create it")
            yield Mount(
                mount_path(mount), str(_ensure_sub_path(path, mount.sub_path)), readonly=mount.read_only
            )

    async def _set_up_claim(self, pod: Pod, claim_name: str, *, is_ephemeral: bool) -> MountSource:
        claim = await self._client.get(PersistentVolumeClaim, claim_name, namespace=pod.metadata.namespace)
        owners = [each.uid for each in claim.metadata.owner_references if each.controller]
        if is_ephemeral and pod.metadata.uid not in owners:
            raise ValueError(f"PVC {pod.metadata.namespace}/{claim_name} was not created for this pod")
        if not claim.spec.volume_name:
            raise ValueError(f"PVC {pod.metadata.namespace}/{claim_name} is not bound")
        volume = await self._client.get(PersistentVolume, claim.spec.volume_name)
        if volume.spec.claim_ref is None or volume.spec.claim_ref.uid != claim.metadata.uid:
            raise ValueError(f"PVC {pod.metadata.namespace}/{claim_name} is not bound")
        if not provisioned_directory_name(volume):
            self.substituted.setdefault(pod.metadata.uid, set()).add(volume.metadata.name)
        volumes = self._open_volumes()
        volumes.folder = self._directories.ensure_volumes_dir()  # a temporary one may have been replaced
        return MountSource(
            await open_volume_directory(self._client, volumes, claim, volume, pod.metadata.name)
        )

    async def _prepare_sub_path(self, source: MountSource, part: str, place: Path) -> Path:
        assert source.path is not None
        try:
            path = _ensure_sub_path(source.path, part)
        except OSError, ValueError:
            raise sub_path_error(place) from None
        if not source.read_only:
            return path
        # A subPath gets no updates of a ConfigMap or Secret. The copy stays on the volume's file system.
        copy = source.path.parent.with_name("subpaths").joinpath(*place.parts[-2:], path.name)
        shutil.rmtree(copy.parent, ignore_errors=True)
        copy.parent.mkdir(parents=True, exist_ok=True)
        if path.is_dir():
            shutil.copytree(path, copy, symlinks=True)
        else:
            shutil.copy(path, copy)
        return copy

    async def _read_file(self, volume: Path, part: str, size: int) -> bytes:
        path = volume / part
        if not _is_inside(volume, path) or not path.is_file():
            raise ValueError("the volume has no such file")
        with path.open("rb") as file:
            return file.read(size)

    def _get_fs_group(self, _pod: Pod) -> None:
        return None

    def forget_pod(self, uid: str) -> None:
        super().forget_pod(uid)
        self.substituted.pop(uid, None)


def _is_inside(volume: Path, path: Path) -> bool:
    return Path(os.path.realpath(path)).is_relative_to(os.path.realpath(volume))


def _ensure_sub_path(volume: Path, part: str) -> Path:
    """Returns the path without symlinks. Raises OSError, ValueError."""
    path = volume / part
    if not _is_inside(volume, path):
        raise ValueError(f"{part} leads out of its volume")
    if not path.exists():
        path.mkdir(parents=True)
    return path.resolve()


def open_provisioned_volumes(
    directories: PodDirectories,
    record_use: Callable[[str], Awaitable[None]] | None = None,
    forget_use: Callable[[str], Awaitable[None]] | None = None,
) -> ProvisionedVolumes:
    folder = directories.ensure_volumes_dir()
    return ProvisionedVolumes(
        folder,
        _remove_directory,
        former=folder,
        record_use=record_use,
        forget_use=forget_use,
        is_lasting=directories.kept is not None,
    )


async def _remove_directory(path: Path) -> None:
    try:
        await run_in_thread(partial(remove_tree, path, ignore_errors=False))
    except OSError as error:
        raise RuntimeServiceError(str(error)) from None
