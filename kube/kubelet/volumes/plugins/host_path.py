"""The volume type hostPath. Semantics: pkg/volume/hostpath."""

import os
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from kube.api.types.core_v1 import HostPathVolumeSource, Volume
from kube.cri.host.paths import explain_missing_host_path
from kube.cri.interface import RuntimeServiceError
from kube.kubelet.config import ExtraMount
from kube.kubelet.volumes.plugins.interface import MountSource, Run, VolumeSetupContext

_HOST_PATH_TYPE_CHECKS: Final = frozendict(
    {
        "Directory": ("-d", "directory"),
        "File": ("-f", "file"),
        "Socket": ("-S", "socket file"),
        "CharDevice": ("-c", "character device"),
        "BlockDevice": ("-b", "block device"),
    }
)
"""Maps each hostPath type to its shell test flag and its name in error messages."""
_DETECT_FILE_TYPE_SCRIPT: Final = "".join(
    f'[ {flag} "$1" ] && echo {type_}; ' for type_, (flag, _) in _HOST_PATH_TYPE_CHECKS.items()
) + ('[ -e "$1" ] || echo missing')
_CREATE_SCRIPT_BY_TYPE: Final = frozendict(
    {
        "DirectoryOrCreate": '[ -e "$1" ] || mkdir -p -m 755 "$1"',
        "FileOrCreate": '[ -e "$1" ] || { : > "$1"; chmod 644 "$1"; }',
    }
)
_PATHS_OF_THE_MACHINE: Final = (
    *("/proc", "/sys", "/lib/modules", "/usr/share/zoneinfo"),
    *("/etc/localtime", "/etc/machine-id", "/etc/os-release", "/etc/ssl/certs"),
    *("/dev/null", "/dev/zero", "/dev/random", "/dev/urandom", "/dev/kmsg", "/dev/fuse", "/dev/kvm", "/dev/net/tun"),
)  # fmt: skip
"""What DaemonSets commonly read on a node. A node with private files has these too, read-only."""
_NODE_DIRECTORIES: Final = ("etc", "home", "media", "mnt", "opt", "root", "srv", "var/lib/kubelet", "var/log")
_NODE_TEMPORARY_DIRECTORIES: Final = ("dev/shm", "tmp", "var/tmp")
_MAX_SYMLINKS: Final = 8


def create_private_files(folder: Path, logs: Path) -> tuple[ExtraMount, ...]:
    """Creates a node's own root directory at ``folder``, and returns mounts that cover every path. Raises OSError."""
    logs.mkdir(exist_ok=True)
    for names, mode in ((_NODE_DIRECTORIES, 0o755), (_NODE_TEMPORARY_DIRECTORIES, 0o1777)):
        for name in names:
            (folder / name).mkdir(parents=True, exist_ok=True)
            (folder / name).chmod(mode)
    return (
        ExtraMount("/", str(folder)),
        ExtraMount("/var/log/pods", str(logs)),
        *(ExtraMount(path, "/run") for path in ("/run", "/var/run")),  # each node has a tmpfs there
        *(ExtraMount(path, path, read_only=True) for path in _PATHS_OF_THE_MACHINE if Path(path).exists()),
    )


async def set_up_host_path_volume(volume: Volume, context: VolumeSetupContext) -> MountSource:
    assert volume.host_path is not None
    path, read_only = await resolve_host_path(volume.host_path.path, context.extra_mounts, context.run)
    try:
        found = await ensure_host_path(replace(volume.host_path, path=path), context.run)
    except ValueError as error:
        if not any(each.node_path == "/" for each in context.extra_mounts):
            raise
        why = str(error).replace(path, volume.host_path.path)
        raise ValueError(f"{why}. The node has its own files: map your machine's with extraMounts") from None
    # /sys has writable mounts below it. crun 1.8 can't make a file recursively read-only.
    return MountSource(found, read_only=read_only, recursive_read_only=read_only and found.is_dir())


async def resolve_host_path(path: str, mounts: Sequence[ExtraMount], run: Run) -> tuple[str, bool]:
    """Translates a path inside the node to a host path, using the innermost mount, or the first of equal ones.
    Also returns whether that mount is read-only. A symlink that leads out of its mount names a path of the node.

    Raises ValueError, or RuntimeServiceError if a read-only mount lacks the path, which must not be created there.
    """
    for _attempt in range(_MAX_SYMLINKS):
        inside = Path("/", path.lstrip("/"))
        matching = [each for each in mounts if inside.is_relative_to(each.node_path)]
        if not matching:
            return path, False
        mount = max(matching, key=lambda each: len(Path(each.node_path).parts))
        translated = str(mount.host_path / inside.relative_to(mount.node_path))
        try:
            output = await run(
                "readlink", "-vze" if mount.read_only else "-vzm", "--", mount.host_path, translated
            )
        except RuntimeServiceError as error:
            if not mount.read_only:
                raise
            raise RuntimeServiceError(
                f"{mount.node_path} is read-only, so {path} must exist: {error}"
            ) from None
        top, path, _ = os.fsdecode(output).split("\0")
        if Path(path).is_relative_to(top):
            return translated, mount.read_only
    raise ValueError(f"{path}: too many levels of symbolic links")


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
