"""Says what a mount would prevent, for a container that has only the plain directories of its volumes."""

import errno
import os
import tempfile
from collections.abc import Iterator, Sequence
from functools import cached_property
from pathlib import Path, PurePosixPath
from typing import Final

from kube.cri.interface import Mount
from kube.cri.programs.rule_mounts import is_within

MOUNT_REMEDY: Final = "Pass the path in a variable or through pod.path, or run the program as a process"
_SCRATCH_PATHS: Final = ("/tmp", "/var/tmp", "/dev/shm")  # noqa: S108  # paths in the pod
"""Libraries write here by themselves, so the host's directory stands in for such a mount."""


class VolumeLimits:
    """The methods take absolute paths of the host. ``probed`` are the files that the container's probes look for."""

    def __init__(self, mounts: Sequence[Mount], probed: Sequence[str]) -> None:
        self._mounts = mounts
        self._probed = probed

    def is_read_only(self, path: str) -> bool:
        return is_in_any(path, self._read_only) and not is_in_any(path, self._writable)

    def refuse_if_covered(self, path: str) -> None:
        """Raises OSError for a path that leads into an outer volume, where a container would find the inner one."""
        for point, mount in self._covered.items():
            if is_in_any(path, (point,)):
                wanted = PurePosixPath(mount.container_path, Path(path).relative_to(point).as_posix())
                remedy = f"another volume is mounted there: open pod.path({str(wanted)!r})"
                raise PermissionError(errno.EACCES, remedy, path)

    def list_scratch_directories(self) -> list[str]:
        paths = [each.container_path for each in self._mounts if each.container_path in _SCRATCH_PATHS]
        if _SCRATCH_PATHS[0] in paths:
            paths.append(tempfile.gettempdir())
        return [os.path.realpath(each) for each in paths]

    def refuse_mount_path(self, path: str, *, is_change: bool) -> None:
        """Raises OSError for a path as the container would see it, which here leads to the host's files."""
        if is_in_any(path, (*self._read_only, *self._writable)):
            return
        reason = f"the volume is not mounted there. {MOUNT_REMEDY}"
        if self._needs_scratch_volume(path):
            raise PermissionError(errno.EACCES, reason, path)
        if not is_in_any(path, self._mount_paths):
            return
        if is_change:
            raise PermissionError(errno.EACCES, reason, path)
        if not os.path.lexists(path):
            raise FileNotFoundError(errno.ENOENT, reason, path)

    def _needs_scratch_volume(self, path: str) -> bool:
        """The host's directory can't stand in for a file that the volume has, or that a probe looks for there."""
        for mount in self._mounts:
            if mount.container_path in _SCRATCH_PATHS and path.startswith(f"{mount.container_path}/"):
                in_volume = mount.host_path + path.removeprefix(mount.container_path)
                return path in self._probed or os.path.isfile(in_volume)  # noqa: PTH113  # Path is too slow for each open
        return False

    @cached_property
    def _mount_paths(self) -> list[str]:
        """Where the host has its working directory, a path is more likely meant as the host's."""
        paths = (each.container_path for each in self._mounts)
        return [each for each in paths if each not in _SCRATCH_PATHS and not is_within(str(Path.cwd()), each)]

    @cached_property
    def _read_only(self) -> list[str]:
        return _list_spellings([each for each in self._mounts if each.readonly])

    @cached_property
    def _writable(self) -> list[str]:
        return _list_spellings([each for each in self._mounts if not each.readonly])

    @cached_property
    def _covered(self) -> dict[str, Mount]:
        covered = {}
        for inner, outer in iter_nested_mounts(self._mounts):
            point = str(
                Path(outer.host_path, PurePosixPath(inner.container_path).relative_to(outer.container_path))
            )
            # A subPath of the outer volume may lead there on purpose.
            if not any(is_in_any(each, (point,)) for each in (*self._read_only, *self._writable)):
                covered[point] = inner
        return covered


def iter_nested_mounts(mounts: Sequence[Mount]) -> Iterator[tuple[Mount, Mount]]:
    """Yields each mount that lies in another one, with the nearest of those."""
    for inner in mounts:
        path = inner.container_path
        outer = [
            each for each in mounts if each.container_path != path and is_within(path, each.container_path)
        ]
        if outer:
            yield inner, max(outer, key=lambda each: len(each.container_path))


def _list_spellings(mounts: Sequence[Mount]) -> list[str]:
    return [path for each in mounts for path in (each.host_path, os.path.realpath(each.host_path))]


def is_in_any(path: str, directories: Sequence[str]) -> bool:
    return any(f"{path}{os.sep}".startswith(f"{each}{os.sep}") for each in directories)
