"""Validates VolumeAttachments.

Source of the semantics: pkg/apis/storage/validation, pkg/registry/storage/volumeattachment/strategy.go.
"""

from collections.abc import Mapping
from typing import Final

from kube.api.types import storage_v1
from kube.api.types.core_v1 import PersistentVolumeSpec
from kube.api.validation.checks import MAX_INT32
from kube.api.validation.persistent_volume_claim import validate_access_modes
from kube.api.validation.volume_sources import validate_csi_driver_name, validate_persistent_csi
from kube.api.validation_base.equality import semantic_equal
from kube.api.validation_base.field import IMMUTABLE, Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names

MAX_METADATA_SIZE: Final = 256 * 1024
"""The maximum total size of the keys and values in ``status.attachmentMetadata``, in bytes."""
_MESSAGE_MAX: Final = 1024
_EXACTLY_ONE_SOURCE_MESSAGE: Final = "must specify exactly one of inlineVolumeSpec and persistentVolumeName"
_INLINE_VOLUME_MESSAGE_SUFFIX: Final = "in the context of inline volumes"
_FORBIDDEN_INLINE_MESSAGE: Final = f"may not be specified {_INLINE_VOLUME_MESSAGE_SUFFIX}"


def validate_attachment(attachment: storage_v1.VolumeAttachment, field: Field) -> None:
    validate_object_meta(attachment.metadata, False, names.name_is_dns_subdomain, field)
    spec = attachment.spec
    validate_csi_driver_name(spec.attacher, field.child("spec", "attacher"))
    _validate_source(spec.source, field.child("spec", "source"))
    field.child("spec", "nodeName").check(spec.node_name, names.name_is_dns_subdomain)
    _validate_status(attachment.status, field.child("status"))
    name = spec.source.persistent_volume_name
    if name is not None:
        field.child("spec", "source", "persistentVolumeName").check(name, names.name_is_dns_subdomain)


def validate_attachment_update(
    new: storage_v1.VolumeAttachment, old: storage_v1.VolumeAttachment, field: Field
) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    validate_attachment(new, field)
    if not semantic_equal(new.spec, old.spec):
        field.child("spec").report_invalid(new.spec, IMMUTABLE)


def _validate_source(source: storage_v1.VolumeAttachmentSource, field: Field) -> None:
    name, inline = source.persistent_volume_name, source.inline_volume_spec
    if name is None and inline is None:
        field.required(_EXACTLY_ONE_SOURCE_MESSAGE)
    elif name is not None and inline is not None:
        field.forbidden(_EXACTLY_ONE_SOURCE_MESSAGE)
    elif inline is not None:
        _validate_inline_volume(inline, field.child("inlineVolumeSpec"))
    elif not name:
        field.child("persistentVolumeName").required("must specify non empty persistentVolumeName")


def _validate_inline_volume(spec: PersistentVolumeSpec, field: Field) -> None:
    """Validates an inline volume spec, which must be a CSI volume and must not set any PVC binding fields."""
    for name, given in (("claimRef", spec.claim_ref is not None), ("capacity", bool(spec.capacity))):
        if given:
            field.child(name).forbidden(_FORBIDDEN_INLINE_MESSAGE)
    if spec.csi is None:
        field.child("csi").required(f"has to be specified {_INLINE_VOLUME_MESSAGE_SUFFIX}")
    field.require_attributes(spec, "access_modes")
    validate_access_modes(spec.access_modes, field.child("accessModes"))
    if spec.persistent_volume_reclaim_policy not in ("", "Retain"):
        field.child("persistentVolumeReclaimPolicy").forbidden(
            f"may only be Retain {_INLINE_VOLUME_MESSAGE_SUFFIX}"
        )
    if spec.node_affinity is not None:
        field.child("nodeAffinity").forbidden(_FORBIDDEN_INLINE_MESSAGE)
    if spec.csi is not None:
        validate_persistent_csi(spec.csi, field.child("csi"))
    if spec.storage_class_name:
        field.child("storageClassName").forbidden(_FORBIDDEN_INLINE_MESSAGE)
    if spec.volume_mode not in (None, "Filesystem"):
        field.child("volumeMode").forbidden(
            f"may not specify volumeMode other than Filesystem {_INLINE_VOLUME_MESSAGE_SUFFIX}"
        )


def _validate_status(status: storage_v1.VolumeAttachmentStatus, field: Field) -> None:
    at = field.child("attachmentMetadata")
    if _metadata_size(status.attachment_metadata) > MAX_METADATA_SIZE:
        at.too_long(MAX_METADATA_SIZE)
    for at, error in field.non_null_attributes_with_paths(status, "attach_error", "detach_error"):
        at.child("message").check_max_bytes(error.message, _MESSAGE_MAX)
        if error.error_code is not None and error.error_code < 0:
            at.child("errorCode").report_invalid(error.error_code, names.range_error(0, MAX_INT32))


def _metadata_size(metadata: Mapping[str, str]) -> int:
    return sum(len(key.encode()) + len(value.encode()) for key, value in metadata.items())
