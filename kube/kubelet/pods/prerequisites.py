"""Checks that the objects behind a pod's volumes and environment variables exist before its containers are
created.

Semantics: ``WaitForAttachAndMount`` of the volume manager, and ``generateContainerConfig`` of pkg/kubelet/kuberuntime.
"""

from typing import Final

from kube.api.types.core_v1 import Container, PersistentVolumeClaim, Pod, Volume
from kube.base.backoff import Backoff, BackoffState
from kube.kubelet import events
from kube.kubelet.node.state import NodeState
from kube.kubelet.objects import references
from kube.kubelet.objects.manager import PodDependencyWatcher
from kube.kubelet.objects.references import ROOT_CA, RequiredObjectReference

MOUNT_RETRY: Final = Backoff(0.5, 122.0)
"""The back-off after a volume could not be set up (pkg/util/goroutinemap/exponentialbackoff)."""


class VolumeChecker:
    """Checks whether a pod's volumes can be set up, with back-off between attempts."""

    __slots__ = ("_attempts", "_due", "_node")

    def __init__(self, node: NodeState) -> None:
        self._node = node
        self._attempts: BackoffState | None = None
        self._due = 0.0

    def clear_retry_delay(self) -> None:
        """Allows an immediate recheck, because a missing object may now exist."""
        self._due = 0.0

    async def check_volumes(self, pod: Pod) -> float | None:
        """Returns None if the volumes can be set up. Otherwise, records an event for each failing volume, and
        returns the steady time at which to check again. Raises ApiError.
        """
        node = self._node
        volumes = _volumes_needing_prerequisite_check(pod, node.objects) if pod.spec.volumes else None
        if not volumes:
            return None
        now = node.steady.now()
        if now < self._due:
            return self._due
        reason, complaints = (
            events.FAILED_MOUNT_VOLUME,
            await _collect_volume_errors(pod, volumes, node.objects),
        )
        if not complaints and node.attacher is not None:
            reason = events.FAILED_ATTACH_VOLUME
            complaints = await node.attacher.attach_pod_volumes(pod, node.objects.notify_pod)
        if not complaints:
            return None
        reference = events.pod_reference(pod)
        for complaint in complaints:
            node.record_warning(reference, reason, complaint)
        if self._attempts is None:
            self._attempts = BackoffState(MOUNT_RETRY)
        self._due = now + self._attempts.next()
        return self._due


def _volumes_needing_prerequisite_check(pod: Pod, objects: PodDependencyWatcher) -> list[Volume]:
    """Returns the volumes whose Secrets, ConfigMaps or other source objects must be fetched. The service
    account volume is skipped if the root CA ConfigMap is known to exist.
    """
    return [
        volume
        for volume in pod.spec.volumes
        if not (_refers_only_to_root_ca(volume) and objects.reader.has_root_ca(pod.metadata.namespace))
    ]


def _refers_only_to_root_ca(volume: Volume) -> bool:
    if volume.projected is None:
        return False
    for source in volume.projected.sources:
        if source.secret is not None or (source.config_map is not None and source.config_map.name != ROOT_CA):
            return False
    return True


async def _collect_volume_errors(pod: Pod, volumes: list[Volume], objects: PodDependencyWatcher) -> list[str]:
    """The event messages for volumes that can't be set up. Raises ApiError."""
    namespace = pod.metadata.namespace
    complaints = []
    for volume in volumes:
        sources = tuple(references.volume_references(volume))
        if not sources or not references.is_volume_mounted(pod, volume.name):
            continue
        faults: list[str] = []
        for reference in sources:
            fault = await _describe_unusable_reference(pod, reference, objects, variable=False)
            if not fault:
                continue
            if reference.kind is PersistentVolumeClaim:
                complaints.append(references.missing_pvc_message(volume.name, namespace, reference.name))
            else:
                faults.append(fault)
        if faults:
            complaints.append(references.mount_failed_message(volume.name, faults))
    return complaints


async def check_env_references(pod: Pod, container: Container, objects: PodDependencyWatcher) -> str:
    """Returns the reason that the container's environment variables can't be resolved, or an empty string.
    Raises ApiError.
    """
    for reference in references.env_references(container):
        if fault := await _describe_unusable_reference(pod, reference, objects, variable=True):
            return fault
    return ""


async def _describe_unusable_reference(
    pod: Pod, reference: RequiredObjectReference, objects: PodDependencyWatcher, *, variable: bool
) -> str:
    """Returns the reason that a referenced object can't be used, or an empty string. An unusable object is
    watched, so that the pod is synced again when it changes.
    """
    metadata = pod.metadata
    found = await objects.reader.get(reference, metadata.namespace)
    if found is None:
        if reference.optional:
            return ""
        fault = references.not_found_message(reference)
    else:
        key = references.find_missing_required_key(reference, found, binary=not variable)
        if not key:
            return ""
        if variable:
            fault = references.missing_env_key_message(reference, metadata.namespace, key)
        else:
            fault = references.missing_volume_key_message(reference, key)
    objects.notify_pod_on_object_change(reference, metadata.namespace, found, metadata.uid)
    return fault
