"""Applies ``fsGroup`` ownership to a volume's files, so that every container of the pod can use them.

Semantics: ``VolumeOwnership`` of pkg/volume/volume_linux.go.
"""

import os
import stat
import sys
from pathlib import Path
from typing import Final

_READ_WRITE_MODE_BITS: Final = 0o660
_READ_ONLY_MODE_BITS: Final = 0o440
_EXECUTE_MODE_BITS: Final = 0o110


def set_volume_ownership(
    folder: Path, group: int | None, *, read_only: bool = False, policy: str | None = None
) -> None:
    """Applies the fsGroup to a directory recursively. Raises OSError.

    - ``read_only``: only the kubelet writes the volume, as with a ConfigMap.
    - ``policy``: the pod's fsGroupChangePolicy.
    """
    if group is None:
        return
    # Only root can assign an arbitrary group. Without root, rely on world permissions where possible.
    if sys.platform != "win32" and os.geteuid() != 0:
        if read_only:
            _make_world_readable(folder)
        if read_only or folder.stat().st_mode & stat.S_IWOTH:
            return
    allowed = _READ_ONLY_MODE_BITS if read_only else _READ_WRITE_MODE_BITS
    if policy == "OnRootMismatch" and _has_expected_ownership(folder, group, allowed | _EXECUTE_MODE_BITS):
        return
    for place, folders, files in os.walk(folder, topdown=False):
        for name in (*folders, *files):
            _set_group_and_mode(Path(place, name), group, allowed)
    _set_group_and_mode(folder, group, allowed)


def _make_world_readable(folder: Path) -> None:
    for path in folder.rglob("*"):
        mode = path.lstat().st_mode
        if stat.S_ISREG(mode):
            path.chmod(stat.S_IMODE(mode) | _READ_ONLY_MODE_BITS | stat.S_IROTH)


def _has_expected_ownership(folder: Path, group: int, allowed: int) -> bool:
    found = folder.stat()
    return found.st_gid == group and found.st_mode & allowed == allowed and bool(found.st_mode & stat.S_ISGID)


def _set_group_and_mode(path: Path, group: int, allowed: int) -> None:
    if sys.platform != "win32":
        os.chown(path, -1, group, follow_symlinks=False)
    mode = path.lstat().st_mode
    if stat.S_ISLNK(mode):
        return
    if stat.S_ISDIR(mode):
        allowed |= _EXECUTE_MODE_BITS | stat.S_ISGID
    path.chmod(stat.S_IMODE(mode) | allowed)
