"""Completes the expansion of ``local`` volumes, which a node has to confirm in the PVC's status.

Semantics: ``NodeExpander`` of pkg/volume/util/operationexecutor. There is no file system to resize, because this
node mounts only directories, which their administrator grows before changing the PersistentVolume.
"""

from math import inf
from typing import Final

from kube.api.types.core_v1 import PersistentVolume, PersistentVolumeClaim, Pod
from kube.apimachinery.errors import ApiError, is_conflict, is_not_found
from kube.apimachinery.quantity import parse_quantity
from kube.client.typed import TypedClient
from kube.kubelet import events
from kube.kubelet.node.state import NodeState
from kube.kubelet.volumes.plugins.claim import get_claim_name

CHECK_INTERVAL_SECONDS: Final = 60.0
"""The volumes are polled, because the Node authorizer does not let a kubelet watch them."""
_RESIZE_CONDITIONS: Final = (
    "Resizing",
    "FileSystemResizePending",
    "ControllerResizeError",
    "NodeResizeError",
)
_STATUSES_FOR_NODE: Final = (None, "NodeResizePending", "NodeResizeInProgress")


class LocalVolumeExpander:
    def __init__(self, client: TypedClient, node: NodeState) -> None:
        self._client = client
        self._node = node
        self._check_at: dict[str, float] = {}
        """The wall time of each pod's next check, by UID. It is infinite for a pod without local volumes."""

    async def sync(self, pod: Pod) -> float:
        """Checks a running pod's volumes if that is due, and returns the wall time of the next check."""
        uid, now = pod.metadata.uid, self._node.clock.now()
        due = self._check_at.setdefault(uid, now)
        has_clock_stepped_back = now + CHECK_INTERVAL_SECONDS < due < inf
        if due <= now or has_clock_stepped_back:
            claims = filter(None, (get_claim_name(pod, volume) for volume in pod.spec.volumes))
            again = [await self._check_claim(pod, name) for name in claims]
            self._check_at[uid] = now + CHECK_INTERVAL_SECONDS if any(again) else inf
        return self._check_at[uid]

    def forget_pod(self, uid: str) -> None:
        self._check_at.pop(uid, None)

    async def _check_claim(self, pod: Pod, name: str) -> bool:
        """Returns whether the PVC has to be checked again."""
        try:
            claim = await self._client.get(PersistentVolumeClaim, name, namespace=pod.metadata.namespace)
            if not claim.spec.volume_name:
                return False
            volume = await self._client.get(PersistentVolume, claim.spec.volume_name)
            if volume.spec.local is None:
                return False
            await self._complete_expansion(pod, claim, volume)
        except ApiError as error:
            if not is_conflict(error) and not is_not_found(error):
                message = f'could not check whether the PVC "{name}" was expanded: {error}'
                self._node.record_warning(
                    events.pod_reference(pod), events.FILE_SYSTEM_RESIZE_FAILED, message
                )
        return True

    async def _complete_expansion(
        self, pod: Pod, claim: PersistentVolumeClaim, volume: PersistentVolume
    ) -> None:
        size, status, metadata = volume.spec.capacity["storage"], claim.status, claim.metadata
        has_grown = parse_quantity(size) > parse_quantity(status.capacity.get("storage", size))
        if not has_grown or status.allocated_resource_statuses.get("storage") not in _STATUSES_FOR_NODE:
            return
        done = {
            "capacity": {"storage": size},
            "allocatedResourceStatuses": {"storage": None},
            "conditions": [{"type": each, "$patch": "delete"} for each in _RESIZE_CONDITIONS],
        }
        await self._client.patch(
            PersistentVolumeClaim,
            metadata.name,
            {"metadata": {"resourceVersion": metadata.resource_version}, "status": done},
            type="strategic",
            namespace=metadata.namespace,
            subresource="status",
        )
        message = (
            f'MountVolume.NodeExpandVolume succeeded for volume "{volume.metadata.name}" {pod.spec.node_name}'
        )
        self._node.record_event(events.pod_reference(pod), events.FILE_SYSTEM_RESIZE_SUCCESSFUL, message)
