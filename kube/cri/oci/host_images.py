"""Images that consist of this host's files and its current virtual environment (``--host-image``)."""

import json
import os
from collections.abc import Callable, Sequence
from pathlib import Path
from subprocess import PIPE
from typing import Final, Protocol

from msgspec.structs import replace

from kube.base.process.interpreter import require_python
from kube.base.unpatched import asyncio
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
from kube.cri.oci.host_view import list_program_files, plan_visibility
from kube.cri.oci.rootfs import HOST, overlay_options_suffix
from kube.cri.programs.entry_points import (
    IMPORT_PATH_VARIABLE,
    adapt_to_container,
    build_base_environment,
    build_import_path_variable,
)
from kube.cri.programs.mount_paths import list_files_below_temporary_volumes, list_temporary_dirs
from kube.cri.programs.rule_mounts import fit_rule_mounts
from kube.cri.programs.rules import ImageRule, find_image_rule
from kube.cri.stats import ImageFsInfo

PREFIX: Final = "host-image://"
"""The ID of a host image is this prefix followed by the image name."""


class MountableImageService(ImageService, ImageRootfsProvider, Protocol):
    """An image service that also provides root file systems for the runtime to mount."""


class HostImageService:
    """An image service that uses the host's file system in place of the images whose rule is a host image."""

    def __init__(
        self,
        get_rules: Callable[[], Sequence[ImageRule]],
        others: MountableImageService,
        *,
        can_pull: bool = False,
    ) -> None:
        self._can_pull = can_pull
        self._get_rules = get_rules
        self._others = others
        """The image service for all other images."""
        self._environment = dict(os.environ)
        self._working_dir = str(Path.cwd())

    def _find_host_image(self, name: str) -> Image | None:
        rule = find_image_rule(self._get_rules(), name, can_pull=self._can_pull)
        if rule is None or not rule.host_image:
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
        rule = None if name == image_id else find_image_rule(self._get_rules(), name)
        if rule is None:
            return await self._others.acquire_rootfs(image_id, holder)
        if "/" in holder:
            raise RuntimeServiceError(f"{name} is a host image, which can't be mounted as a volume")
        # With the user's HOME, clients would find ~/.kube/config and prefer it to the pod's service account.
        variables = {"HOME": host_root.HOME} | build_base_environment(rule, self._environment)
        if rule.app:
            variables |= build_import_path_variable()
        env = tuple(f"{name}={value}" for name, value in variables.items())
        config = ImageConfig(env=env, working_dir=rule.working_dir or rule.directory or self._working_dir)
        files = await asyncio.to_thread(list_program_files, rule, self._environment, self._working_dir)
        return ImageRoot(config, (HOST,), program_files=files)

    def apply_rule(self, config: ContainerConfig) -> ContainerConfig:
        """Adds the entry point, the variables and the mounts of a host image's rule. Raises RuntimeServiceError."""
        rule = find_image_rule(self._get_rules(), config.image_ref.removeprefix(PREFIX))
        if rule is None:
            raise RuntimeServiceError(f"the rule for {config.image} has been removed")
        entry_point, variables = adapt_to_container(rule, config)
        if not (config.command or config.args or entry_point):
            raise RuntimeServiceError(
                f"no command specified: give the container a command, or add one to the rule for {rule.image}"
            )
        envs = tuple((dict(config.envs) | variables).items())
        kept = list_files_below_temporary_volumes(rule, config, self._environment)
        mounts = (*fit_rule_mounts(rule, config.mounts), *config.mounts, *kept)
        return replace(config, command=config.command or tuple(entry_point), envs=envs, mounts=mounts)

    async def release_container_rootfs(self, holder: str) -> None:
        await self._others.release_container_rootfs(holder)


async def mount_host_rootfs(
    machine: NodeLinuxNamespaces,
    bundle: Path,
    config: ContainerConfig,
    image: ImageConfig,
    needed: Sequence[str],
) -> tuple[ContainerConfig, dict[str, bool]]:
    """Mounts the host's files at the bundle's ``rootfs`` directory. Private directories show only what is ``needed``.
    Returns the config with its final mounts, and whether the container sees each path. Raises RuntimeServiceError.
    """
    # These mounts put the program back over a volume at /tmp. They must not bring hidden files along.
    points = {Path(each.container_path) for each in config.mounts}.intersection(list_temporary_dirs())
    kept = [
        each.host_path
        for each in config.mounts
        if each.readonly
        and each.host_path == each.container_path
        and Path(each.host_path).parent in points
        and not each.host_path.startswith(("/dev/", "/run/"))
    ]
    visibility = await asyncio.to_thread(plan_visibility, (*needed, *kept))
    variables = dict(entry.split("=", 1) for entry in image.env)
    names = ("PATH", "PYTHONPATH", "PYTHONUSERBASE", IMPORT_PATH_VARIABLE)
    places = (variables.get(name, "").split(os.pathsep) for name in names)
    python = Path(variables.get("PATH", os.defpath).partition(os.pathsep)[0], "python3")
    code = [*(each for paths in places for each in paths if each.startswith("/")), str(python)]
    mountinfo = Path("/proc/self/mountinfo").read_text()  # noqa: ASYNC240  # procfs does not block
    plan: host_root.HostRootPlan = {
        "mountinfo": mountinfo,
        "disks": list(find_disk_mount_points(mountinfo)),
        "code": [*code, image.working_dir, *filter(visibility.get, visibility)],
        "visibility": visibility,
        "working_dir": config.working_dir or image.working_dir,
        "kept": kept,
        "targets": {
            config.working_dir or image.working_dir: "/",
            "/etc/hostname": os.devnull,
            "/etc/resolv.conf": os.devnull,
            **{mount.container_path: mount.host_path for mount in config.mounts},
        },
        "options": overlay_options_suffix(machine),
        "readonly": config.linux.security_context.readonly_rootfs,
    }
    program = (require_python(), "-I", "-S", host_root.__file__)
    await machine.run(*program, stdin=json.dumps(plan).encode(), cwd=bundle)
    copies = {path: f"{bundle}/rootfs{host_root.KEPT}{path}" for path in kept}
    mounts = (
        replace(each, host_path=copies.get(each.container_path, each.host_path)) for each in config.mounts
    )
    mounted = dict.fromkeys((each.container_path for each in config.mounts), True)
    return replace(config, mounts=tuple(mounts)), visibility | {host_root.HOME: False} | mounted


async def refresh_host_files(machine: NodeLinuxNamespaces) -> None:
    """Lets the node's containers see the files that were replaced on the host, until cancelled."""
    process = await machine.spawn(require_python(), "-I", "-S", host_root.__file__, "refresh", stdin=PIPE)
    try:
        await process.wait()
    finally:
        process.close_pipes()
        await process.wait()
