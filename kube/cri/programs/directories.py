"""The directories that hold the volumes and the saved logs of pods with programs."""

import shutil
from collections.abc import Collection
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from tempfile import mkdtemp
from typing import Final

import msgspec

from kube.base.logging import USER, get_logger
from kube.base.process.pids import has_process_exited, unique_process_id
from kube.cri.programs.log import HostProgramContainerLog

VOLUMES_DIR_NAME: Final = "persistent_volumes"
"""The name of the directory for PersistentVolume data, which real nodes use too. It can't collide with a
node's directory, because node names can't contain an underscore.
"""
_PODS_DIR_NAME: Final = "program_pods"
_TEMPORARY_PREFIX: Final = "kube-pods-"
_OWNER_FILE_NAME: Final = "owner"
_TMPFS_DIR: Final = Path("/dev/shm")  # noqa: S108  # subdirectories get random names


class PodDirectories:
    """Creates each directory at its first use. Methods raise OSError.

    ``kept`` is a directory that survives restarts. Secrets and tokens are never written there.
    """

    def __init__(self, kept: Path | None = None) -> None:
        self.kept = kept
        self.temporary: list[Path] = []
        """The directories that are removed when the cluster stops."""
        self._saved_logs: dict[str, Path] = {}
        """The log files by container ID."""

    @cached_property
    def _disk(self) -> Path:
        return self._create_temporary(None)

    @cached_property
    def _memory(self) -> Path:
        try:
            return self._create_temporary(_TMPFS_DIR)
        except OSError:  # only Linux has /dev/shm
            return self._disk

    def _create_temporary(self, parent: Path | None) -> Path:
        folder = Path(mkdtemp(prefix=_TEMPORARY_PREFIX, dir=parent))
        self.temporary.append(folder)
        (folder / _OWNER_FILE_NAME).write_text(unique_process_id())
        _remove_abandoned_siblings(folder)
        return folder

    def ensure_pod_dir(self, pod_uid: str) -> Path:
        folder = (self._disk if self.kept is None else self.kept / _PODS_DIR_NAME) / pod_uid
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        return folder

    def pod_tmpfs_dir(self, pod_uid: str) -> Path:
        """Returns a private directory for a pod's Secrets and tokens, on a tmpfs if the system has one."""
        return self._memory / pod_uid

    def ensure_volumes_dir(self) -> Path:
        folder = (self.kept or self._disk) / VOLUMES_DIR_NAME
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        return folder

    def remove_pod(self, pod_uid: str) -> None:
        for root in self.temporary:
            shutil.rmtree(root / pod_uid, ignore_errors=True)
        if self.kept is not None:
            folder = self.kept / _PODS_DIR_NAME / pod_uid
            for path in folder.glob("*.log"):
                self._saved_logs.pop(path.stem, None)
            shutil.rmtree(folder, ignore_errors=True)

    def recover(self, pod_uids: Collection[str]) -> None:
        """Finds the logs that an earlier process has saved, and removes the files of all other pods."""
        assert self.kept is not None
        for folder in list(self.kept.glob(f"{_PODS_DIR_NAME}/*")):
            if folder.name in pod_uids:
                self._saved_logs |= {path.stem: path for path in folder.glob("*.log")}
            else:
                self.remove_pod(folder.name)

    def save_log(self, pod_uid: str, container_id: str, log: HostProgramContainerLog) -> None:
        """Keeps an exited container's log for the next process. A failure is only logged."""
        if self.kept is None:
            return
        path = self.kept / _PODS_DIR_NAME / pod_uid / f"{container_id}.log"
        try:
            path.write_bytes(log.encode())
        except FileNotFoundError:  # the pod has been removed
            return
        except OSError as error:
            get_logger(USER).warning("a container's log will not survive a restart", error=str(error))
        self._saved_logs[container_id] = path

    def load_log(self, container_id: str) -> HostProgramContainerLog | None:
        try:
            return HostProgramContainerLog.decode(self._saved_logs[container_id].read_bytes())
        except (KeyError, OSError, msgspec.DecodeError):
            return None

    def remove_log(self, container_id: str) -> None:
        with suppress(KeyError, OSError):
            self._saved_logs.pop(container_id).unlink()

    def close(self) -> None:
        for root in self.temporary:
            shutil.rmtree(root, ignore_errors=True)


def _remove_abandoned_siblings(own: Path) -> None:
    """Removes the temporary directories of this user's killed processes, because they hold Secrets."""
    user = own.stat().st_uid
    for folder in own.parent.glob(f"{_TEMPORARY_PREFIX}*"):
        with suppress(OSError, ValueError):
            if folder.lstat().st_uid == user and has_process_exited((folder / _OWNER_FILE_NAME).read_text()):
                shutil.rmtree(folder)
