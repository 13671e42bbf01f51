"""Tracing for the kubelet. Span names follow pkg/kubelet/kubelet.go and the CRI method names."""

from contextlib import AbstractContextManager
from typing import Final

from kube.api.types.core_v1 import Pod
from kube.base.cause import Tracer
from kube.cri.observed import instrument_service
from kube.kubelet.host import PodWorkerHost
from kube.kubelet.node.state import NodeState
from kube.kubelet.pods.status_manager import StatusManager
from kube.kubelet.pods.worker import PodWorker, PodWorkerLifecycleStage

SERVICE: Final = "kubelet"
_SPAN_NAMES: Final = frozendict(
    {
        PodWorkerLifecycleStage.ADMISSION: "syncPod",
        PodWorkerLifecycleStage.SYNC: "syncPod",
        PodWorkerLifecycleStage.TERMINATING: "syncTerminatingPod",
        PodWorkerLifecycleStage.TERMINATED: "syncTerminatedPod",
    }
)
_UNTRACED_METHODS: Final = frozenset({"pod_status", "status", "list_pod_sandboxes", "image_status"})
"""The read-only CRI methods that are not traced. Every pod sync calls them, so their spans would be noise."""


class TracedPodWorker(PodWorker):
    def __init__(
        self, tracer: Tracer, pod: Pod, node: NodeState, manager: StatusManager, host: PodWorkerHost
    ) -> None:
        super().__init__(pod, node, manager, host)
        self._tracer = tracer

    async def _advance_lifecycle(self) -> None:
        metadata = self.pod.metadata
        attributes = {
            "k8s.pod.uid": metadata.uid,
            "k8s.pod.name": metadata.name,
            "k8s.namespace.name": metadata.namespace,
        }
        with self._tracer.span(SERVICE, _SPAN_NAMES[self.stage], attributes):
            await super()._advance_lifecycle()


def wrap_cri_service_with_tracing[S](service: S, name: str, tracer: Tracer) -> S:
    """Wraps a CRI service so that its calls are traced. ``name`` is the service's gRPC name."""

    def start_cri_call_span(method: str) -> AbstractContextManager[object] | None:
        called = f"runtime.v1.{name}/{method.title().replace('_', '')}"
        return None if method in _UNTRACED_METHODS else tracer.span(SERVICE, called)

    return instrument_service(service, start_cri_call_span)
