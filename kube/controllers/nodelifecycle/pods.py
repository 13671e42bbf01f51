"""Shared helpers to index pods by node, patch their status and evict them."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Final

from kube.api.helpers.pods import DISRUPTION_TARGET, POD_READY
from kube.api.types.core_v1 import Pod
from kube.apimachinery.errors import ignoring_errors, is_conflict, is_not_found, is_uid_mismatch
from kube.apimachinery.meta.accessor import find_condition
from kube.apimachinery.meta.v1 import Preconditions
from kube.apimachinery.time import Time, time_from_unix_seconds
from kube.client.typed import TypedClient
from kube.controllers.framework.interface import delete

BY_NODE: Final = "spec.nodeName"


def _index_by_node_name(pod: Pod) -> Iterable[str]:
    name = pod.spec.node_name
    return (name,) if name else ()


INDEX: Final[Mapping[str, Callable[[Pod], Iterable[str]]]] = frozendict({BY_NODE: _index_by_node_name})


async def patch_pod_status(
    client: TypedClient, pod: Pod, condition: Mapping[str, Any], **status: Any
) -> bool:
    """Patches a condition and other status fields of the pod. Returns False if the pod was deleted. The patch
    includes the UID, so it never applies to a new pod with the same name.
    """
    metadata = pod.metadata
    if condition:
        status["conditions"] = [dict(condition)]
    patch = {"metadata": {"uid": metadata.uid}, "status": status}
    with ignoring_errors(is_not_found, is_uid_mismatch):
        await client.patch(
            Pod, metadata.name, patch, type="strategic", namespace=metadata.namespace, subresource="status"
        )
        return True
    return False


async def evict_pod(client: TypedClient, pod: Pod, reason: str, message: str, now: float) -> None:
    """Adds a DisruptionTarget condition to the pod and deletes it. A recreated pod of the same name is not affected."""
    condition = {
        "type": DISRUPTION_TARGET,
        "status": "True",
        "observedGeneration": pod.metadata.generation,
        "reason": reason,
        "message": message,
        "lastTransitionTime": time_from_unix_seconds(now),
    }
    if not await patch_pod_status(client, pod, condition):
        return
    with ignoring_errors(is_conflict):
        await delete(client, pod, preconditions=Preconditions(uid=pod.metadata.uid))


def filter_pods_to_mark_not_ready(pods: Iterable[Pod]) -> Sequence[Pod]:
    ready = ((pod, find_condition(pod.status.conditions, POD_READY)) for pod in pods)
    return [pod for pod, condition in ready if condition is not None and condition.status != "False"]


def not_ready_condition(now: Time) -> dict[str, Any]:
    return {"type": POD_READY, "status": "False", "lastTransitionTime": now}
