"""The data of the volumes that the controller ``local-path-provisioner`` makes.

Their paths are those of kind, whose nodes have file systems of their own. Nodes here see that of the host, so they keep
the data in a folder of the cluster instead. Earlier versions used the path itself, and such folders stay where they are.
"""

from collections.abc import Awaitable, Callable, Collection
from pathlib import Path, PurePosixPath

from kube.api.helpers.volumes import LOCAL_PATH, PROVISIONED_BY, RELEASED
from kube.api.types.core_v1 import PersistentVolume


class ProvisionedVolumes:
    """``folder`` is shared by the nodes of a process. ``remove`` removes folders with the files of all users, and raises
    RuntimeServiceError.
    """

    def __init__(
        self, folder: Path, remove: Callable[..., Awaitable[None]], former: Path = Path(LOCAL_PATH)
    ) -> None:
        self.folder = folder
        self._remove = remove
        self._former = former

    def of_earlier_version(self, name: str) -> Path | None:
        """The folder that an earlier version has made for a volume on the host. ``name`` is from `folder_name`."""
        path = self._former / name
        try:
            return path if path.is_dir() else None
        except PermissionError:  # it belongs to another user
            return None

    def make(self, name: str) -> Path:
        """The folder of a volume. Every user of a pod can write to it, and no other user of the host reaches it. Raises
        OSError.
        """
        path = self.folder / name
        if not path.exists():
            self.folder.mkdir(mode=0o700, exist_ok=True)
            path.mkdir()
            path.chmod(0o777)  # the mode of a new folder would depend on the umask
        return path

    async def reclaim(self, deleted: PersistentVolume) -> None:
        """Remove the data of a deleted volume, if its claim is gone and its policy says so. Raises RuntimeServiceError."""
        name, policy = folder_name(deleted), deleted.spec.persistent_volume_reclaim_policy
        is_provisioned = name and PROVISIONED_BY in deleted.metadata.annotations
        if is_provisioned and policy == "Delete" and deleted.status.phase == RELEASED:
            await self._remove(self.of_earlier_version(name) or self.folder / name)

    def others(self, names: Collection[str]) -> list[str]:
        return sorted(each.name for each in self.folder.glob("*") if each.name not in names)


def folder_name(volume: PersistentVolume) -> str:
    """The name of a provisioned volume's folder, or "" for other paths. Only the path counts, so that a user can write a
    new PersistentVolume for data that was retained.
    """
    source = volume.spec.host_path
    path = PurePosixPath("" if source is None else source.path)
    return path.name if str(path.parent) == LOCAL_PATH and path.name.startswith("pvc-") else ""
