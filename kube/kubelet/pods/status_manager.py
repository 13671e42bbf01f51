"""Writes pod statuses, and completes the deletion of pods that have terminated.

Semantics: pkg/kubelet/status/status_manager.go. A status is written only if it has changed. Fields and
conditions from other components are preserved.

Once a terminating pod has its final status, the pod is deleted with a zero grace period and a UID
precondition.
"""

from typing import Final

from msgspec.structs import replace

from kube.api.helpers.pods import DISRUPTION_TARGET, is_phase_terminal
from kube.api.types.core_v1 import Pod, PodStatus
from kube.apimachinery import errors
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import Preconditions
from kube.client.typed import TypedClient
from kube.kubelet.pods.conditions import KUBELET_CONDITIONS

MAX_TRIES: Final = 5

_OWNED_FIELDS: Final = (
    "observed_generation",
    "phase",
    "message",
    "reason",
    "host_ip",
    "host_ips",
    "pod_ip",
    "pod_ips",
    "start_time",
    "init_container_statuses",
    "container_statuses",
    "ephemeral_container_statuses",
    "qos_class",
    "allocated_resources",
    "resources",
)

_PHASE_FIELDS: Final = ("phase", "message", "reason")


def merge_status(current: PodStatus, ours: PodStatus) -> PodStatus:
    """Merges the kubelet's status into the pod's current status. Fields and conditions that other components
    own are kept. A terminal phase is never changed.
    """
    foreign = [each for each in current.conditions if each.type not in KUBELET_CONDITIONS]
    own = [each for each in ours.conditions if each.type in KUBELET_CONDITIONS]
    if is_phase_terminal(ours.phase) and all(each.type != DISRUPTION_TARGET for each in foreign):
        own += [
            each for each in ours.conditions if each.type == DISRUPTION_TARGET
        ]  # why the kubelet ended it
    phase = current if is_phase_terminal(current.phase) and not is_phase_terminal(ours.phase) else ours
    changes = {name: getattr(phase if name in _PHASE_FIELDS else ours, name) for name in _OWNED_FIELDS}
    return replace(current, conditions=(*foreign, *own), **changes)


def kubelet_owned_fields(status: PodStatus) -> tuple[object, ...]:
    """Returns the parts of a status that the kubelet owns. This excludes the conditions that other components
    add, such as the scheduler's DisruptionTarget.
    """
    own = [each for each in status.conditions if each.type in KUBELET_CONDITIONS]
    return own, *(getattr(status, name) for name in _OWNED_FIELDS)


class StatusManager:
    """Writes pod statuses to the API server. It caches nothing, so callers must keep the updated pod that
    ``write`` returns.
    """

    __slots__ = ("_client",)

    def __init__(self, client: TypedClient) -> None:
        self._client = client

    async def write(self, pod: Pod, status: PodStatus) -> Pod | None:
        """Returns the pod with its new status, or None if it no longer exists. Raises ApiError."""
        for tries in range(MAX_TRIES):
            if status == pod.status:
                return pod
            try:
                return await self._client.update_status(replace(pod, status=status))
            except ApiError as error:
                if errors.is_not_found(error):
                    return None
                if not errors.is_conflict(error) or tries == MAX_TRIES - 1:
                    raise
            current = await self.read(pod)
            if current is None:
                return None
            pod, status = current, merge_status(current.status, status)
        return pod

    async def read(self, pod: Pod) -> Pod | None:
        """Returns the current pod, or None if it was deleted or replaced by another pod of the same name.
        Raises ApiError.
        """
        current = await self._fetch_pod(pod)
        return current if current is not None and current.metadata.uid == pod.metadata.uid else None

    async def _fetch_pod(self, pod: Pod) -> Pod | None:
        try:
            return await self._client.get(Pod, pod.metadata.name, namespace=pod.metadata.namespace)
        except ApiError as error:
            if errors.is_not_found(error):
                return None
            raise

    async def delete(self, pod: Pod) -> None:
        """Remove the pod from the API. Nothing happens if it no longer exists. Raises ApiError."""
        metadata = pod.metadata
        try:
            await self._client.delete(
                Pod,
                metadata.name,
                namespace=metadata.namespace,
                grace_period_seconds=0,
                preconditions=Preconditions(uid=metadata.uid),
            )
        except ApiError as error:
            if not errors.is_not_found(error) and not errors.is_conflict(error):
                raise
