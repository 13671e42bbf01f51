"""Allocates resources for an in-place resize of a running pod, if they fit on the node.

Semantics: ``handlePodResourcesResize`` of pkg/kubelet/allocation, and ``doPodResizeAction`` of pkg/kubelet/kuberuntime.
"""

from typing import Final

from kube.api.types.core_v1 import Pod
from kube.cri.interface import PodStatus, RuntimeServiceError
from kube.kubelet import events
from kube.kubelet.node.admission import find_capacity_shortfall
from kube.kubelet.node.state import NodeState
from kube.kubelet.pods.container_start import RETRY_SECONDS
from kube.kubelet.pods.resize import (
    DEFERRED,
    INFEASIBLE,
    PendingPodResize,
    format_resize_event_message,
    replace_container_resources,
    resources_by_container,
    restore_allocated_resources,
)

PENDING_RESIZE_RETRY_SECONDS: Final = 180.0
"""The retry interval for a resize that does not fit on the node. The resize is also retried when another pod
terminates or is resized.
"""


class PodResourceAllocation:
    """Tracks the resources that the kubelet has allocated to one pod. ``resize`` is the in-place resize in
    progress, if any. Methods that take ``status`` expect the status reported by the container runtime.
    """

    __slots__ = ("_node", "resize")

    def __init__(self, pod: Pod, node: NodeState) -> None:
        granted = restore_allocated_resources(pod)
        self.resize: PendingPodResize | None = None if granted is None else PendingPodResize(granted)
        self._node = node

    def with_allocated_resources(self, pod: Pod) -> Pod:
        """Returns the pod with its resources replaced by the allocated resources."""
        return pod if self.resize is None else replace_container_resources(pod, self.resize.granted)

    def detect_resize(self, old: Pod, new: Pod) -> None:
        """Starts a resize if the resources in a running pod's spec changed."""
        if self.resize is None and new.metadata.generation != old.metadata.generation:
            granted = resources_by_container(old)
            if granted != resources_by_container(new):
                self.resize = PendingPodResize(granted)

    def admit_resize(self, pod: Pod, status: PodStatus) -> Pod:
        """Tries to admit a pending resize, and returns the pod with the resources that are now allocated."""
        resize, node = self.resize, self._node
        if resize is None:
            return pod
        uid, generation, now = pod.metadata.uid, pod.metadata.generation, node.clock.now()
        if resize.granted == resources_by_container(pod):
            node.deferred.pop(uid, None)
            resize.clear_pending_condition()
            return pod
        node.usage.remove(uid)
        if why := find_capacity_shortfall(pod, node.node, node.usage):
            node.deferred.pop(uid, None)
            self._report_pending_resize(resize, pod, INFEASIBLE, why)
        elif (refusal := node.admit(pod)) is not None:
            node.defer_pod_until_resources_free(pod)
            self._report_pending_resize(resize, pod, DEFERRED, refusal.message)
        else:
            node.deferred.pop(uid, None)
            resize.mark_in_progress(pod, status, now)
            node.record_event(
                events.pod_reference(pod),
                events.RESIZE_STARTED,
                format_resize_event_message("Pod resize started", pod, generation),
            )
        granted = replace_container_resources(pod, resize.granted)
        node.usage.add(granted)
        return granted

    def _report_pending_resize(self, resize: PendingPodResize, pod: Pod, reason: str, why: str) -> None:
        if resize.mark_pending(pod, reason, why, self._node.clock.now()):
            self._node.record_warning(
                events.pod_reference(pod),
                events.RESIZE_DEFERRED if reason == DEFERRED else events.RESIZE_INFEASIBLE,
                format_resize_event_message(f"Pod resize {reason}", pod, pod.metadata.generation, why),
            )

    def containers_to_restart(self, pod: Pod, status: PodStatus) -> frozenset[str]:
        """Returns the IDs of the containers that must restart to get their new resources."""
        return frozenset() if self.resize is None else self.resize.containers_to_restart(pod, status)

    async def actuate_resize(self, pod: Pod, status: PodStatus) -> float | None:
        """Applies the pod's allocated resources to its containers. Returns the wall time at which to call
        this again, or None.
        """
        resize, node = self.resize, self._node
        try:
            if resize is None:
                await node.helper.finish_interrupted_resize(pod, status)
                return None
            waiting = resize.containers_to_restart(pod, status)
            await node.helper.resize_pod_containers(pod, status, waiting)
        except (RuntimeServiceError, OSError) as error:
            if resize is None or resize.mark_failed(str(error), node.clock.now()):
                message = format_resize_event_message(
                    "Pod resize error", pod, pod.metadata.generation, str(error)
                )
                node.record_warning(events.pod_reference(pod), events.RESIZE_ERROR, message)
            return node.steady.now() + RETRY_SECONDS
        if (generation := resize.mark_containers_resized(waiting)) is not None:
            message = format_resize_event_message("Pod resize completed", pod, generation)
            node.record_event(events.pod_reference(pod), events.RESIZE_COMPLETED, message)
        if not resize.conditions:
            self.resize = None
        return node.steady.now() + PENDING_RESIZE_RETRY_SECONDS if resize.is_pending else None
