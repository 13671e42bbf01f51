"""The volumes that VolumeBinding chose for a pod, and the progress of binding its PVCs.

Semantics: checkBindings of pkg/scheduler/framework/plugins/volumebinding.
"""

from typing import Final

from msgspec import Struct, field

from kube.api.helpers.node_affinity import matches_selector
from kube.api.helpers.volumes import SELECTED_NODE, is_fully_bound
from kube.api.types.core_v1 import PersistentVolume, PersistentVolumeClaim, Pod
from kube.client.keys import meta_namespace_key
from kube.scheduler.cache.columns import NodeColumns
from kube.scheduler.framework.status import SUCCESS, Code, Status
from kube.scheduler.plugins.volumes.choice import VolumeMatcher

WAIT: Final = Status(Code.WAIT)


class VolumeBindingPlan(Struct, eq=False):
    """A pod's chosen node and its unbound PVCs. Each PVC is paired with its chosen volume, or with None if it
    needs a new volume.
    """

    pod: Pod
    node: str
    chosen: list[tuple[PersistentVolumeClaim, PersistentVolume | None]]
    held: list[tuple[dict[str, str], str]] = field(default_factory=list)
    """The (dict, key) entries that Unreserve must delete. The dict is ``VolumeMatcher.selected`` or
    ``VolumeMatcher.taken``. A shared PVC is listed only for the first pod that reserved it.
    """
    versions: dict[str, str] = field(default_factory=dict)
    """The resource versions that PreBind wrote, by PVC key or volume name."""


def check_pvc_bindings(plan: VolumeBindingPlan, known: VolumeMatcher, columns: NodeColumns) -> Status:
    """Returns success if all PVCs are bound, an error if a PVC can't be bound, or else WAIT."""
    for claim, volume in plan.chosen:
        status = SUCCESS if volume is None else _check_volume_binding(plan, known, volume.metadata.name)
        if status is SUCCESS:
            status = _check_pvc_binding(plan, known, columns, claim)
        if status is not SUCCESS:
            return status
    return SUCCESS


def _check_volume_binding(plan: VolumeBindingPlan, known: VolumeMatcher, name: str) -> Status:
    """Checks that a chosen volume is still bound to a PVC."""
    if not known.volumes.reached(plan.versions[name]):
        return WAIT
    volume = known.volumes.get("", name)
    if volume is None:
        return _binding_error(f'failed to check binding: could not find v1.PersistentVolume "{name}"')
    reference = volume.spec.claim_ref
    return SUCCESS if reference and reference.uid else _binding_error(f'ClaimRef got reset for pv "{name}"')


def _check_pvc_binding(
    plan: VolumeBindingPlan, known: VolumeMatcher, columns: NodeColumns, old: PersistentVolumeClaim
) -> Status:
    """Checks that the PVC is bound to a volume that the chosen node can use. A provisioner may have created
    the volume where that node can't reach it.
    """
    key = meta_namespace_key(old)
    if not known.claims.reached(plan.versions.get(key, "0")):
        return WAIT
    claim = known.claims.get_by_key(key)
    if claim is None or claim.metadata.uid != old.metadata.uid:
        return _binding_error(
            f'failed to check provisioning pvc: could not find v1.PersistentVolumeClaim "{key}"'
        )
    if key in plan.versions and claim.metadata.annotations.get(SELECTED_NODE) != plan.node:
        return _binding_error(f'provisioning failed for PVC "{old.metadata.name}"')
    volume = known.volumes.get("", claim.spec.volume_name) if is_fully_bound(claim) else None
    if volume is None:
        return WAIT
    affinity = volume.spec.node_affinity
    node = columns.nodes[columns.row_of[plan.node]] if plan.node in columns.row_of else None
    if node is None:
        return _binding_error(f'failed to get node "{plan.node}": node "{plan.node}" not found')
    if affinity is None or affinity.required is None or matches_selector(affinity.required, node):
        return SUCCESS
    where = f'pv "{volume.metadata.name}" node affinity doesn\'t match node "{plan.node}"'
    return _binding_error(f"{where}: no matching NodeSelectorTerms")


def _binding_error(message: str) -> Status:
    return Status(Code.ERROR, (f"binding volumes: {message}",))
