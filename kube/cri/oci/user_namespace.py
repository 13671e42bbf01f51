"""User namespaces for pods with ``hostUsers: false``. Root in such a pod has no privileges on the host.

Image and volume files keep their owners on disk. Each container gets ID-mapped mounts of them (``idmap``).
"""

import os
from collections.abc import Sequence
from itertools import chain
from pathlib import Path
from typing import Final, NamedTuple

from msgspec.structs import replace

from kube.base.process.interpreter import require_python
from kube.cri.interface import ContainerConfig, MountPropagation
from kube.cri.linux import UserNamespace
from kube.cri.machine import NodeLinuxNamespaces
from kube.cri.oci import idmap
from kube.cri.oci.rootfs import MOUNT_OVERLAY, overlay_options_suffix

CREATE_USER_NAMESPACE_SCRIPT: Final = """
mkdir -p "$0"
unshare --user --net --ipc --uts sleep 60 </dev/null >/dev/null 2>&1 &
until [ "$(readlink /proc/$!/ns/uts)" != "$(readlink /proc/self/ns/uts)" ]; do :; done
echo "$2" >/proc/$!/uid_map
echo "$3" >/proc/$!/gid_map
for kind in user ipc uts; do
    touch "$0/$kind"
    mount --bind "/proc/$!/ns/$kind" "$0/$kind"
done
touch "$1"
mount --bind "/proc/$!/ns/net" "$1"
kill $!
"""
"""A shell script that creates a pod's user namespace and its other namespaces. The user namespace owns the
others, so the pod's root user has privileges in them.

Arguments: the directory for the namespace files, the network namespace file, the UID map and the GID map.
"""
_IDMAPPED_MOUNT_SCRIPT: Final = f"""
trap 'umount -l l/* 2>/dev/null' EXIT  # the overlay keeps them
"$@"
{MOUNT_OVERLAY} -o "$0" rootfs
place=/run/roots/${{PWD##*/}}
mkdir -p "$place"
mount --bind rootfs "$place"
"""


class PodUserNamespace(NamedTuple):
    """The path of a pod's user namespace, and the host UID and GID of the pod's root user."""

    namespace: str
    uid: int
    gid: int


def format_id_maps(users: UserNamespace) -> tuple[str, ...]:
    """Returns the contents of ``uid_map`` and ``gid_map``."""
    return tuple(
        "\n".join(f"{each.container_id} {each.host_id} {each.length}" for each in mappings)
        for mappings in (users.uids, users.gids)
    )


def container_rootfs_path(container_id: str, users: PodUserNamespace | None) -> str:
    """Returns the rootfs path for the OCI spec. A pod with its own user namespace gets a path under
    /run/roots, because its users lack permission to enter the bundle directory.
    """
    return "rootfs" if users is None else f"/run/roots/{container_id}"


def prepare_idmapped_volumes(
    machine: NodeLinuxNamespaces, bundle: Path, config: ContainerConfig
) -> ContainerConfig:
    """Creates a mount point for an ID-mapped mount of each volume. Returns the config with these mount points
    as the volumes' host paths.

    Volumes with mount propagation are left unchanged. So are image volumes, because they are overlays, which
    most kernels can't ID-map.
    """
    mounts = []
    for number, mount in enumerate(config.mounts):
        place = bundle / "mapped" / str(number)
        is_image = Path(mount.host_path).is_relative_to(bundle.resolve())
        if is_image or mount.propagation is not MountPropagation.PRIVATE:
            mounts.append(mount)
            continue
        place.parent.mkdir(exist_ok=True)
        if (machine.root / str(Path(mount.host_path).resolve()).lstrip("/")).is_dir():
            place.mkdir()
        else:
            place.touch()
        mounts.append(replace(mount, host_path=str(place)))
    return replace(config, mounts=tuple(mounts))


async def mount_idmapped(
    machine: NodeLinuxNamespaces,
    bundle: Path,
    layers: Sequence[Path],
    users: PodUserNamespace,
    volumes: Sequence[tuple[str, str]],
) -> None:
    """Creates ID-mapped mounts for the root file system and for ``volumes``, which are (source, mount point)
    pairs. Raises RuntimeServiceError.
    """
    for name in ("upper", "work", "rootfs", "l"):
        (bundle / name).mkdir()
    os.chown(bundle / "upper", users.uid, users.gid)
    (bundle / "upper").chmod(0o755)
    places = [f"l/{number}" for number in range(len(layers))]
    for place in places:
        (bundle / place).mkdir()
    pairs = [*zip(map(str, layers), places, strict=True), *volumes]
    options = (
        f"lowerdir={':'.join(places) or 'l'},upperdir=upper,workdir=work{overlay_options_suffix(machine)}"
    )
    program = (require_python(), "-I", "-S", idmap.__file__, users.namespace, *chain.from_iterable(pairs))
    await machine.run("sh", "-ec", _IDMAPPED_MOUNT_SCRIPT, options, *program, cwd=bundle)
