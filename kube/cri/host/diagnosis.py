"""Translates the error output of helper programs into advice when a test container or a layer extraction fails."""

from pathlib import Path
from typing import Final

from kube.cri.host.finding import HostCheckResult, UnsupportedHostError, with_sudo
from kube.cri.host.user_namespace import diagnose_userns_error

_CAPABILITY_BITS: Final = frozendict({"CAP_SYS_ADMIN": 21, "CAP_NET_ADMIN": 12, "CAP_NET_BIND_SERVICE": 10})
_UNSUPPORTED_UPPERDIR_FS_TYPES: Final = ("overlay", "nfs", "cifs", "9p", "virtiofs", "fuse", "ecryptfs")
"""Prefixes of the file system types that overlayfs can't use for a writable layer."""
_TMPFS_MOUNT_POINT: Final = "/mnt/kube"


def require_capabilities() -> None:
    """Raises UnsupportedHostError if root can't create namespaces, or set up their network."""
    status = dict(line.split(":", 1) for line in Path("/proc/self/status").read_text().splitlines())
    for name, bit in _CAPABILITY_BITS.items():
        if not int(status["CapEff"], 16) >> bit & 1:
            remedy = "If this is a container, start it with --privileged"
            raise UnsupportedHostError(HostCheckResult(f"root lacks the capability {name}", remedy))


def diagnose_failure(message: str, folder: Path) -> HostCheckResult:
    """Returns the likely reason why a trial container failed with ``message``. ``folder`` is that container's
    directory.
    """
    of_overlay = check_overlay_support(folder) if "overlay" in message else None
    return of_overlay or diagnose_userns_error(message) or HostCheckResult(message)


def check_overlay_support(folder: Path) -> HostCheckResult | None:
    """Returns a finding if the directory's file system can't hold container layers, otherwise None."""
    kind = _get_file_system_type(folder)
    if not kind.startswith(_UNSUPPORTED_UPPERDIR_FS_TYPES):
        return None
    mount = f"{with_sudo(f'mkdir -p {_TMPFS_MOUNT_POINT}')} && {with_sudo(f'mount -t tmpfs kube {_TMPFS_MOUNT_POINT}')}"
    return HostCheckResult(
        f"the layers of containers can't be kept in {folder}, whose file system is {kind}",
        "Put TMPDIR, KUBE_IMAGE_DIR and any --data-dir on a local disk or a volume, or in memory",
        f"{mount} && export TMPDIR={_TMPFS_MOUNT_POINT} KUBE_IMAGE_DIR={_TMPFS_MOUNT_POINT}/images",
    )


def _get_file_system_type(folder: Path) -> str:
    mounts = map(str.split, Path("/proc/self/mounts").read_text(errors="replace").splitlines())
    types = {Path(place): kind for _, place, kind, *_ in mounts}
    place = folder.resolve()
    return next((types[each] for each in (place, *place.parents) if each in types), "")
