"""Stores the data of volumes that the ``local-path-provisioner`` controller creates.

The data is in the cluster's directory. A PersistentVolume's hostPath only mimics a kind cluster.
"""

from collections.abc import Awaitable, Callable, Collection
from functools import partial
from hashlib import sha256
from pathlib import Path, PurePosixPath

from kube.api.helpers.volumes import LOCAL_PATH, PROVISIONED_BY, RELEASED
from kube.api.types.core_v1 import PersistentVolume
from kube.base.concurrency.offload import run_in_thread
from kube.base.durable_files import sync_to_disk
from kube.base.private_files import ensure_private_directory


class ProvisionedVolumes:
    """Manages the directories of provisioned volumes.

    - ``folder``: their parent directory, which all nodes in the process share.
    - ``remove``: a function that deletes directories regardless of who owns their files. It raises
      RuntimeServiceError.
    - ``record_use``: a function that gets the name of each directory that a program mounts.
    - ``forget_use``: a function that gets that name when its PersistentVolume is deleted.
    - ``is_lasting``: whether ``folder`` is in a data directory.
    """

    def __init__(
        self,
        folder: Path,
        remove: Callable[..., Awaitable[None]],
        former: Path = Path(LOCAL_PATH),
        record_use: Callable[[str], Awaitable[None]] | None = None,
        *,
        is_lasting: bool = False,
        forget_use: Callable[[str], Awaitable[None]] | None = None,
    ) -> None:
        self.is_lasting = is_lasting
        self.has_every_volume = False
        """Whether real nodes also keep the other PersistentVolumes here, as simulated nodes do."""
        self.folder = folder
        self._remove = remove
        self._former = former
        self._record_use = record_use
        self._forget_use = forget_use

    def find_legacy_directory(self, name: str) -> Path | None:
        """Returns the host directory that an earlier release created for a volume, if any. ``name`` comes
        from ``provisioned_directory_name``.
        """
        # Older releases kept the data at the hostPath.
        path = self._former / name
        try:
            return path if path.is_dir() else None
        except PermissionError:  # the directory belongs to another user
            return None

    async def use_directory(self, name: str) -> Path:
        """Creates and returns a volume's directory. Every user in a pod can write to it, but other host users
        can't reach it. Raises OSError.
        """
        # Don't use the volume's hostPath, because all nodes share the host's file system.
        path = ensure_private_directory(self.folder) / name
        if not path.exists():
            path.mkdir()
            path.chmod(0o777)  # make it world-writable, regardless of the umask
        if self.is_lasting:  # the records that follow must not reach the disk before the directory
            await run_in_thread(partial(sync_to_disk, path, self.folder, self.folder.parent))
        if self._record_use is not None:
            await self._record_use(name)
        return path

    async def reclaim(self, deleted: PersistentVolume) -> None:
        """Removes a deleted volume's data if it was released and its reclaim policy is Delete. Raises
        RuntimeServiceError.
        """
        name, policy = provisioned_directory_name(deleted), deleted.spec.persistent_volume_reclaim_policy
        is_provisioned = name and PROVISIONED_BY in deleted.metadata.annotations
        if is_provisioned and policy == "Delete" and deleted.status.phase == RELEASED:
            await self._remove(self.find_legacy_directory(name) or self.folder / name)
        if self._forget_use is not None:
            await self._forget_use(program_directory_name(deleted))

    def list_orphaned_directories(self, names: Collection[str]) -> list[str]:
        return sorted(each.name for each in self.folder.glob("pvc-*") if each.name not in names)


def provisioned_directory_name(volume: PersistentVolume) -> str:
    """Returns the directory name of a provisioned volume, or an empty string for other volumes.

    A provisioned volume is recognized by its hostPath alone. This lets a user reuse retained data by creating
    a new PersistentVolume with the same path.
    """
    source = volume.spec.host_path
    path = PurePosixPath("" if source is None else source.path)
    if "\\" in path.name:  # on Windows, this could lead out of the directory of volumes
        return ""
    return path.name if str(path.parent) == LOCAL_PATH and path.name.startswith("pvc-") else ""


def program_directory_name(volume: PersistentVolume) -> str:
    """Returns the name of the directory that programs get for a volume of any type."""
    source = volume.spec.host_path or volume.spec.local
    identity = volume.metadata.uid if source is None else source.path
    return provisioned_directory_name(volume) or f"static-{sha256(identity.encode()).hexdigest()[:32]}"
