"""Makes room for a critical pod by evicting others. Semantics: pkg/kubelet/preemption."""

from kube.api.types.core_v1 import Pod
from kube.kubelet import events
from kube.kubelet.containers.linux_resources import is_critical_pod
from kube.kubelet.host import PodWorkerHost
from kube.kubelet.node import preemption
from kube.kubelet.node.admission import PodAdmissionRejection, resource_shortfall
from kube.kubelet.node.state import NodeState


class CriticalPodPreemptor:
    """Preempts other pods on behalf of one pod that failed admission."""

    def __init__(self, node: NodeState, host: PodWorkerHost) -> None:
        self._node = node
        self._host = host
        self._victims: list[Pod] = []

    def preempt_for_pod(self, pod: Pod, rejection: PodAdmissionRejection) -> PodAdmissionRejection | None:
        """Evicts pods so that a critical pod fits. Returns a rejection if that is impossible. Otherwise
        returns None, and admission is retried once the evicted pods have terminated.
        """
        node = self._node
        if not is_critical_pod(pod):
            return rejection
        refusal = node.admit(pod, is_room_made=True)
        if refusal is not None:
            return refusal
        node.defer_pod_until_resources_free(pod)
        if any(each.metadata.uid in node.usage.pods for each in self._victims):
            return None
        others = [each for each in self._host.pods() if each.metadata.uid in node.usage.pods]
        try:
            self._victims = preemption.select_victims(
                pod, others, resource_shortfall(pod, node.node, node.usage)
            )
        except preemption.NoVictimsError as error:
            return PodAdmissionRejection(
                preemption.UNEXPECTED_ADMISSION_ERROR, f"{preemption.PREEMPTION_FAILED_MESSAGE}: {error}"
            )
        for each in self._victims:
            node.record_warning(events.pod_reference(each), events.PREEMPTING, preemption.PREEMPTION_MESSAGE)
            self._host.evict(
                each, events.PREEMPTING, preemption.PREEMPTION_MESSAGE, preemption.DISRUPTION_MESSAGE
            )
        return None
