"""Moves the pods off a dead node immediately, as an administrator would (upstream's non-graceful node shutdown)."""

from contextlib import suppress

from msgspec.structs import replace

from kube.api.helpers.taints import OUT_OF_SERVICE
from kube.api.types.core_v1 import Node, Pod, Taint
from kube.apimachinery.errors import ConflictError, NotFoundError
from kube.client.typed import TypedClient


async def take_out_of_service(client: TypedClient, name: str) -> None:
    """Taint the node, and delete its pods without a grace period."""
    await _set_out_of_service_taint(
        client, name, Taint(key=OUT_OF_SERVICE, value="nodeshutdown", effect="NoExecute")
    )
    for pod in await client.list(Pod, field_selector=f"spec.nodeName={name}"):
        with suppress(NotFoundError):
            meta = pod.metadata
            await client.delete(Pod, meta.name, namespace=meta.namespace, grace_period_seconds=0)


async def return_to_service(client: TypedClient, name: str) -> None:
    await _set_out_of_service_taint(client, name)


async def _set_out_of_service_taint(client: TypedClient, name: str, *taints: Taint) -> None:
    while True:
        with suppress(ConflictError):
            node = await client.get(Node, name)
            others = (each for each in node.spec.taints if each.key != OUT_OF_SERVICE)
            await client.update(replace(node, spec=replace(node.spec, taints=(*others, *taints))))
            return
