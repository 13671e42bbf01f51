"""The folder in which the real nodes of a cluster have their files on this host."""

import shutil
from contextlib import suppress
from pathlib import Path
from tempfile import gettempdir, mkdtemp
from typing import Final

from kube.base.processes import has_ended, process_mark
from kube.cri.machine import LISTENER, remove_groups_of

_PREFIX: Final = "kube-nodes-"
_OWNER: Final = "process"


class NodeFolder:
    """``kept`` is a folder that the next cluster continues with. By default it is a new one, which ends with
    the cluster.
    """

    def __init__(self, kept: Path | None = None) -> None:
        self.kept = None if kept is None else kept.absolute()
        self._temporary: Path | None = None

    def path(self, node: str) -> Path:
        """The folder of a node, which exists. Raises OSError."""
        root = self.kept or self._temporary
        if root is None:
            _remove_abandoned()
            root = self._temporary = Path(mkdtemp(prefix=_PREFIX))
            (root / _OWNER).write_text(process_mark())
        folder = root / node
        folder.mkdir(parents=True, exist_ok=True)
        folder.chmod(0o700)  # it has the logs and the volumes of pods
        return folder

    def ending(self) -> list[Path]:
        """The folders of nodes that end with the cluster."""
        return [each for each in self._temporary.iterdir() if each.is_dir()] if self._temporary else []

    def close(self) -> None:
        if self._temporary is not None:
            shutil.rmtree(self._temporary, ignore_errors=True)
            self._temporary = None


def _remove_abandoned() -> None:
    """Remove the folders of processes that have crashed, and the control groups of machines that were killed too."""
    for folder in Path(gettempdir()).glob(f"{_PREFIX}*"):
        with suppress(OSError):
            if has_ended((folder / _OWNER).read_text()):
                for listener in (*folder.glob(f"*/{LISTENER}"), *folder.glob(f"*/*/{LISTENER}")):
                    remove_groups_of(listener.parent)
                shutil.rmtree(folder, ignore_errors=True)
