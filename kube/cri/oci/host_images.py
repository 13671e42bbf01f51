"""Images that consist of this host's files and its current virtual environment (``--host-image``)."""

import json
import os
import site
import sys
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Final, Protocol

from kube.cri.host_image_rules import HostImageRule, find_host_image
from kube.cri.images.image_root import ImageConfig, ImageRoot, ImageRootfsProvider
from kube.cri.interface import (
    AuthConfig,
    ContainerConfig,
    Image,
    ImageService,
    ImageSpec,
    RuntimeServiceError,
)
from kube.cri.machine import NodeLinuxNamespaces
from kube.cri.oci import host_root
from kube.cri.oci.host_files import find_disk_mount_points
from kube.cri.oci.rootfs import HOST, overlay_options_suffix
from kube.cri.stats import ImageFsInfo

PREFIX: Final = "host-image://"
"""The ID of a host image is this prefix followed by the image name."""
INHERITED_ENV_VARS: Final = (
    "PATH",
    "LD_LIBRARY_PATH",
    "PYTHONPATH",
    "PYTHONHOME",
    "LANG",
    "LC_ALL",
    "LC_CTYPE",
)
"""The only environment variables that containers inherit from this process. Other variables may hold credentials."""


class MountableImageService(ImageService, ImageRootfsProvider, Protocol):
    """An image service that also provides root file systems for the runtime to mount."""


class HostImageService:
    """An image service that uses the host's file system in place of the images that match ``rules``."""

    def __init__(
        self,
        rules: Sequence[HostImageRule],
        others: MountableImageService,
        has_program: Callable[[str], object] = lambda _: False,
    ) -> None:
        self._rules = rules
        self._others = others
        """The image service for all other images."""
        self._has_program = has_program
        """If this returns true for an image, ``rules`` do not apply to that image."""
        self._environment = tuple(
            f"{name}={value}" for name, value in host_image_environment(os.environ).items()
        )
        self._working_dir = str(Path.cwd())

    def _find_host_image(self, name: str) -> Image | None:
        if find_host_image(self._rules, name) is None or self._has_program(name):
            return None
        return Image(id=PREFIX + name)

    async def image_status(self, spec: ImageSpec) -> Image | None:
        return self._find_host_image(spec.image) or await self._others.image_status(spec)

    async def pull_image(self, spec: ImageSpec, auth: AuthConfig | None = None) -> Image:
        return self._find_host_image(spec.image) or await self._others.pull_image(spec, auth)

    async def list_images(self) -> tuple[Image, ...]:
        return await self._others.list_images()

    async def remove_image(self, spec: ImageSpec) -> None:
        await self._others.remove_image(spec)

    async def image_fs_info(self) -> ImageFsInfo:
        return await self._others.image_fs_info()

    async def acquire_rootfs(self, image_id: str, holder: str = "") -> ImageRoot:
        name = image_id.removeprefix(PREFIX)
        rule = None if name == image_id else find_host_image(self._rules, name)
        if rule is None:
            return await self._others.acquire_rootfs(image_id, holder)
        if "/" in holder:
            raise RuntimeServiceError(f"{name} is a host image, which can't be mounted as a volume")
        config = ImageConfig(entrypoint=rule.entrypoint, env=self._environment, working_dir=self._working_dir)
        return ImageRoot(config, (HOST,))

    async def release_container_rootfs(self, holder: str) -> None:
        await self._others.release_container_rootfs(holder)


def host_image_environment(host: Mapping[str, str]) -> dict[str, str]:
    """Returns the environment variables for a container that uses the host's file system."""
    variables = {name: host[name] for name in INHERITED_ENV_VARS if name in host}
    path = variables.get("PATH", os.defpath).split(os.pathsep)
    # Prefer the user's active virtualenv. This process may run in a private one that pipx created.
    if virtual := host.get("VIRTUAL_ENV") or (sys.prefix if sys.prefix != sys.base_prefix else ""):
        variables["VIRTUAL_ENV"] = virtual
    elif site.ENABLE_USER_SITE:
        # Set PYTHONUSERBASE, because Python would otherwise derive it from HOME, which is overridden below.
        variables["PYTHONUSERBASE"] = site.getuserbase()
    programs = f"{virtual}/bin" if virtual else str(Path(sys.executable).parent)
    variables["PATH"] = os.pathsep.join(dict.fromkeys((programs, *path)))
    # Override HOME. Otherwise, Kubernetes clients in the pod would find the user's ~/.kube/config and prefer
    # it to the pod's service account.
    return variables | {"HOME": host_root.HOME}


async def mount_host_rootfs(
    machine: NodeLinuxNamespaces, bundle: Path, config: ContainerConfig, image: ImageConfig
) -> None:
    """Mounts the host's files at the bundle's ``rootfs`` directory. Raises RuntimeServiceError."""
    if not (config.command or config.args or image.entrypoint):
        raise RuntimeServiceError(
            "no command specified: give the container a command, or give its host image an entry point "
            f"with --host-image '{config.image}=COMMAND'"
        )
    variables = dict(entry.split("=", 1) for entry in image.env)
    places = (variables.get(name, "").split(os.pathsep) for name in ("PATH", "PYTHONPATH", "PYTHONUSERBASE"))
    python = Path(variables["PATH"].partition(os.pathsep)[0], "python3")
    code = [*(each for paths in places for each in paths if each.startswith("/")), str(python)]
    mountinfo = Path("/proc/self/mountinfo").read_text()  # noqa: ASYNC240  # procfs does not block
    plan: host_root.MountPlan = {
        "mountinfo": mountinfo,
        "disks": list(find_disk_mount_points(mountinfo)),
        "code": [*code, image.working_dir],
        "targets": {
            config.working_dir or image.working_dir: "/",
            "/etc/hostname": os.devnull,
            "/etc/resolv.conf": os.devnull,
            **{mount.container_path: mount.host_path for mount in config.mounts},
        },
        "options": overlay_options_suffix(machine),
        "readonly": config.linux.security_context.readonly_rootfs,
    }
    program = (sys.executable, "-I", "-S", host_root.__file__)
    await machine.run(*program, stdin=json.dumps(plan).encode(), cwd=bundle)
