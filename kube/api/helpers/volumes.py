"""Helpers for matching PersistentVolumes with PVCs. The behavior follows k8s.io/component-helpers/storage/volume."""

from collections.abc import Iterator
from operator import attrgetter
from typing import Final

from msgspec.structs import replace

from kube.api.types.core_v1 import ObjectReference, PersistentVolume, PersistentVolumeClaim, Pod
from kube.apimachinery.labels import from_label_selector
from kube.apimachinery.quantity import parse_quantity

STORAGE_CLASS: Final = "volume.beta.kubernetes.io/storage-class"
"""The legacy storage class annotation, which takes precedence over ``storageClassName``."""
BIND_COMPLETED: Final = "pv.kubernetes.io/bind-completed"
BOUND_BY_CONTROLLER: Final = "pv.kubernetes.io/bound-by-controller"
"""Marks a PersistentVolume or PVC that was bound by the controller, rather than pre-bound by its creator."""
SELECTED_NODE: Final = "volume.kubernetes.io/selected-node"
"""The PVC annotation with which the scheduler requests that a volume be provisioned for a node."""
STORAGE_PROVISIONER: Final = "volume.kubernetes.io/storage-provisioner"
LEGACY_STORAGE_PROVISIONER: Final = "volume.beta.kubernetes.io/storage-provisioner"
LOCAL_PATH: Final = "/var/local-path-provisioner"
"""The directory shown in a provisioned PersistentVolume's path, as with the kind tool. The data is stored
elsewhere.
"""
PROVISIONED_BY: Final = "pv.kubernetes.io/provisioned-by"

NO_PROVISIONER: Final = "kubernetes.io/no-provisioner"
"""The provisioner name for StorageClasses whose volumes are created manually."""
WAIT_FOR_FIRST_CONSUMER: Final = "WaitForFirstConsumer"

PENDING: Final = "Pending"
AVAILABLE: Final = "Available"
BOUND: Final = "Bound"
RELEASED: Final = "Released"
FAILED: Final = "Failed"
LOST: Final = "Lost"


_STORAGE: Final = attrgetter(
    *("persistent_volume_claim", "ephemeral", "aws_elastic_block_store", "azure_disk", "cinder"),
    *("gce_persistent_disk", "iscsi", "portworx_volume", "rbd"),
)
_NO_STORAGE: Final = (None,) * 9


def uses_pvc_or_attachable_volume(pod: Pod) -> bool:
    """Returns whether the pod uses a PVC or an attachable inline volume."""
    for volume in pod.spec.volumes:  # noqa: SIM110  # any() takes twice as long
        if _STORAGE(volume) != _NO_STORAGE:
            return True
    return False


def iter_pod_pvcs(pod: Pod) -> Iterator[tuple[str, bool]]:
    """Yields the name of each PVC that the pod uses, and whether it belongs to an ephemeral volume."""
    for volume in pod.spec.volumes:
        if volume.persistent_volume_claim is not None:
            yield volume.persistent_volume_claim.claim_name, False
        elif volume.ephemeral is not None:
            yield f"{pod.metadata.name}-{volume.name}", True


def get_pvc_storage_class_name(claim: PersistentVolumeClaim) -> str:
    return claim.metadata.annotations.get(STORAGE_CLASS, claim.spec.storage_class_name or "")


def pv_storage_class(volume: PersistentVolume) -> str:
    return volume.metadata.annotations.get(STORAGE_CLASS, volume.spec.storage_class_name)


def storage_capacity(volume: PersistentVolume) -> int:
    return parse_quantity(volume.spec.capacity.get("storage", "0"))


def requested_storage(claim: PersistentVolumeClaim) -> int:
    return parse_quantity(claim.spec.resources.requests.get("storage", "0"))


def is_fully_bound(claim: PersistentVolumeClaim) -> bool:
    return bool(claim.spec.volume_name) and BIND_COMPLETED in claim.metadata.annotations


def is_bound_to(volume: PersistentVolume, claim: PersistentVolumeClaim) -> bool:
    """Returns whether the volume's claimRef points to this PVC. A pre-bound volume may lack the PVC's UID."""
    reference, metadata = volume.spec.claim_ref, claim.metadata
    return (
        reference is not None
        and (reference.name, reference.namespace) == (metadata.name, metadata.namespace)
        and reference.uid in ("", metadata.uid)
    )


def has_same_volume_mode(volume: PersistentVolume, claim: PersistentVolumeClaim) -> bool:
    return (volume.spec.volume_mode or "Filesystem") == (claim.spec.volume_mode or "Filesystem")


def _has_same_attributes_class(volume: PersistentVolume, claim: PersistentVolumeClaim) -> bool:
    wanted, found = claim.spec.volume_attributes_class_name, volume.spec.volume_attributes_class_name
    return (wanted or "") == (found or "")


def explain_pv_pvc_mismatch(volume: PersistentVolume, claim: PersistentVolumeClaim) -> str:
    """Returns why the volume can't satisfy the PVC, or an empty string (upstream's checkVolumeSatisfyClaim)."""
    if volume.metadata.deletion_timestamp is not None:
        return f'the volume is marked for deletion "{volume.metadata.name}"'
    if storage_capacity(volume) < requested_storage(claim):
        return "requested PV is too small"
    if pv_storage_class(volume) != get_pvc_storage_class_name(claim):
        return "storageClassName does not match"
    if not _has_same_attributes_class(volume, claim):
        return "volumeAttributesClassName does not match"
    if not has_same_volume_mode(volume, claim):
        return "incompatible volumeMode"
    if not set(claim.spec.access_modes) <= set(volume.spec.access_modes):
        return "incompatible accessMode"
    return ""


def is_binding_candidate(volume: PersistentVolume, claim: PersistentVolumeClaim) -> bool:
    """Returns whether an unbound PVC can be bound to this volume. The volume must be available, or pre-bound
    to that PVC.
    """
    if is_bound_to(volume, claim):
        return (
            volume.metadata.deletion_timestamp is None
            and storage_capacity(volume) >= requested_storage(claim)
            and has_same_volume_mode(volume, claim)
            and _has_same_attributes_class(volume, claim)
        )
    return (
        volume.spec.claim_ref is None
        and volume.status.phase == AVAILABLE
        and not explain_pv_pvc_mismatch(volume, claim)
        and (
            claim.spec.selector is None
            or from_label_selector(claim.spec.selector).matches(volume.metadata.labels)
        )
    )


def with_claim_ref(volume: PersistentVolume, claim: PersistentVolumeClaim) -> PersistentVolume:
    """Returns the volume with its claimRef set to the PVC, or the same object if the claimRef is already set."""
    held, metadata = volume.spec.claim_ref, volume.metadata
    is_chosen = is_bound_to(volume, claim)
    if is_chosen and held is not None and held.uid:
        return volume
    if not is_chosen:
        metadata = replace(metadata, annotations={**metadata.annotations, BOUND_BY_CONTROLLER: "yes"})
    reference = ObjectReference(
        kind=claim.kind,
        namespace=claim.metadata.namespace,
        name=claim.metadata.name,
        uid=claim.metadata.uid,
        api_version=claim.api_version,
        resource_version=claim.metadata.resource_version,
    )
    return replace(volume, metadata=metadata, spec=replace(volume.spec, claim_ref=reference))


def pod_pvc_keys(pod: Pod) -> list[str]:
    return [f"{pod.metadata.namespace}/{name}" for name, _ in iter_pod_pvcs(pod)]
