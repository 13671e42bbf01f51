"""The volume type hostPath. Semantics: pkg/volume/hostpath."""

from collections.abc import Iterable
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from kube.api.types.core_v1 import HostPathVolumeSource, Volume
from kube.cri.host.paths import explain_missing_host_path
from kube.cri.interface import RuntimeServiceError
from kube.kubelet.config import ExtraMount
from kube.kubelet.volumes.plugins.interface import MountSource, Run, VolumeSetupContext

_HOST_PATH_TYPE_CHECKS: Final = {
    "Directory": ("-d", "directory"),
    "File": ("-f", "file"),
    "Socket": ("-S", "socket file"),
    "CharDevice": ("-c", "character device"),
    "BlockDevice": ("-b", "block device"),
}
"""Maps each hostPath type to its shell test flag and its name in error messages."""
_DETECT_FILE_TYPE_SCRIPT: Final = "".join(
    f'[ {flag} "$1" ] && echo {type_}; ' for type_, (flag, _) in _HOST_PATH_TYPE_CHECKS.items()
) + ('[ -e "$1" ] || echo missing')
_CREATE_SCRIPT_BY_TYPE: Final = {
    "DirectoryOrCreate": '[ -e "$1" ] || mkdir -p -m 755 "$1"',
    "FileOrCreate": '[ -e "$1" ] || { : > "$1"; chmod 644 "$1"; }',
}


async def set_up_host_path_volume(volume: Volume, context: VolumeSetupContext) -> MountSource:
    assert volume.host_path is not None
    path, read_only = resolve_host_path(volume.host_path.path, context.extra_mounts)
    return MountSource(
        await ensure_host_path(replace(volume.host_path, path=path), context.run), read_only=read_only
    )


def resolve_host_path(path: str, mounts: Iterable[ExtraMount]) -> tuple[str, bool]:
    """Translates a path inside the node to a host path, using the mount with the longest matching prefix.
    Also returns whether that mount is read-only.
    """
    for mount in sorted(mounts, key=lambda each: len(each.node_path), reverse=True):
        if Path(path).is_relative_to(mount.node_path):
            return str(mount.host_path / Path(path).relative_to(mount.node_path)), mount.read_only
    return path, False


async def ensure_host_path(source: HostPathVolumeSource, run: Run) -> Path:
    """Checks a hostPath's type, and creates the path for an ``OrCreate`` type.

    Raises ValueError for the wrong type, or RuntimeServiceError if the path can't be created.
    """
    path, type_ = source.path, source.type or ""
    # Run the commands inside the node, because directories such as /run differ from the host's.
    if type_:
        if type_ in _CREATE_SCRIPT_BY_TYPE:
            try:
                await run("sh", "-ec", _CREATE_SCRIPT_BY_TYPE[type_], "sh", path)
            except RuntimeServiceError as error:
                raise RuntimeServiceError(explain_missing_host_path(path, error)) from None
        wanted = type_.removesuffix("OrCreate")
        found = (await run("sh", "-c", _DETECT_FILE_TYPE_SCRIPT, "sh", path)).decode().strip()
        if found != wanted:
            raise ValueError(_type_mismatch_message(path, _HOST_PATH_TYPE_CHECKS[wanted][1], found))
    return Path(path)


def _type_mismatch_message(path: str, what: str, found: str) -> str:
    if found in _HOST_PATH_TYPE_CHECKS:
        return f"hostPath type check failed: {path} is not a {what}, it's a {found}"
    why = "only recognise file, directory, socket, block device and character device"
    if found == "missing":
        why = f'path "{path}" does not exist'
    return f"hostPath type check failed, {path} is not a {what}, unable to determine its type: {why}"
