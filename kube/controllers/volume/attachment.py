"""Names, objects and event messages for attaching CSI volumes to nodes.

Modelled on pkg/volume/csi/csi_attacher.go and pkg/controller/volume/attachdetach/reconciler.
"""

from collections.abc import Sequence
from hashlib import sha256
from typing import Final

from kube.api.helpers.csi_translation import translate_inline_to_csi
from kube.api.types.core_v1 import CSIPersistentVolumeSource, PersistentVolume, Pod
from kube.api.types.storage_v1 import VolumeAttachment, VolumeAttachmentSource, VolumeAttachmentSpec
from kube.apimachinery.meta.v1 import ObjectMeta

_DIGEST_LENGTH: Final = 64
SHARED: Final = {"ReadOnlyMany", "ReadWriteMany"}
"""The access modes that allow a volume to be attached to several nodes."""


def allows_multi_attach(volume: PersistentVolume) -> bool:
    modes = volume.spec.access_modes
    return not modes or bool(SHARED.intersection(modes))


def build_volume_attachment(
    volume: PersistentVolume, source: CSIPersistentVolumeSource, node: str
) -> VolumeAttachment:
    """Builds the VolumeAttachment for a volume and node. A volume without a UID is a pod's inline volume."""
    identity = f"{source.volume_handle}{source.driver}{node}"
    if volume.metadata.uid:
        found = VolumeAttachmentSource(persistent_volume_name=volume.metadata.name)
    else:
        found = VolumeAttachmentSource(inline_volume_spec=volume.spec)
    return VolumeAttachment(
        metadata=ObjectMeta(name=f"csi-{sha256(identity.encode()).hexdigest()}"),
        spec=VolumeAttachmentSpec(attacher=source.driver, node_name=node, source=found),
    )


def attachment_volume_key(attachment: VolumeAttachment) -> tuple[str, ...]:
    """Returns the PersistentVolume's name, or the unique name of an inline volume."""
    source = attachment.spec.source
    if source.persistent_volume_name is not None:
        return (source.persistent_volume_name,)
    inline = None if source.inline_volume_spec is None else source.inline_volume_spec.csi
    return () if inline is None else (unique_volume_name(inline),)


def inline_volumes_by_name(pod: Pod) -> dict[str, PersistentVolume]:
    """Returns the pod's inline volumes of migrated in-tree plugins, by unique name."""
    volumes = (translate_inline_to_csi(volume, pod.metadata.namespace) for volume in pod.spec.volumes)
    return {
        unique_volume_name(volume.spec.csi): volume
        for volume in volumes
        if volume is not None and volume.spec.csi is not None
    }


def is_created_by_controller(attachment: VolumeAttachment) -> bool:
    """Returns whether the attachment's name has the form that this controller generates. Other attachments
    belong to users.
    """
    prefix, _, digest = attachment.metadata.name.partition("-")
    return prefix == "csi" and len(digest) == _DIGEST_LENGTH


def has_attach_result(attachment: VolumeAttachment) -> bool:
    return attachment.status.attached or attachment.status.attach_error is not None


def unique_volume_name(source: CSIPersistentVolumeSource) -> str:
    """Returns the volume's name as it appears in a node's ``volumesAttached`` and ``volumesInUse``."""
    return f"kubernetes.io/csi/{source.driver}^{source.volume_handle}"


def attach_succeeded_message(volume: PersistentVolume) -> str:
    return f'AttachVolume.Attach succeeded for volume "{volume.metadata.name}" '


def attach_failed_message(volume: PersistentVolume, error: str) -> str:
    return f'AttachVolume.Attach failed for volume "{volume.metadata.name}" : {error}'


def attach_timeout_message(source: CSIPersistentVolumeSource) -> str:
    attacher = f"external-attacher of {source.driver} CSI driver"
    return f"timed out waiting for {attacher} to attach volume {source.volume_handle}"


def multi_attach_message(volume: PersistentVolume, others: Sequence[Pod], namespace: str) -> str:
    """Formats the Multi-Attach error. ``others`` are the pods that use the volume on other nodes. Pods
    outside ``namespace`` are counted but not named.
    """
    names = ", ".join(other.metadata.name for other in others if other.metadata.namespace == namespace)
    hidden = sum(other.metadata.namespace != namespace for other in others)
    found = [f"pod(s) {names}"] if names else []
    found += [f"{hidden} pod(s) in different namespaces"] if hidden else []
    reason = (
        f"Volume is already used by {' and '.join(found)}"
        if found
        else "Volume is already exclusively attached to one node and can't be attached to another"
    )
    return f'Multi-Attach error for volume "{volume.metadata.name}" {reason}'
