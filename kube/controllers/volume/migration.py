"""Annotates the PVCs and volumes of in-tree provisioners that have been migrated to CSI drivers.

Modelled on updateMigrationAnnotations and modifyDeletionFinalizers in pkg/controller/volume/persistentvolume.
"""

from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.csi_migration import DRIVERS
from kube.api.helpers.volumes import LEGACY_STORAGE_PROVISIONER, PROVISIONED_BY, STORAGE_PROVISIONER
from kube.api.types.core_v1 import PersistentVolume, PersistentVolumeClaim

MIGRATED_TO: Final = "pv.kubernetes.io/migrated-to"
"""The annotation that names the CSI driver that now provisions and deletes the volume."""
IN_TREE: Final = "kubernetes.io/"
"""The name prefix of in-tree provisioners."""
_IN_TREE_FINALIZER: Final = "kubernetes.io/pv-controller"
"""The finalizer that keeps a volume until the in-tree provisioner has deleted its storage."""
_DRIVER_FINALIZER: Final = "external-provisioner.volume.kubernetes.io/finalizer"


def with_pvc_migration_annotation(claim: PersistentVolumeClaim) -> PersistentVolumeClaim:
    """Returns the PVC with an up-to-date migrated-to annotation, or the same object if nothing changes."""
    annotations = claim.metadata.annotations
    provisioner = annotations.get(STORAGE_PROVISIONER, annotations.get(LEGACY_STORAGE_PROVISIONER))
    marked: PersistentVolumeClaim = _set_migrated_to_annotation(claim, provisioner)
    return marked


def with_volume_migration_metadata(volume: PersistentVolume) -> PersistentVolume:
    """Returns the volume with an up-to-date migrated-to annotation and finalizers, or the same object if
    nothing changes.
    """
    provisioner = volume.metadata.annotations.get(PROVISIONED_BY)
    marked: PersistentVolume = _set_migrated_to_annotation(volume, provisioner)
    kept = _desired_finalizers(volume, provisioner or "")
    if kept == volume.metadata.finalizers:
        return marked
    return replace(marked, metadata=replace(marked.metadata, finalizers=kept))


def _set_migrated_to_annotation(obj: Any, provisioner: str | None) -> Any:
    annotations, driver = obj.metadata.annotations, DRIVERS.get(provisioner or "")
    if provisioner is None or annotations.get(MIGRATED_TO) == driver:
        return obj
    others = {name: text for name, text in annotations.items() if name != MIGRATED_TO}
    found = others if driver is None else {**others, MIGRATED_TO: driver}
    return replace(obj, metadata=replace(obj.metadata, annotations=found))


def _desired_finalizers(volume: PersistentVolume, provisioner: str) -> tuple[str, ...]:
    held = volume.metadata.finalizers
    if not provisioner.startswith(IN_TREE):
        return held
    without = tuple(each for each in held if each != _IN_TREE_FINALIZER)
    if provisioner in DRIVERS:
        return without
    is_ours = volume.spec.persistent_volume_reclaim_policy == "Delete"
    found = (held if _IN_TREE_FINALIZER in held else (*held, _IN_TREE_FINALIZER)) if is_ours else without
    return tuple(each for each in found if each != _DRIVER_FINALIZER)
