"""Sets the owners of a StatefulSet's PVCs, so that they are garbage collected with the StatefulSet or the pod
(KEP-1847). Modelled on updateClaimOwnerRefForSetAndPod in pkg/controller/statefulset.
"""

from typing import Any, Final

from kube.api.types.apps_v1 import StatefulSet
from kube.api.types.core_v1 import PersistentVolumeClaim, Pod
from kube.apimachinery.meta.accessor import owner_reference
from kube.apimachinery.meta.v1 import OwnerReference
from kube.controllers.statefulset.identity import desired_ordinals, get_ordinal

DELETE: Final = "Delete"


def _matches_kind_and_name(reference: OwnerReference, obj: Any) -> bool:
    """Returns whether the reference matches the object's kind and name, ignoring the UID."""
    found = (reference.api_version, reference.kind, reference.name)
    return found == (obj.api_version, obj.kind, obj.metadata.name)


def is_owned_by_previous_pod(claim: PersistentVolumeClaim, pod: Pod) -> bool:
    """Returns whether the PVC is owned by an earlier pod of the same name, and is therefore about to be deleted."""
    return any(
        _matches_kind_and_name(reference, pod) and reference.uid != pod.metadata.uid
        for reference in claim.metadata.owner_references
    )


def policy_deletes_pvcs(stateful_set: StatefulSet) -> bool:
    policy = stateful_set.spec.persistent_volume_claim_retention_policy
    return policy is not None and DELETE in (policy.when_deleted, policy.when_scaled)


def deletes_pvcs_on_scale_down(stateful_set: StatefulSet) -> bool:
    policy = stateful_set.spec.persistent_volume_claim_retention_policy
    return policy is not None and policy.when_scaled == DELETE


def has_other_controller(claim: PersistentVolumeClaim, stateful_set: StatefulSet, pod: Pod) -> bool:
    """Returns whether another controller manages the PVC, in which case the retention policy is ignored."""
    return any(
        reference.controller
        and not _matches_kind_and_name(reference, stateful_set)
        and not _matches_kind_and_name(reference, pod)
        for reference in claim.metadata.owner_references
    )


def desired_owner_references(
    claim: PersistentVolumeClaim, stateful_set: StatefulSet, pod: Pod
) -> tuple[OwnerReference, ...]:
    """Returns the owner references that the PVC should have under the retention policy."""
    held, policy = claim.metadata.owner_references, stateful_set.spec.persistent_volume_claim_retention_policy
    if not held and not policy_deletes_pvcs(stateful_set):
        return held
    if is_owned_by_previous_pod(claim, pod) or any(
        _matches_kind_and_name(reference, stateful_set) and reference.uid != stateful_set.metadata.uid
        for reference in held
    ):
        return held
    others = tuple(
        reference
        for reference in held
        if not _matches_kind_and_name(reference, stateful_set) and not _matches_kind_and_name(reference, pod)
    )
    if policy is None or has_other_controller(claim, stateful_set, pod):
        return others
    if deletes_pvcs_on_scale_down(stateful_set) and get_ordinal(stateful_set, pod) not in desired_ordinals(
        stateful_set
    ):
        return (*others, owner_reference(pod))
    return (*others, owner_reference(stateful_set)) if policy.when_deleted == DELETE else others
