"""Finds the host's extra disks, such as a separate ``/home``. Does no I/O.

Containers need them to run on the host's files (``--host-image``).
"""

from typing import Final

_DEVICELESS_FILESYSTEM_TYPES: Final = frozenset({"9p", "nfs", "nfs4", "virtiofs", "zfs"})
_SYSTEM_DIRECTORIES: Final = ("/boot", "/dev", "/etc", "/proc", "/run", "/snap", "/sys")


def find_disk_mount_points(mountinfo: str) -> tuple[str, ...]:
    """Returns the top-level mount points of local and network disks, such as ``/home``. ``mountinfo`` is the
    content of ``/proc/self/mountinfo``.
    """
    found: list[str] = []
    for line in mountinfo.splitlines():
        place, _, source = line.partition(" - ")
        path = place.split()[4].encode().decode("unicode_escape")
        kind, device = source.split()[:2]
        is_disk = device.startswith("/dev/") or kind in _DEVICELESS_FILESYSTEM_TYPES
        if is_disk and path != "/" and not _is_inside(path, (*_SYSTEM_DIRECTORIES, *found)):
            found.append(path)
    return tuple(found)


def _is_inside(path: str, folders: tuple[str, ...]) -> bool:
    return any(path == folder or path.startswith(f"{folder}/") for folder in folders)
