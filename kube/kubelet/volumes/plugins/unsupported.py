"""Builds the error for a volume type that has no plugin."""

from typing import Final

from msgspec.structs import fields

from kube.api.helpers.csi_migration import find_csi_migrated_plugin
from kube.api.types.core_v1 import PersistentVolumeSpec, Volume

_SUPPORTED_VOLUMES_HINT: Final = "use a PVC with the StorageClass standard, a hostPath or an emptyDir"


def unsupported_volume_error(volume: Volume | PersistentVolumeSpec) -> ValueError:
    """Returns the error for a volume type that this node can't mount. The message begins like upstream's."""
    if (served := volume.csi or find_csi_migrated_plugin(volume)) is not None:
        return ValueError(
            f"driver name {served.driver} not found in the list of registered CSI drivers. "
            f"This node can't run CSI drivers: {_SUPPORTED_VOLUMES_HINT}"
        )
    types = [
        field.encode_name
        for field in fields(volume)
        if type(getattr(volume, field.name)).__name__.endswith("VolumeSource")
    ]
    return ValueError(
        f"no volume plugin matched. This node can't mount the type {', '.join(types)}: {_SUPPORTED_VOLUMES_HINT}"
    )
