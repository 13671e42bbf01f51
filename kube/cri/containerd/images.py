"""The client for the CRI image service. Modelled on k8s.io/cri-client."""

from collections.abc import Awaitable, Callable
from contextlib import suppress

from kube.apimachinery.gofmt import quote
from kube.cri.containerd.client import ContainerdClient, CRICallError
from kube.cri.containerd.messages import decode, decode_first_protobuf_field
from kube.cri.interface import AuthConfig, Image, ImageSpec, RuntimeNotFoundError, RuntimeServiceError
from kube.cri.stats import ImageFsInfo


class CRIImages:
    """Implements ImageService. ``before_pull`` is called with the image name before each pull."""

    def __init__(
        self, client: ContainerdClient, before_pull: Callable[[str], Awaitable[None]] | None = None
    ) -> None:
        self._client = client
        self._before_pull = before_pull

    async def image_status(self, spec: ImageSpec) -> Image | None:
        image: Image | None = decode_first_protobuf_field(
            Image | None, await self._client.call("ImageService/ImageStatus", spec)
        )
        return image

    async def pull_image(self, spec: ImageSpec, auth: AuthConfig | None = None) -> Image:
        """Pulls an image without a deadline, because the runtime aborts a stalled download itself."""
        if self._before_pull is not None:
            await self._before_pull(spec.image)
        try:
            response = await self._client.call("ImageService/PullImage", spec, auth, seconds=None)
        except CRICallError as error:
            if error.code == "Unknown":
                raise RuntimeServiceError(error.detail) from None
            raise
        image = await self.image_status(ImageSpec(decode_first_protobuf_field(str, response)))
        if image is None:
            raise RuntimeServiceError(f"imageRef of image {quote(spec.image)} is not set")
        return image

    async def list_images(self) -> tuple[Image, ...]:
        images: tuple[Image, ...] = decode_first_protobuf_field(
            tuple[Image, ...], await self._client.call("ImageService/ListImages")
        )
        return images

    async def remove_image(self, spec: ImageSpec) -> None:
        with suppress(RuntimeNotFoundError):
            await self._client.call("ImageService/RemoveImage", spec)

    async def image_fs_info(self) -> ImageFsInfo:
        return decode(ImageFsInfo, await self._client.call("ImageService/ImageFsInfo"))
