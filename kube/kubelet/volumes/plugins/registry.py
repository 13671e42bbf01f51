"""Finds the plugin for a volume type. The volume manager handles projected volumes itself, because it must
keep refreshing them.
"""

from collections.abc import Awaitable, Callable, Mapping
from typing import Final

from kube.api.types.core_v1 import Volume
from kube.kubelet.volumes.plugins import claim, empty_dir, host_path, image
from kube.kubelet.volumes.plugins.interface import MountSource, VolumeSetupContext
from kube.kubelet.volumes.plugins.unsupported import unsupported_volume_error

PLUGINS: Final[Mapping[str, Callable[[Volume, VolumeSetupContext], Awaitable[MountSource]]]] = frozendict(
    {
        "empty_dir": empty_dir.set_up,
        "ephemeral": claim.set_up_pvc_volume,
        "host_path": host_path.set_up_host_path_volume,
        "image": image.set_up,
        "persistent_volume_claim": claim.set_up_pvc_volume,
    }
)
"""Maps each ``Volume`` source field to its plugin."""


async def set_up_volume(volume: Volume, context: VolumeSetupContext) -> MountSource:
    """Sets up a volume with the plugin for its type. Raises ApiError, OSError, RuntimeServiceError or ValueError."""
    for field, plugin in PLUGINS.items():
        if getattr(volume, field) is not None:
            return await plugin(volume, context)
    raise unsupported_volume_error(volume)
