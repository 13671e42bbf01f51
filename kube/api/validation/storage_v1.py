"""Maps each storage.k8s.io/v1 type to its validation rules."""

from collections.abc import Mapping
from typing import Final

from kube.api.types import storage_v1
from kube.api.validation import csi, storage_class, volume_attachment
from kube.api.validation.rules import KindValidators, chain_create_and_update_validators

RULES: Final[Mapping[type, KindValidators]] = frozendict(
    {
        storage_v1.CSIDriver: KindValidators(csi.validate_csi_driver, csi.validate_csi_driver_update),
        storage_v1.CSINode: KindValidators(csi.validate_csi_node, csi.validate_csi_node_update),
        storage_v1.CSIStorageCapacity: KindValidators(
            csi.validate_storage_capacity,
            chain_create_and_update_validators(
                csi.validate_storage_capacity, csi.validate_storage_capacity_update
            ),
        ),
        storage_v1.StorageClass: KindValidators(
            storage_class.validate_storage_class,
            chain_create_and_update_validators(
                storage_class.validate_storage_class, storage_class.validate_storage_class_update
            ),
        ),
        storage_v1.VolumeAttachment: KindValidators(
            volume_attachment.validate_attachment,
            volume_attachment.validate_attachment_update,
            {"status": volume_attachment.validate_attachment_update},
        ),
        storage_v1.VolumeAttributesClass: KindValidators(
            storage_class.validate_attributes_class, storage_class.validate_attributes_class_update
        ),
    }
)
