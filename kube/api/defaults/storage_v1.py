"""Defaults of StorageClasses, CSIDrivers and the volumes inside VolumeAttachments.

Source of the semantics: pkg/apis/storage/v1/defaults.go.
"""

from collections.abc import Mapping
from typing import Final

from kube.api.defaults.fields import Default, make_field_defaulter
from kube.api.defaults.quantities import default_resource_list
from kube.api.defaults.volumes import SHARED_SOURCE_DEFAULTS
from kube.api.types.storage_v1 import CSIDriver, StorageClass, VolumeAttachment

_VOLUME: Final = make_field_defaulter(capacity=default_resource_list, **SHARED_SOURCE_DEFAULTS)

DEFAULTS: Final[Mapping[type, Default]] = frozendict(
    {
        CSIDriver: make_field_defaulter(
            spec=make_field_defaulter(
                attach_required=True,
                pod_info_on_mount=False,
                volume_lifecycle_modes=("Persistent",),
                storage_capacity=False,
                fs_group_policy="ReadWriteOnceWithFSType",
                requires_republish=False,
                se_linux_mount=False,
            )
        ),
        StorageClass: make_field_defaulter(reclaim_policy="Delete", volume_binding_mode="Immediate"),
        VolumeAttachment: make_field_defaulter(
            spec=make_field_defaulter(source=make_field_defaulter(inline_volume_spec=_VOLUME))
        ),
    }
)
