"""Creates the objects of the workloads, with enough concurrency to be fast."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from typing import Any, Final

from msgspec.structs import replace

from benchmarks.scheduler_perf.objects import TEAM
from kube.api.types.core_v1 import Namespace, Node, PersistentVolume, PersistentVolumeClaim, ServiceAccount
from kube.api.types.resource_v1 import ResourceClaim
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.client.typed import TypedClient

WRITERS: Final = 64
_WITH_STATUS: Final = (PersistentVolume, PersistentVolumeClaim, ResourceClaim)
"""The server drops the status of these kinds on create."""


async def in_parallel(
    write: Callable[[Any], Awaitable[Any]], objects: Iterable[Any], writers: int = WRITERS
) -> None:
    """Writes the objects with ``writers`` concurrent clients, each handling one object at a time."""
    waiting = iter(objects)

    async def work() -> None:
        for each in waiting:
            await write(each)

    await asyncio.gather(*(work() for _ in range(writers)))


class Creator:
    def __init__(self, client: TypedClient) -> None:
        self._client = client

    async def namespaces(self, names: Iterable[str]) -> None:
        await in_parallel(self._create_namespace, sorted(names))

    async def _create_namespace(self, name: str) -> None:
        await self._client.create(Namespace(metadata=ObjectMeta(name=name, labels=TEAM)))
        while True:  # pods need the namespace's service account
            with suppress(ApiError):
                await self._client.get(ServiceAccount, "default", namespace=name)
                return
            await asyncio.sleep(0.01)

    async def create(self, objects: Iterable[Any]) -> None:
        for each in objects:
            await self._client.create(each)
            if isinstance(each, _WITH_STATUS) and each.status != type(each)().status:
                await self._client.update_status(each)

    async def node(self, node: Node) -> Node:
        """Creates a node and removes the not-ready taint that admission adds, since there is no kubelet."""
        made = await self._client.create(node)
        return await self._client.update(replace(made, spec=node.spec))
