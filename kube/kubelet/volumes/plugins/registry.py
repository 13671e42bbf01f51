"""Finds the plugin for a volume. Projected volumes are handled by the volume manager itself, because they are
refreshed later.
"""

from collections.abc import Awaitable, Callable, Mapping
from typing import Final

from kube.api.types.core_v1 import Volume
from kube.kubelet.volumes.plugins import claim, empty_dir, host_path, image
from kube.kubelet.volumes.plugins.interface import SetUp, Source
from kube.kubelet.volumes.plugins.unsupported import unsupported

PLUGINS: Final[Mapping[str, Callable[[Volume, SetUp], Awaitable[Source]]]] = {
    "empty_dir": empty_dir.set_up,
    "ephemeral": claim.set_up,
    "host_path": host_path.set_up,
    "image": image.set_up,
    "persistent_volume_claim": claim.set_up,
}
"""Maps each ``Volume`` source field to its plugin."""


async def set_up(volume: Volume, context: SetUp) -> Source:
    """Sets up a volume with the plugin for its type. Raises ApiError, OSError, RuntimeServiceError or ValueError."""
    for field, plugin in PLUGINS.items():
        if getattr(volume, field) is not None:
            return await plugin(volume, context)
    raise unsupported(volume)
