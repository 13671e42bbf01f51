"""The table of a node's pod workers, which the kubelet's server reads."""

from collections.abc import Iterator

from kube.api.helpers.pods import is_static_pod
from kube.api.types.core_v1 import Pod
lazy from kube.kubelet.containers.prober import ProbeState
lazy from kube.kubelet.pods.worker import PodWorker


class PodWorkerTable(dict[str, "PodWorker"]):
    """Maps each pod UID to its worker. The methods return pods with their latest status."""

    def pods(self) -> list[Pod]:
        return [worker.pod_with_latest_status for worker in self.values()]

    def find(self, namespace: str, name: str) -> Pod | None:
        """Returns the named pod, or None if it is unknown or deleted."""
        for worker in reversed(self.values()):
            metadata = worker.pod.metadata
            if metadata.name == name and metadata.namespace == namespace:
                # Still return a removed static pod. Its mirror pod stays in the API until the containers have
                # stopped.
                return (
                    None
                    if worker.removed and not is_static_pod(worker.pod)
                    else worker.pod_with_latest_status
                )
        return None

    def iter_container_probers(self) -> Iterator[tuple[Pod, str, ProbeState]]:
        for worker in self.values():
            yield from worker.probers()
