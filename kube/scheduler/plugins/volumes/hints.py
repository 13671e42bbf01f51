"""The queueing hint for PVC changes, shared by all plugins that read PVCs."""

from typing import Any

from kube.api.helpers.volumes import claims_of
from kube.api.types.core_v1 import PersistentVolumeClaim, Pod
from kube.scheduler.framework.events import Action, ClusterEvent, ClusterEventWithHint, Resource


def claim_event(actions: Action) -> ClusterEventWithHint:
    """Returns a PVC event whose hint requeues only the pods that use the PVC."""
    event = ClusterEvent(Resource.PERSISTENT_VOLUME_CLAIM, actions)
    return ClusterEventWithHint(event, _is_own_claim, lambda _, __: True)


def _is_own_claim(pod: Pod, _: Any, claim: PersistentVolumeClaim) -> bool:
    return pod.metadata.namespace == claim.metadata.namespace and claim.metadata.name in dict(claims_of(pod))
