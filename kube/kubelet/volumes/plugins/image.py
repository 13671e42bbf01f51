"""The image volume type. Its image has already been pulled along with the container's image."""

from kube.api.types.core_v1 import Volume
from kube.cri.interface import ImageSpec
from kube.kubelet.volumes.plugins.interface import MountSource, VolumeSetupContext


async def set_up(volume: Volume, _: VolumeSetupContext) -> MountSource:
    assert volume.image is not None
    return MountSource(image=ImageSpec(volume.image.reference))
