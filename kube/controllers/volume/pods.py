"""Finds the pods that use a PVC."""

from collections.abc import Callable, Iterable, Mapping
from typing import Final

from kube.api.helpers.pods import is_pod_terminal
from kube.api.helpers.volumes import pod_pvc_keys
from kube.api.types.core_v1 import PersistentVolumeClaim, Pod
from kube.client.cache.lister import Lister
from kube.client.keys import meta_namespace_key

BY_CLAIM: Final = "claim"


INDEX: Final[Mapping[str, Callable[[Pod], Iterable[str]]]] = frozendict({BY_CLAIM: pod_pvc_keys})


def is_pod_terminated(pod: Pod) -> bool:
    """Returns whether the pod has terminated, or is being deleted and has no running containers."""
    if is_pod_terminal(pod):
        return True
    if pod.metadata.deletion_timestamp is None:
        return False
    status = pod.status
    return all(
        each.state.terminated is not None or each.state.waiting is not None
        for each in (
            *status.init_container_statuses,
            *status.container_statuses,
            *status.ephemeral_container_statuses,
        )
    )


def find_pods_using_claim(claim: PersistentVolumeClaim, pods: Lister[Pod]) -> list[Pod]:
    found = pods.by_index(BY_CLAIM, meta_namespace_key(claim))
    return [pod for pod in found if not is_pod_terminated(pod)]


def have_containers_stopped(pod: Pod) -> bool:
    """Returns whether the pod's containers have stopped, so that only the API object remains to be deleted."""
    return pod.metadata.deletion_timestamp is not None and pod.metadata.deletion_grace_period_seconds == 0
