"""The image volume type. Its image has already been pulled along with the container's image."""

from kube.api.types.core_v1 import Volume
from kube.cri.interface import ImageSpec
from kube.kubelet.volumes.plugins.interface import SetUp, Source


async def set_up(volume: Volume, _: SetUp) -> Source:
    assert volume.image is not None
    return Source(image=ImageSpec(volume.image.reference))
