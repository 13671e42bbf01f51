"""The directories that hold the volumes and the logs of pods with programs."""

import os
import shutil
from collections.abc import Collection, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import cached_property
from itertools import islice
from pathlib import Path
from tempfile import mkdtemp
from typing import Final

from kube.base.logging import USER, get_logger
from kube.base.private_files import ensure_private_directory
from kube.base.process.pids import has_process_exited, unique_process_id

VOLUMES_DIR_NAME: Final = "persistent_volumes"
"""The name of the directory for PersistentVolume data, which real nodes use too. It can't collide with a
node's directory, because node names can't contain an underscore.
"""
_PODS_DIR_NAME: Final = "program_pods"
_LOGS_DIR_NAME: Final = "program_logs"
_TEMPORARY_PREFIX: Final = "kube-pods-"
_MAX_INLINE_FILES: Final = 300
_OWNER_FILE_NAME: Final = "owner"
_TMPFS_DIR: Final = Path("/dev/shm")  # noqa: S108  # subdirectories get random names


class PodDirectories:
    """Checks a directory at each use, because the system may clean its temporary files. Methods raise OSError.

    ``kept`` is a directory that survives restarts. Secrets and tokens are never written there.
    """

    def __init__(self, kept: Path | None = None) -> None:
        self.kept = kept
        self._roots: dict[Path | None, Path] = {}
        """Maps a parent directory to our temporary directory in it. The key None is the system's default."""
        self._remover = ThreadPoolExecutor(1, "kube-pod-files")

    @property
    def temporary(self) -> list[Path]:
        """The directories that are removed when the cluster stops."""
        return list(self._roots.values())

    def _ensure_temporary(self, parent: Path | None) -> Path:
        if parent in self._roots:
            try:
                folder = ensure_private_directory(self._roots[parent])  # running pods know this path
            except PermissionError:
                get_logger(USER).warning(
                    f"another user has replaced {self._roots.pop(parent)}: restart the pods that are running"
                )
            else:
                _record_owner(folder)
                return folder
        folder = self._roots[parent] = Path(mkdtemp(prefix=_TEMPORARY_PREFIX, dir=parent))
        _record_owner(folder)
        _remove_abandoned_siblings(folder)
        return folder

    def _ensure_on_disk(self, name: str) -> Path:
        root = self.kept or self._ensure_temporary(None)
        try:
            return ensure_private_directory(root / name)
        except FileNotFoundError:
            root.mkdir(mode=0o700, parents=True, exist_ok=True)
            return ensure_private_directory(root / name)

    def ensure_pod_dir(self, pod_uid: str) -> Path:
        if self.kept is None:
            return self._ensure_on_disk(pod_uid)
        return ensure_private_directory(self._ensure_on_disk(_PODS_DIR_NAME) / pod_uid)

    def pod_tmpfs_dir(self, pod_uid: str) -> Path:
        """Returns a private directory for a pod's Secrets and tokens, on a tmpfs if the system has one."""
        if self._has_tmpfs:
            return self._ensure_temporary(_TMPFS_DIR) / pod_uid
        return self._ensure_temporary(None) / pod_uid

    @cached_property
    def _has_tmpfs(self) -> bool:
        try:
            self._ensure_temporary(_TMPFS_DIR)
        except OSError:  # only Linux has /dev/shm
            return False
        return True

    def is_intact(self, path: str) -> bool:
        """Returns whether a path is still in one of these directories, and not in another user's replacement."""
        with suppress(OSError):
            for root in self._roots.values():
                if path.startswith(f"{root}{os.sep}"):
                    ensure_private_directory(root)
                    return True
        return self.kept is not None and path.startswith(f"{self.kept}{os.sep}")

    def ensure_volumes_dir(self) -> Path:
        return self._ensure_on_disk(VOLUMES_DIR_NAME)

    def ensure_logs_dir(self) -> Path:
        return self._ensure_on_disk(_LOGS_DIR_NAME)

    def list_kept_logs(self) -> list[Path]:
        assert self.kept is not None
        return list(self.kept.glob(f"{_LOGS_DIR_NAME}/*.log"))

    def remove_pod(self, pod_uid: str) -> None:
        """Removes all files of a pod but its logs and PersistentVolumes."""
        for root in self.temporary:
            self._discard(root / pod_uid)
        if self.kept is not None:
            self._discard(self.kept / _PODS_DIR_NAME / pod_uid)

    def _discard(self, folder: Path) -> None:
        """Frees the path at once. A thread deletes a large tree, which would block the host's event loop."""
        with suppress(OSError, RuntimeError):  # no thread starts while Python exits
            if next(islice(_walk(folder), _MAX_INLINE_FILES, None), None):
                folder = folder.rename(f"{folder}.removed")
                self._remover.submit(remove_tree, folder)
                return
        remove_tree(folder)

    def recover(self, pod_uids: Collection[str]) -> None:
        """Removes what an earlier process has left of all other pods."""
        assert self.kept is not None
        for folder in list(self.kept.glob(f"{_PODS_DIR_NAME}/*")):
            if folder.name not in pod_uids:
                self.remove_pod(folder.name)
            for path in list(folder.glob("*.log")):  # releases up to 0.9.0 kept the logs here
                try:
                    path.replace(self.ensure_logs_dir() / f"{folder.name}.{path.stem}.0.log")
                except OSError as error:  # a cluster must start on a full disk
                    get_logger(USER).warning("a container's log can't be kept", error=str(error))

    def close(self) -> None:
        self._remover.shutdown()
        for root in self.temporary:
            remove_tree(root)


def remove_tree(folder: Path, *, ignore_errors: bool = True) -> None:
    """Also removes read-only directories, such as those of Go's module cache."""
    shutil.rmtree(folder, ignore_errors=True)
    if not os.path.lexists(folder):
        return
    if not folder.is_symlink():
        for parent, names, _ in os.walk(folder):
            for path in (Path(parent, name) for name in names):
                with suppress(OSError):
                    if not path.is_symlink():
                        path.chmod(0o700)
    shutil.rmtree(folder, ignore_errors=ignore_errors)


def _walk(folder: Path | str) -> Iterator[str]:
    """Unlike ``os.walk``, it reads no more of a directory than its caller consumes."""
    with os.scandir(folder) as entries:
        for entry in entries:
            yield entry.path
            if entry.is_dir(follow_symlinks=False):
                yield from _walk(entry.path)


def _record_owner(folder: Path) -> None:
    if not (file := folder / _OWNER_FILE_NAME).exists():
        file.write_text(unique_process_id())


def _remove_abandoned_siblings(own: Path) -> None:
    """Removes the temporary directories of this user's killed processes, because they hold Secrets."""
    user = own.stat().st_uid
    for folder in own.parent.glob(f"{_TEMPORARY_PREFIX}*"):
        with suppress(OSError, ValueError):
            if folder.lstat().st_uid == user and has_process_exited((folder / _OWNER_FILE_NAME).read_text()):
                remove_tree(folder)
