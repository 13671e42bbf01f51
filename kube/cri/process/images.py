"""The image service of the ``process`` runtime. It pulls nothing: images are mapped to programs and files on
the host.
"""

import os
from pathlib import Path

from kube.base.clock import Clock
from kube.base.unpatched import asyncio
from kube.cri.images.image_root import ImageConfig, ImageRoot
from kube.cri.interface import AuthConfig, Image, ImageSpec, RuntimeServiceError
from kube.cri.oci.host_view import list_program_files
from kube.cri.programs.near_misses import explain_near_miss
from kube.cri.programs.references import is_host_program_image
from kube.cri.programs.rules import ImageRule
from kube.cri.programs.runner import HostProgramRunner
from kube.cri.stats import FilesystemUsage, ImageFsInfo


class HostProgramImageService:
    """Implements ImageService and ImageRootfsProvider."""

    def __init__(self, programs: HostProgramRunner, clock: Clock) -> None:
        self._programs = programs
        self._clock = clock

    async def image_status(self, spec: ImageSpec) -> Image | None:
        return None if self._programs.find_image_rule(spec.image) is None else Image(id=spec.image)

    async def pull_image(self, spec: ImageSpec, auth: AuthConfig | None = None) -> Image:  # noqa: ARG002  # there is no registry
        found = await self.image_status(spec)
        if found is not None:
            return found
        if near_miss := explain_near_miss(self._programs.rules, spec.image):
            raise RuntimeServiceError(near_miss)
        if is_host_program_image(spec.image):
            raise RuntimeServiceError(
                f'pull access denied for "{spec.image}": pods may name only programs that the cluster\'s owner allows, with '
                f"kube up --program {spec.image}, or with programs= of Cluster"
            )
        raise RuntimeServiceError(
            f'failed to resolve reference "{spec.image}": this node runs programs of its host, and has none for the image. '
            f"Name one with kube up --program '{spec.image}=COMMAND', or let the host stand in for the image with "
            f"--program '{spec.image}=host-image'. Cluster has programs=. "
            "Without --runtime, a container without a rule is simulated"
        )

    async def list_images(self) -> tuple[Image, ...]:
        return ()

    async def remove_image(self, spec: ImageSpec) -> None:
        """Does nothing, because no images are stored."""

    async def image_fs_info(self) -> ImageFsInfo:
        return ImageFsInfo(image_filesystems=(FilesystemUsage(self._clock.now(), "/", 0, 0),))

    async def acquire_rootfs(self, image_id: str, holder: str = "") -> ImageRoot:  # noqa: ARG002  # host files are never removed
        # A companion has no rule, and its placeholder needs only a shell.
        rule = self._programs.find_image_rule(image_id) or ImageRule(image=image_id, command="sh")
        files = await asyncio.to_thread(list_program_files, rule, dict(os.environ), str(Path.cwd()))
        return ImageRoot(ImageConfig(), (Path("/"),), program_files=files)

    async def release_container_rootfs(self, holder: str) -> None:
        """Does nothing, because there are no layers to release."""
