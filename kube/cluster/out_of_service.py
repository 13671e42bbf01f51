"""Moves the pods off a dead node immediately, as an administrator would (upstream's non-graceful node shutdown)."""

from collections.abc import Iterable
from contextlib import suppress
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.pods import is_pod_ready
from kube.api.helpers.taints import OUT_OF_SERVICE
from kube.api.readiness import ROLLOUT_KINDS
from kube.api.types.core_v1 import Node, Pod, Taint
from kube.apimachinery.errors import ConflictError, NotFoundError
from kube.apimachinery.meta.accessor import controller_of
from kube.base.unpatched import asyncio
from kube.client.typed import TypedClient

_POLL_SECONDS: Final = 0.01
_MAX_POLLS: Final = 100
"""A workload's status need not change: its controller may be disabled, or the replacement may be ready at once.
A timeout could expire on a busy machine before the controllers have run.
"""


async def take_out_of_service(client: TypedClient, name: str) -> None:
    """Taint the node, and delete its pods without a grace period. Then wait until their workloads report the loss,
    so that the caller's wait for their recovery does not succeed on the earlier status.
    """
    pods = await client.list(Pod, field_selector=f"spec.nodeName={name}")
    workloads = await _get_workloads(client, filter(is_pod_ready, pods))
    workloads += await _get_workloads(client, workloads)
    await _set_out_of_service_taint(
        client, name, Taint(key=OUT_OF_SERVICE, value="nodeshutdown", effect="NoExecute")
    )
    for pod in await client.list(Pod, field_selector=f"spec.nodeName={name}"):
        with suppress(NotFoundError):
            meta = pod.metadata
            await client.delete(Pod, meta.name, namespace=meta.namespace, grace_period_seconds=0)
    for _ in range(_MAX_POLLS):
        while workloads and await _has_changed(client, workloads[0]):
            del workloads[0]
        if not workloads:
            return
        await asyncio.sleep(_POLL_SECONDS)


async def _get_workloads(client: TypedClient, owned: Iterable[Any]) -> list[Any]:
    found: dict[str, Any] = {}
    for each in owned:
        owner = controller_of(each.metadata)
        if owner is not None and owner.kind in ROLLOUT_KINDS and owner.uid not in found:
            with suppress(NotFoundError):
                found[owner.uid] = await client.get(owner.kind, owner.name, namespace=each.metadata.namespace)
    return list(found.values())


async def _has_changed(client: TypedClient, workload: Any) -> bool:
    meta = workload.metadata
    try:
        return bool(await client.get(type(workload), meta.name, namespace=meta.namespace) != workload)
    except NotFoundError:
        return True


async def return_to_service(client: TypedClient, name: str) -> None:
    await _set_out_of_service_taint(client, name)


async def _set_out_of_service_taint(client: TypedClient, name: str, *taints: Taint) -> None:
    while True:
        with suppress(ConflictError):
            node = await client.get(Node, name)
            others = (each for each in node.spec.taints if each.key != OUT_OF_SERVICE)
            await client.update(replace(node, spec=replace(node.spec, taints=(*others, *taints))))
            return
