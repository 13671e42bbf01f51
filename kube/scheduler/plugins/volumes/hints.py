"""The queueing hint for PVC changes, shared by all plugins that read PVCs."""

from typing import Any

from kube.api.helpers.volumes import iter_pod_pvcs
from kube.api.types.core_v1 import PersistentVolumeClaim, Pod
from kube.scheduler.framework.events import ActionType, ClusterEvent, ClusterEventWithHint, EventResource


def pvc_event_with_hint(actions: ActionType) -> ClusterEventWithHint:
    """Returns a PVC event whose hint requeues only the pods that use the PVC."""
    event = ClusterEvent(EventResource.PERSISTENT_VOLUME_CLAIM, actions)
    return ClusterEventWithHint(event, _pod_uses_pvc, lambda _, __: True)


def _pod_uses_pvc(pod: Pod, _: Any, claim: PersistentVolumeClaim) -> bool:
    return pod.metadata.namespace == claim.metadata.namespace and claim.metadata.name in dict(
        iter_pod_pvcs(pod)
    )
