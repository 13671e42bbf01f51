"""Gives a mounted file, such as a ``subPath`` mount, the same name on the host as in the container. The name
matters because many programs choose a parser by file extension.
"""

import os
from pathlib import Path

from msgspec.structs import replace

from kube.cri.interface import ContainerConfig, Mount


def is_renamed_file_mount(mount: Mount) -> bool:
    """Returns whether a mount is a file whose name on the host differs from its name in the container."""
    return Path(mount.host_path).name != Path(mount.container_path).name and os.path.isfile(mount.host_path)  # noqa: PTH113  # os.path.isfile never raises


def symlink_renamed_file_mounts(container: ContainerConfig, pod_folder: Path) -> ContainerConfig:
    """Gives each mounted file a symlink with the file name that the container expects. Returns the config
    with the symlinks as host paths. Raises OSError.
    """
    mounts = list(container.mounts)
    for number, mount in enumerate(mounts):
        if is_renamed_file_mount(mount):
            link = pod_folder / f"{container.name}.files" / str(number) / Path(mount.container_path).name
            link.parent.mkdir(parents=True, exist_ok=True)
            link.unlink(missing_ok=True)
            try:
                link.symlink_to(mount.host_path)
            except OSError:  # on Windows, symlinks need a privilege
                link.hardlink_to(mount.host_path)
            mounts[number] = replace(mount, host_path=str(link))
    return replace(container, mounts=tuple(mounts))
