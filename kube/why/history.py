"""Finds the state of the cluster in which a pod got its node.

Servers keep the history for some minutes (upstream's --etcd-compaction-interval), and lists can ask for one revision
of it. Whether the pod had its node changes once, so a binary search finds the revision of its binding.

A pod that waits for its volumes or devices has the node as its ``nominatedNodeName`` before. Its decision is explained
by the state before that: afterwards a new volume can be the reason why only this node fits.
"""

from collections.abc import Awaitable, Callable

from msgspec import Struct

from kube.api.types.core_v1 import Pod
from kube.apimachinery import fields
from kube.apimachinery.errors import ApiError, is_resource_version_too_old
from kube.client.typed import TypedClient


class Unbound(Struct, frozen=True):
    """The last state of the pod without a node."""

    pod: Pod | None
    """None if the pod never was without a node: its creator chose it."""
    resource_version: str


async def before_binding(client: TypedClient, pod: Pod) -> Unbound | None:
    """None if the server does not have that state any more. Raises ApiError."""
    return await _before(client, pod, pod.metadata.resource_version, lambda at: bool(at.spec.node_name))


async def before_nomination(client: TypedClient, unbound: Unbound) -> Unbound | None:
    """The last state before the pod had its ``nominatedNodeName``. None and errors as above."""
    pod = unbound.pod
    if pod is None:
        return None
    node = pod.status.nominated_node_name
    found = await _before(
        client, pod, unbound.resource_version, lambda at: at.status.nominated_node_name == node
    )
    return found if found is not None and found.pod is not None else None


async def _before(
    client: TypedClient, pod: Pod, version: str, has_changed: Callable[[Pod], bool]
) -> Unbound | None:
    """The last state before ``has_changed``, which is true at ``version``."""
    meta = pod.metadata
    if not version.isdecimal():  # the server's store is not an etcd
        return None
    found: dict[int, Pod | None] = {}

    async def holds(revision: int) -> bool:
        """Also false if the server does not have the revision; ``found`` lacks it then."""
        try:
            listed = await client.list(
                Pod,
                namespace=meta.namespace,
                field_selector=fields.equals("metadata.name", meta.name),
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

    last = await _last_false(holds, int(version))
    return Unbound(found[last], str(last)) if last in found else None


async def _last_false(holds: Callable[[int], Awaitable[bool]], end: int) -> int:
    """The last number before ``end`` for which ``holds`` is false, or 0. It is true from then on, also for ``end``."""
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
