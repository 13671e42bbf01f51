"""Lists the host devices for a container in the format of the OCI runtime spec.

Follows containerd's WithDevices, WithHostDevices and WithPrivilegedDevices.
"""

import os
import stat
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

from kube.cri.interface import ContainerConfig, Device, RuntimeServiceError

_DEV: Final = "/dev"
_SKIPPED_DEV_ENTRIES: Final = frozenset(
    {"pts", "shm", "fd", "mqueue", "console", ".lxc", ".lxd-mounts", ".udev"}
)
"""Entries of /dev that are not passed through, because each container has its own."""
_DEVICE_TYPE_BY_FILE_TYPE: Final = frozendict({stat.S_IFCHR: "c", stat.S_IFBLK: "b", stat.S_IFIFO: "p"})


def container_devices(config: ContainerConfig) -> tuple[tuple[dict[str, Any], str], ...]:
    """Returns each device with its permissions, such as ``rwm``. Privileged containers get all host devices.
    Raises RuntimeServiceError.
    """
    wanted = config.devices
    if config.linux.security_context.privileged:
        wanted = (*wanted, Device(_DEV, _DEV))
    found: dict[str, tuple[dict[str, Any], str]] = {}
    for device in wanted:
        try:
            for path, place in _walk_devices(
                Path(device.host_path).resolve(strict=True), device.container_path
            ):
                found.setdefault(place, (_to_oci_device(path, place), device.permissions))
        except (OSError, KeyError) as error:
            why = (
                "not a device node" if isinstance(error, KeyError) else os.strerror(error.errno or 0).lower()
            )
            raise RuntimeServiceError(f'lookup device "{device.host_path}": {why}') from None
    return tuple(found.values())


def _walk_devices(path: Path, place: str) -> Iterator[tuple[Path, str]]:
    """Yields (host path, container path) for the device at ``path``, or for all devices under it if it is a
    directory.
    """
    if not path.is_dir():
        yield path, place
        return
    for each in path.iterdir():
        is_device = stat.S_IFMT(each.lstat().st_mode) in _DEVICE_TYPE_BY_FILE_TYPE
        if each.name not in _SKIPPED_DEV_ENTRIES and (is_device or (each.is_dir() and not each.is_symlink())):
            yield from _walk_devices(each, f"{place}/{each.name}")


def _to_oci_device(path: Path, place: str) -> dict[str, Any]:
    """Returns the OCI device entry for a file. Raises KeyError if the file is not a device."""
    status = path.stat()
    return {
        "type": _DEVICE_TYPE_BY_FILE_TYPE[stat.S_IFMT(status.st_mode)],
        "path": place,
        "major": os.major(status.st_rdev),
        "minor": os.minor(status.st_rdev),
        "fileMode": stat.S_IMODE(status.st_mode),
        "uid": status.st_uid,
        "gid": status.st_gid,
    }
