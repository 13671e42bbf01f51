"""Mounts a container's root file system: an overlayfs with a writable directory on top of the image layers.

Image volumes are mounted the same way, without the writable directory. Volumes that an image declares with
``VOLUME`` are copies of its directories.
"""

import os
import posixpath
from collections.abc import Iterable, Sequence
from itertools import chain
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from kube.base.process.interpreter import require_python
from kube.cri.host.paths import explain_missing_host_path
from kube.cri.host.user_namespace import in_user_namespace
from kube.cri.images.image_root import ImageRootfsProvider
from kube.cri.interface import ContainerConfig, Mount, RuntimeServiceError
from kube.cri.machine import NodeLinuxNamespaces
from kube.cri.oci import image_files

# Force the old mount system call. The new one (util-linux 2.39+) limits ``lowerdir`` to 256 bytes, which is
# only 53 layers.
MOUNT_OVERLAY: Final = "env LIBMOUNT_FORCE_MOUNT2=always mount -t overlay overlay"
"""The command that mounts an overlay."""
_MOUNT_IMAGE: Final = f"""
mkdir -p "$0/none" "$0/files"
cd "$0"
{MOUNT_OVERLAY} -o "lowerdir=$1:none$3" files
found=$(readlink -f "files/$2")
case "$found/" in "$(readlink -f files)"/*) [ -e "$found" ] && echo "$found" ;; esac
"""
"""A script that mounts an image volume and prints the real path of the requested subpath. It prints nothing
if the subpath is outside the image.

It adds an empty layer named ``none``, because a read-only overlay needs at least two layers.
"""


HOST: Final = Path("/")
"""The layer that stands for the host's files, which ``host_images.mount_host_rootfs`` mounts."""


async def mount_rootfs(machine: NodeLinuxNamespaces, bundle: Path, layers: Sequence[Path]) -> None:
    """Mounts the root file system at the bundle's ``rootfs`` directory. ``layers`` are ordered from top to
    bottom.
    """
    for name in ("upper", "work", "rootfs", "l"):
        (bundle / name).mkdir()
    (bundle / "upper").chmod(0o755)  # sets the mode of the container's root directory
    lower = _symlink_layers(bundle / "l", layers)
    options = f"lowerdir={lower},upperdir=upper,workdir=work{overlay_options_suffix(machine)}"
    await machine.run(*MOUNT_OVERLAY.split(), "-o", options, "rootfs", cwd=bundle)


def overlay_options_suffix(machine: NodeLinuxNamespaces) -> str:
    """Returns the extra mount option that overlayfs needs on this node, or ""."""
    # In a user namespace, overlayfs keeps its metadata in ``user.*`` extended attributes.
    return "" if machine.is_root and not in_user_namespace() else ",userxattr"


async def copy_image_declared_volumes(
    machine: NodeLinuxNamespaces, bundle: Path, volumes: Iterable[str], config: ContainerConfig
) -> ContainerConfig:
    """Copies each directory that the image declares as a ``VOLUME``, and returns the config with mounts for
    the copies. Paths where the container has its own mount are skipped.

    The root file system must already be mounted. Raises RuntimeServiceError.
    """
    missing = set(map(_to_absolute_path, volumes)) - {
        _to_absolute_path(mount.container_path) for mount in config.mounts
    }
    pairs = [(path, str(bundle / "copies" / str(number))) for number, path in enumerate(sorted(missing))]
    if not pairs:
        return config
    program = (require_python(), "-I", "-S", image_files.__file__)
    await machine.run(*program, str(bundle / "rootfs"), *chain.from_iterable(pairs))
    return replace(config, mounts=(*config.mounts, *(Mount(*pair) for pair in pairs)))


def _to_absolute_path(path: str) -> str:
    return posixpath.normpath(f"/{path.lstrip('/')}")


async def mount_image_volumes(
    machine: NodeLinuxNamespaces, images: ImageRootfsProvider, bundle: Path, config: ContainerConfig
) -> ContainerConfig:
    """Mounts the container's image volumes and returns the config with their host paths filled in. Raises
    RuntimeServiceError.
    """
    mounts = []
    for number, mount in enumerate(config.mounts):
        if mount.image is not None:
            image = await images.acquire_rootfs(mount.image.image, f"{bundle.name}/{number}")
            folder = bundle / "volumes" / str(number)
            (folder / "l").mkdir(parents=True)
            arguments = (
                _symlink_layers(folder / "l", image.layers),
                mount.image_sub_path,
                overlay_options_suffix(machine),
            )
            path = await machine.run("sh", "-ec", _MOUNT_IMAGE, str(folder), *arguments)
            if not path:
                raise RuntimeServiceError(
                    f"failed to mount image volume: {image.name} has no {mount.image_sub_path}"
                )
            mount = replace(mount, host_path=path.decode().strip(), image=None)  # noqa: PLW2901  # fills in the host path
        mounts.append(mount)
    return replace(config, mounts=tuple(mounts))


async def create_missing_mount_sources(machine: NodeLinuxNamespaces, mounts: Iterable[Mount]) -> None:
    """Creates missing mount sources as directories on the node, as containerd does. Raises RuntimeServiceError."""
    for path in [mount.host_path for mount in mounts if _may_be_missing_on_node(machine, mount.host_path)]:
        try:
            await machine.run("sh", "-ec", '[ -e "$0" ] || mkdir -p -m 755 "$0"', path)
        except RuntimeServiceError as error:
            raise RuntimeServiceError(explain_missing_host_path(path, error)) from None


def _may_be_missing_on_node(machine: NodeLinuxNamespaces, path: str) -> bool:
    """Returns whether a path may be missing on the node. The node has its own /run, so paths under /run are
    looked up there instead of on the host.
    """
    place = Path(path).resolve()
    return not os.path.exists(machine.to_host_path(place) if place.is_relative_to("/run") else place)  # noqa: PTH110  # it never raises


def _symlink_layers(folder: Path, layers: Sequence[Path]) -> str:
    """Creates a short symlink for each layer, and returns the overlay's ``lowerdir`` option. Full paths could
    exceed the 4 KB limit on mount options. If there are no layers, an empty directory is used.
    """
    for number, layer in enumerate(layers):
        (folder / str(number)).symlink_to(layer)
    return ":".join(f"{folder.name}/{number}" for number in range(len(layers))) or folder.name
