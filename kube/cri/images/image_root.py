"""A runtime's view of an image: its container defaults and its layer directories. Does no I/O."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any, Protocol

import msgspec

from kube.apimachinery.meta.struct import EMPTY_MAP


class ImageConfig(msgspec.Struct, frozen=True):
    """The defaults that an image has for its containers (``config`` in the OCI image specification).

    ``env`` has entries such as ``PATH=/bin``. ``user`` is ``USER``, ``UID``, ``USER:GROUP`` or ``UID:GID``.
    ``volumes`` are paths, and ``exposed_ports`` has entries such as ``80/tcp``.
    """

    entrypoint: tuple[str, ...] = ()
    cmd: tuple[str, ...] = ()
    env: tuple[str, ...] = ()
    user: str = ""
    working_dir: str = ""
    stop_signal: str = ""
    volumes: tuple[str, ...] = ()
    exposed_ports: tuple[str, ...] = ()
    labels: Mapping[str, str] = EMPTY_MAP

    @property
    def user_name(self) -> int | str | None:
        """The user without the group, as an int if it is numeric, or None if the image does not set a user."""
        user = self.user.partition(":")[0]
        is_number = user.isascii() and user.isdigit() and len(user) < 19  # longer numbers may overflow int64
        return int(user) if is_number else user or None


def parse_image_config(fields: Mapping[str, Any]) -> ImageConfig:
    """Parses the ``config`` object of an image configuration. Raises msgspec.ValidationError."""
    given = {name: value for name, value in fields.items() if value is not None}
    return msgspec.convert(
        {
            "entrypoint": given.get("Entrypoint", ()),
            "cmd": given.get("Cmd", ()),
            "env": given.get("Env", ()),
            "user": given.get("User", ""),
            "working_dir": given.get("WorkingDir", ""),
            "stop_signal": given.get("StopSignal", ""),
            "volumes": tuple(given.get("Volumes", ())),
            "exposed_ports": tuple(given.get("ExposedPorts", ())),
            "labels": given.get("Labels", {}),
        },
        ImageConfig,
    )


class ImageRoot(msgspec.Struct, frozen=True):
    """An image's root file system. ``layers`` are the overlayfs lower directories, top layer first. The list
    may be empty and has no duplicates. The directories must never be modified.

    A rootless runtime must mount the layers with the ``userxattr`` option. Its user namespace must have the
    ID mapping that was used for unpacking (``unshare --map-root-user --map-auto``).
    """

    config: ImageConfig
    layers: tuple[Path, ...]
    name: str = ""
    """The image name shown in a container's status. This is a tag if the image has one."""
    digest: str = ""
    """``REPOSITORY@DIGEST`` with the manifest digest, or the image ID if the image did not come from a registry."""
    program_files: tuple[str, ...] = ()
    """If the host's files are the image, the paths that its program needs."""


class ImageRootfsProvider(Protocol):
    """The image store interface for runtimes that mount root file systems themselves."""

    async def acquire_rootfs(self, image_id: str, holder: str = "") -> ImageRoot:
        """Returns an image's root file system. Raises NotFoundError if the node lacks the image.

        Pass a container ID as ``holder`` to keep the layers on disk until
        ``release_container_rootfs(holder)``, even if the image is removed or the process exits.

        For a container's additional images, pass ``ID/1``, ``ID/2`` and so on. Releasing ``ID`` releases them
        all.
        """

    async def release_container_rootfs(self, holder: str) -> None:
        """Releases the image layers that were kept for the container ID ``holder``, so that they can be
        removed. Does nothing if the ID is unknown or already released.
        """
