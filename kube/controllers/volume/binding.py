"""Decides which volume a PVC is bound to, and each volume's next phase. Modelled on syncClaim and syncVolume
in pkg/controller/volume/persistentvolume.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kube.api.helpers.csi_migration import DRIVERS
from kube.api.helpers.default_class import DEFAULT_STORAGE_CLASS, find_default_class_name
from kube.api.helpers.volumes import (
    AVAILABLE,
    BIND_COMPLETED,
    BOUND,
    BOUND_BY_CONTROLLER,
    LEGACY_STORAGE_PROVISIONER,
    LOST,
    PENDING,
    PROVISIONED_BY,
    RELEASED,
    SELECTED_NODE,
    STORAGE_CLASS,
    STORAGE_PROVISIONER,
    WAIT_FOR_FIRST_CONSUMER,
    explain_pv_pvc_mismatch,
    get_pvc_storage_class_name,
    is_binding_candidate,
    is_bound_to,
    storage_capacity,
)
from kube.api.types.core_v1 import PersistentVolume, PersistentVolumeClaim
from kube.api.types.storage_v1 import StorageClass
from kube.apimachinery.quantity import Quantity, QuantityError, canonicalize_quantity
from kube.client.events import NORMAL, WARNING
from kube.controllers.volume.migration import IN_TREE

EventText = tuple[str, str, str]
"""An event's type, reason and message."""

DELETABLE_HOST_PATH_ROOT: Final = "/tmp"  # noqa: S108  # the same path as upstream
"""A manually created hostPath volume with the Delete reclaim policy is deleted only if its path is under this
directory.
"""
PRE_RESIZE_CAPACITY: Final = "volume.alpha.kubernetes.io/pre-resize-capacity"
"""The annotation that holds a volume's size from before an expansion. It stays until a node has resized the
file system.
"""


class PVCBindingAction(Struct, frozen=True, kw_only=True):
    """The next step for a PVC. It is one of: bind to ``volume``, assign ``storage_class``, request a volume
    from ``provisioner``, or set ``phase``.
    """

    volume: PersistentVolume | None = None
    storage_class: str = ""
    provisioner: str = ""
    phase: str = ""
    event: EventText | None = None


def find_best_volume(
    claim: PersistentVolumeClaim, volumes: Iterable[PersistentVolume], *, delayed: bool
) -> PersistentVolume | None:
    """Returns the best volume for the PVC. The criteria, in order, are: fewest access modes, being pre-bound
    to this PVC, and smallest size.

    ``delayed`` means that the PVC's binding mode is WaitForFirstConsumer. Only pre-bound volumes are then
    considered, because the scheduler chooses among the rest.
    """
    wanted = set(claim.spec.access_modes)
    found = [
        volume
        for volume in volumes
        if is_binding_candidate(volume, claim)
        and wanted <= set(volume.spec.access_modes)
        and not (delayed and volume.spec.claim_ref is None)
    ]

    def preference_key(volume: PersistentVolume) -> Any:
        return (
            len(volume.spec.access_modes),
            volume.spec.claim_ref is None,
            storage_capacity(volume),
            volume.metadata.name,
        )

    return min(found, key=preference_key, default=None)


def next_pvc_binding_step(
    claim: PersistentVolumeClaim,
    named: PersistentVolume | None,
    volumes: Iterable[PersistentVolume],
    classes: Sequence[StorageClass],
    waiting: Sequence[str],
) -> PVCBindingAction:
    """Decides the next step in binding a PVC. ``named`` is the volume that the PVC's spec.volumeName refers
    to. ``volumes`` are the volumes to choose from, and ``waiting`` holds the names of unscheduled pods that
    use the PVC.
    """
    if BIND_COMPLETED in claim.metadata.annotations:
        return _next_action_for_bound_pvc(claim, named)
    if claim.spec.volume_name:
        return _next_step_for_prebound_pvc(claim, named)
    name = get_pvc_storage_class_name(claim)
    of_claim = next((each for each in classes if each.metadata.name == name), None)
    delayed = of_claim is not None and of_claim.volume_binding_mode == WAIT_FOR_FIRST_CONSUMER
    volume = find_best_volume(claim, volumes, delayed=delayed)
    if volume is not None:
        return PVCBindingAction(volume=volume)
    has_class = claim.spec.storage_class_name is not None or STORAGE_CLASS in claim.metadata.annotations
    if not has_class and (
        default := find_default_class_name((each.metadata for each in classes), DEFAULT_STORAGE_CLASS)
    ):
        return PVCBindingAction(storage_class=default)
    if delayed and SELECTED_NODE not in claim.metadata.annotations:
        return PVCBindingAction(phase=PENDING, event=_delayed_binding_event(waiting))
    if name:
        return _plan_provisioning(name, of_claim)
    message = "no persistent volumes available for this claim and no storage class is set"
    return PVCBindingAction(phase=PENDING, event=(NORMAL, "FailedBinding", message))


def _delayed_binding_event(waiting: Sequence[str]) -> EventText:
    if not waiting:
        message = "waiting for first consumer to be created before binding"
        return NORMAL, "WaitForFirstConsumer", message
    pods = f"pod{'s' if len(waiting) > 1 else ''} {','.join(waiting)}"
    return NORMAL, "WaitForPodScheduled", f"waiting for {pods} to be scheduled"


def _plan_provisioning(name: str, storage_class: StorageClass | None) -> PVCBindingAction:
    if storage_class is None:
        message = f'storageclass.storage.k8s.io "{name}" not found'
        return PVCBindingAction(event=(WARNING, "ProvisioningFailed", message))
    provisioner = DRIVERS.get(storage_class.provisioner, storage_class.provisioner)
    if provisioner.startswith(IN_TREE):
        return PVCBindingAction(
            event=(WARNING, "ProvisioningFailed", f"no volume plugin matched name: {provisioner}")
        )
    message = (
        f"Waiting for a volume to be created either by the external provisioner '{provisioner}' or manually by the "
        "system administrator. If volume creation is delayed, please verify that the provisioner is running and "
        "correctly registered."
    )
    return PVCBindingAction(provisioner=provisioner, event=(NORMAL, "ExternalProvisioning", message))


def _next_step_for_prebound_pvc(
    claim: PersistentVolumeClaim, volume: PersistentVolume | None
) -> PVCBindingAction:
    """Returns the next step for a PVC that requests a specific volume."""
    if volume is None:
        return PVCBindingAction(phase=PENDING)
    if is_bound_to(volume, claim):
        return PVCBindingAction(volume=volume)
    if volume.spec.claim_ref is not None:
        message = f'volume "{volume.metadata.name}" already bound to a different claim.'
        return PVCBindingAction(phase=PENDING, event=(WARNING, "FailedBinding", message))
    fault = explain_pv_pvc_mismatch(volume, claim)
    if fault:
        message = f'Cannot bind to requested volume "{volume.metadata.name}": {fault}'
        return PVCBindingAction(phase=PENDING, event=(WARNING, "VolumeMismatch", message))
    return PVCBindingAction(volume=volume)


def _next_action_for_bound_pvc(
    claim: PersistentVolumeClaim, volume: PersistentVolume | None
) -> PVCBindingAction:
    if volume is not None and (
        volume.spec.claim_ref is None or volume.spec.claim_ref.uid == claim.metadata.uid
    ):
        return PVCBindingAction(volume=volume)
    if not claim.spec.volume_name or volume is None:
        what = "its" if claim.spec.volume_name else "reference to"
        reason, message = (
            "ClaimLost",
            f"Bound claim has lost {what} PersistentVolume. Data on the volume is lost!",
        )
    else:
        reason = "ClaimMisbound"
        message = "Two claims are bound to the same volume, this one is bound incorrectly"
    event = None if claim.status.phase == LOST else (WARNING, reason, message)
    return PVCBindingAction(phase=LOST, event=event)


def next_volume_phase(volume: PersistentVolume, claim: PersistentVolumeClaim | None) -> str:
    """Returns the volume's next phase. ``claim`` is the PVC in its claimRef, or None if the PVC is gone."""
    reference = volume.spec.claim_ref
    if reference is None or not reference.uid:
        return AVAILABLE
    if claim is None:
        return RELEASED
    if not claim.spec.volume_name:
        return PENDING
    if claim.spec.volume_name == volume.metadata.name:
        return BOUND
    # The PVC is bound to another volume, so it does not need this one.
    provisioned = PROVISIONED_BY in volume.metadata.annotations
    return RELEASED if provisioned and volume.spec.persistent_volume_reclaim_policy == "Delete" else AVAILABLE


def get_deletion_error(volume: PersistentVolume) -> str | None:
    """Returns why this controller can't delete the volume, or "" if it can. Returns None if a CSI driver or
    an external provisioner is responsible.
    """
    provisioner = volume.metadata.annotations.get(PROVISIONED_BY, "")
    if volume.spec.csi is not None or (provisioner and not provisioner.startswith(IN_TREE)):
        return None
    if provisioner:
        return f"no volume plugin matched name: {provisioner}"
    if volume.spec.host_path is None:
        name, which = volume.metadata.name, "" if volume.spec.nfs is None else "deletable "
        return f'error getting deleter volume plugin for volume "{name}": no {which}volume plugin matched'
    path = volume.spec.host_path.path
    if f"{DELETABLE_HOST_PATH_ROOT}/" in path[:-1]:
        return ""
    return f"host_path deleter only supports {DELETABLE_HOST_PATH_ROOT}/.+ but received provided {path}"


# The following functions return an updated object, or the original object if nothing changes.


def _with_annotations(obj: PersistentVolumeClaim, annotations: dict[str, str]) -> PersistentVolumeClaim:
    held = obj.metadata.annotations
    if annotations.items() <= held.items():
        return obj
    return replace(obj, metadata=replace(obj.metadata, annotations={**held, **annotations}))


def clear_claim_ref(volume: PersistentVolume) -> PersistentVolume:
    """Returns the volume without its claimRef. If a user pre-bound the volume, only the UID is cleared."""
    metadata, reference = volume.metadata, volume.spec.claim_ref
    if reference is None:
        return volume
    if BOUND_BY_CONTROLLER not in metadata.annotations:
        return replace(volume, spec=replace(volume.spec, claim_ref=replace(reference, uid="")))
    annotations = {name: text for name, text in metadata.annotations.items() if name != BOUND_BY_CONTROLLER}
    return replace(
        volume, metadata=replace(metadata, annotations=annotations), spec=replace(volume.spec, claim_ref=None)
    )


def bind_claim_to_volume(claim: PersistentVolumeClaim, volume: PersistentVolume) -> PersistentVolumeClaim:
    name = volume.metadata.name
    chosen = {} if claim.spec.volume_name == name else {BOUND_BY_CONTROLLER: "yes"}
    bound = _with_annotations(claim, {**chosen, BIND_COMPLETED: "yes"})
    return bound if not chosen else replace(bound, spec=replace(claim.spec, volume_name=name))


def set_provisioner_annotations(claim: PersistentVolumeClaim, provisioner: str) -> PersistentVolumeClaim:
    """Returns the PVC with the annotations that request a volume from the provisioner."""
    return _with_annotations(
        claim, {LEGACY_STORAGE_PROVISIONER: provisioner, STORAGE_PROVISIONER: provisioner}
    )


def set_claim_phase(
    claim: PersistentVolumeClaim, phase: str, volume: PersistentVolume | None = None
) -> PersistentVolumeClaim:
    """Returns the PVC with this phase, and with its status fields copied from the volume."""
    status = claim.status
    if volume is None:
        status = replace(status, access_modes=(), capacity={}, current_volume_attributes_class_name=None)
    else:
        status = replace(status, access_modes=volume.spec.access_modes)
        if status.phase != phase:
            status = replace(status, capacity=_usable_capacity(volume))
        if (status.phase, phase) == (PENDING, BOUND):
            name = volume.spec.volume_attributes_class_name
            status = replace(status, current_volume_attributes_class_name=name)
    status = replace(status, phase=phase)
    return claim if status == claim.status else replace(claim, status=status)


def _usable_capacity(volume: PersistentVolume) -> Mapping[str, Quantity]:
    size = volume.metadata.annotations.get(PRE_RESIZE_CAPACITY)
    try:
        return volume.spec.capacity if size is None else {"storage": Quantity(canonicalize_quantity(size))}
    except QuantityError:
        return volume.spec.capacity
