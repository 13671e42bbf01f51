"""Tracks the files that simulated containers create in their volumes. Only the names are stored."""

from collections.abc import Iterable, Sequence

from kube.cri.interface import Mount


def list_empty_volumes(mounts: Iterable[Mount]) -> frozenset[str]:
    """Returns the mount paths, with a final slash, below which only the containers create files."""
    return frozenset(f"{each.container_path.rstrip('/')}/" for each in mounts if not each.readonly)


class SimulatedFiles:
    """The simulated files of one node, stored as paths that start with a volume's ``host_path``."""

    def __init__(self) -> None:
        self._paths: set[str] = set()

    def list_visible_paths(self, mounts: Sequence[Mount]) -> frozenset[str]:
        return list_empty_volumes(mounts).union(
            f"{mount.container_path}{path.removeprefix(mount.host_path)}"
            for mount in mounts
            for path in self._paths
            if path.startswith(f"{mount.host_path}/")
        )

    def add(self, paths: Iterable[str], mounts: Sequence[Mount]) -> None:
        """Records files that a container created. Files outside of its volumes are ignored."""
        self._paths.update(
            f"{mount.host_path}{path.removeprefix(mount.container_path)}"
            for path in paths
            for mount in mounts
            if path.startswith(f"{mount.container_path}/")
        )

    def remove_by_prefix(self, prefix: str) -> None:
        self._paths = {path for path in self._paths if not path.startswith(prefix)}
