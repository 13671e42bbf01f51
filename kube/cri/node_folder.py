"""The host directory that holds the files of a cluster's real nodes."""

import shutil
from contextlib import suppress
from pathlib import Path
from tempfile import gettempdir, mkdtemp
from typing import Final

from kube.base.durable_files import make_durable_directory
from kube.base.private_files import ensure_private_directory, mark_secret
from kube.base.process.pids import has_process_exited, unique_process_id
from kube.cri.machine import INIT_SOCKET_NAME, remove_leftover_node_cgroups

_PREFIX: Final = "kube-nodes-"
_OWNER_PROCESS_FILE: Final = "process"


class NodeDirectoryRoot:
    """The directory that holds a subdirectory for each node."""

    def __init__(self, kept: Path | None = None) -> None:
        self.kept = None if kept is None else kept.absolute()
        """The path of a directory that survives cluster restarts, if any."""
        self._temporary: Path | None = None
        """The temporary directory of a cluster without ``kept``. It is deleted when the cluster stops."""

    def ensure_node_dir(self, node: str) -> Path:
        """Returns a node's directory, creating it if needed. Raises OSError."""
        root = self.kept or self._temporary
        if root is None:
            _remove_abandoned_dirs()
            root = self._temporary = Path(mkdtemp(prefix=_PREFIX))
            (root / _OWNER_PROCESS_FILE).write_text(unique_process_id())
        if self.kept is None:
            ensure_private_directory(root)  # a cleanup of temporary files may have removed it
        else:
            make_durable_directory(root)
            mark_secret(root)
        return ensure_private_directory(root / node)

    def list_temporary_dirs(self) -> list[Path]:
        """Returns the node directories that are deleted when the cluster stops."""
        return [each for each in self._temporary.iterdir() if each.is_dir()] if self._temporary else []

    def close(self) -> None:
        if self._temporary is not None:
            shutil.rmtree(self._temporary, ignore_errors=True)
            self._temporary = None


def _remove_abandoned_dirs() -> None:
    """Removes the node directories that crashed processes left behind, along with the cgroups of their nodes."""
    for folder in Path(gettempdir()).glob(f"{_PREFIX}*"):
        with suppress(OSError):
            if has_process_exited((folder / _OWNER_PROCESS_FILE).read_text()):
                for listener in (
                    *folder.glob(f"*/{INIT_SOCKET_NAME}"),
                    *folder.glob(f"*/*/{INIT_SOCKET_NAME}"),
                ):
                    remove_leftover_node_cgroups(listener.parent)
                shutil.rmtree(folder, ignore_errors=True)
