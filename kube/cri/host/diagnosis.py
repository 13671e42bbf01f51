"""Translates the error output of helper programs into advice when a test container or a layer extraction fails."""

from pathlib import Path
from typing import Final

from kube.cri.host.finding import Finding, UnfitHostError, as_root
from kube.cri.host.user_namespace import why_refused

_SYS_ADMIN: Final = 1 << 21
_NO_UPPER_LAYER: Final = ("overlay", "nfs", "cifs", "9p", "virtiofs", "fuse", "ecryptfs")
"""Prefixes of the file system types that overlayfs can't use for a writable layer."""
_IN_MEMORY: Final = "/mnt/kube"


def require_rights() -> None:
    """Raises UnfitHostError if root can't create namespaces."""
    status = dict(line.split(":", 1) for line in Path("/proc/self/status").read_text().splitlines())
    if not int(status["CapEff"], 16) & _SYS_ADMIN:
        remedy = "If this is a container, start it with --privileged"
        raise UnfitHostError(Finding("root lacks the capability CAP_SYS_ADMIN", remedy))


def diagnose(message: str, folder: Path) -> Finding:
    """Returns the likely cause of an error message. ``folder`` is the test container's directory."""
    of_overlay = unfit_folder(folder) if "overlay" in message else None
    return of_overlay or why_refused(message) or _only_root(message) or Finding(message)


def unfit_folder(folder: Path) -> Finding | None:
    """Returns a finding if the directory's file system can't hold container layers, otherwise None."""
    kind = _file_system(folder)
    if not kind.startswith(_NO_UPPER_LAYER):
        return None
    mount = f"{as_root(f'mkdir -p {_IN_MEMORY}')} && {as_root(f'mount -t tmpfs kube {_IN_MEMORY}')}"
    return Finding(
        f"the layers of containers can't be kept in {folder}, whose file system is {kind}",
        "Put TMPDIR, KUBE_IMAGE_DIR and any --data-dir on a local disk or a volume, or in memory",
        f"{mount} && export TMPDIR={_IN_MEMORY} KUBE_IMAGE_DIR={_IN_MEMORY}/images",
    )


def _only_root(message: str) -> Finding | None:
    if Path("/proc/self/gid_map").read_text().split()[2::3] == ["1"]:
        remedy = "Create the namespace with unshare --map-auto, or run kube outside of it"
        return Finding(f"{message} (this user namespace has no other users than root)", remedy)
    return None


def _file_system(folder: Path) -> str:
    mounts = map(str.split, Path("/proc/self/mounts").read_text(errors="replace").splitlines())
    types = {Path(place): kind for _, place, kind, *_ in mounts}
    place = folder.resolve()
    return next((types[each] for each in (place, *place.parents) if each in types), "")
