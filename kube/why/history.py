"""Finds the cluster state in which a pod was scheduled.

API servers keep a few minutes of history (upstream's --etcd-compaction-interval), and a list can request an
exact revision. A pod is bound only once, so a binary search finds the revision of its binding.

For a pod that waited for volumes or devices, the relevant state is the one before it got its
``nominatedNodeName``. After that, a newly provisioned volume may rule out all other nodes.
"""

from collections.abc import Awaitable, Callable

from msgspec import Struct

from kube.api.types.core_v1 import Pod
from kube.apimachinery import fields
from kube.apimachinery.errors import ApiError, is_resource_version_too_old
from kube.client.typed import TypedClient


class UnboundPodState(Struct, frozen=True):
    """The last state of the pod before it was assigned a node."""

    pod: Pod | None
    """The pod before it was bound, or None if it was created with ``spec.nodeName`` already set."""
    resource_version: str


async def find_state_before_binding(client: TypedClient, pod: Pod) -> UnboundPodState | None:
    """Returns the pod's last state before its binding, or None if that state has been compacted. Raises ApiError."""
    return await _find_state_before_change(
        client, pod, pod.metadata.resource_version, lambda at: bool(at.spec.node_name)
    )


async def find_state_before_nomination(
    client: TypedClient, unbound: UnboundPodState
) -> UnboundPodState | None:
    """Returns the pod's last state before it got its ``nominatedNodeName``, or None if that state is
    unavailable. Raises ApiError.
    """
    pod = unbound.pod
    if pod is None:
        return None
    node = pod.status.nominated_node_name
    found = await _find_state_before_change(
        client, pod, unbound.resource_version, lambda at: at.status.nominated_node_name == node
    )
    return found if found is not None and found.pod is not None else None


async def _find_state_before_change(
    client: TypedClient, pod: Pod, version: str, has_changed: Callable[[Pod], bool]
) -> UnboundPodState | None:
    """Returns the pod's last state before ``has_changed(pod)`` became true. ``version`` must be a
    resourceVersion from after that change.
    """
    meta = pod.metadata
    if not version.isdecimal():  # the server is not backed by etcd
        return None
    found: dict[int, Pod | None] = {}

    async def has_changed_at(revision: int) -> bool:
        """Evaluates ``has_changed`` at a revision. Returns False if the revision is compacted."""
        try:
            listed = await client.list(
                Pod,
                namespace=meta.namespace,
                field_selector=fields.equality_selector("metadata.name", meta.name),
                resource_version=str(revision),
                resource_version_match="Exact",
            )
        except ApiError as error:
            if is_resource_version_too_old(error):
                return False
            raise
        at = next((each for each in listed.items if each.metadata.uid == meta.uid), None)
        found[revision] = at
        return at is not None and has_changed(at)

    last = await _binary_search_last_false(has_changed_at, int(version))
    return UnboundPodState(found[last], str(last)) if last in found else None


async def _binary_search_last_false(holds: Callable[[int], Awaitable[bool]], end: int) -> int:
    """Returns the last number below ``end`` for which ``holds`` is false, or 0. ``holds`` must change from
    false to true only once, and be true at ``end``.
    """
    step, high = 1, end
    while (low := max(high - step, 0)) and await holds(low):
        high, step = low, step * 2
    while high - low > 1:
        middle = (low + high) // 2
        if await holds(middle):
            high = middle
        else:
            low = middle
    return low
