"""The workloads whose pods wait for an event, and the operations that they consist of.

The operations match those of Kubernetes' scheduler_perf.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterable
from cProfile import Profile
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from benchmarks.scheduler_perf.creation import Creator, in_parallel
from benchmarks.scheduler_perf.model import Result, Size
from benchmarks.scheduler_perf.placement import faults
from kube.api.types.core_v1 import Node, NodeSpec, Pod, Taint
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.client.interface import ApiRequest, RequestOptions
from kube.client.keys import meta_namespace_key
from kube.client.typed import TypedClient

TIMEOUT: Final = 600.0
PER_SECOND: Final = 100
"""The number of objects changed or deleted per second."""
_RESERVED: Final = Taint(key="reserved", effect="NoSchedule")


class Steps(Struct, frozen=True, kw_only=True):
    """``run`` returns the number of measured objects."""

    run: Callable[[Operations], Awaitable[int]]
    namespaces: tuple[str, ...] = ()
    controllers: tuple[str, ...] = ()
    scheduler_config: None = None


class WaitingPods:
    """A watch that tracks which pods the scheduler has not tried yet, and which are unbound."""

    def __init__(self) -> None:
        self.untried: set[str] = set()
        self.unbound: set[str] = set()
        self._news = asyncio.Event()
        self._error: Exception | None = None

    def deliver(self, events: Any) -> bool:
        for event in events:
            pod, key = event.object, meta_namespace_key(event.object)
            if pod.spec.node_name:
                self.unbound.discard(key)
                self.untried.discard(key)
            elif key in self.untried and any(each.type == "PodScheduled" for each in pod.status.conditions):
                self.untried.discard(key)
        self._news.set()
        return True

    def closed(self, error: ApiError | None) -> None:
        self._error = error or ConnectionError("the watch ended")
        self._news.set()

    async def until_empty(self, pods: set[str]) -> None:
        async with asyncio.timeout(TIMEOUT):
            while pods:
                if self._error is not None:
                    raise self._error
                self._news.clear()
                await self._news.wait()


class Operations:
    def __init__(self, client: TypedClient, workload: Steps, size: Size) -> None:
        self.size = size
        self.client = client
        self._creator = Creator(client)
        self._workload = workload
        self._waiting = WaitingPods()
        self._deletions: list[asyncio.Future[None]] = []
        self._profile: Profile | None = None
        self._start = 0.0, 0.0

    async def prepare(self) -> None:
        await self._creator.namespaces(self._workload.namespaces)
        listed = await self.client.list(Pod)
        options = RequestOptions(resource_version=listed.resource_version)
        request = ApiRequest(verb="watch", resource=self.client.resource(Pod), options=options)
        self._watch = await self.client.transport.watch(request, self._waiting)

    async def run(self, profile: Profile | None) -> Result:
        self._profile = profile
        try:
            number = await self._workload.run(self)
        finally:
            if profile:
                profile.disable()
            for each in self._deletions:
                each.cancel()
            self._watch.cancel()
        begin, used = self._start
        took, used = time.perf_counter() - begin, time.process_time() - used
        return Result(number / took, used / number * 1e6)

    async def check(self, *, events: bool) -> None:  # noqa: ARG002  # same signature as in other workloads
        """Raises AssertionError if a pod is unbound or on a node where it is not allowed."""
        pods = (await self.client.list(Pod)).items
        found = [f"{pod.metadata.name} has no node" for pod in pods if not pod.spec.node_name]
        found += faults((await self.client.list(Node)).items, pods)
        if found:
            raise AssertionError("; ".join(found))

    # Operations

    def start(self) -> None:
        """Start timing. Timing stops when the last operation finishes."""
        if self._profile:
            self._profile.enable()
        self._start = time.perf_counter(), time.process_time()

    async def fill(self, used: int) -> None:
        """Add tainted nodes to the ``used`` nodes of the workload, up to the size of the cluster."""
        spec = NodeSpec(taints=(_RESERVED,))
        names = (f"other-{i}" for i in range(self.size.nodes - used))
        await self.create_nodes(Node(metadata=ObjectMeta(name=name), spec=spec) for name in names)

    async def create(self, objects: Iterable[Any]) -> None:
        await self._creator.create(objects)

    async def create_nodes(self, nodes: Iterable[Node]) -> list[Node]:
        return await self._each(self._creator.node, nodes)

    async def create_pods(self, kits: Iterable[tuple[Any, ...]]) -> list[Pod]:
        """Creates the objects of each tuple, whose last item is the pod."""
        return await self._each(self._create_pod, kits)

    async def _create_pod(self, objects: tuple[Any, ...]) -> Pod:
        *others, pod = objects
        await self._creator.create(others)
        for pods in (self._waiting.untried, self._waiting.unbound):
            pods.add(meta_namespace_key(pod))
        return await self.client.create(pod)

    @staticmethod
    async def _each[T: (Node, Pod)](create: Callable[[Any], Awaitable[T]], wanted: Iterable[Any]) -> list[T]:
        """Returns the created objects, in the order of ``wanted``."""
        made: dict[int, T] = {}

        async def keep(numbered: tuple[int, Any]) -> None:
            made[numbered[0]] = await create(numbered[1])

        await in_parallel(keep, enumerate(wanted))
        return [made[number] for number in sorted(made)]

    async def update[T: (Node, Pod)](
        self, objects: Iterable[T], change: Callable[[T, int], T], subresource: str = ""
    ) -> None:
        """``change`` is called with the current state of each object and its index."""
        for i, each in enumerate(objects):
            now = await self.client.get(type(each), each.metadata.name, namespace=each.metadata.namespace)
            wanted = change(now, i)
            metadata = replace(wanted.metadata, resource_version="")  # the scheduler may write concurrently
            await self.client.update(replace(wanted, metadata=metadata), subresource=subresource)
            await asyncio.sleep(1 / PER_SECOND)

    def delete(self, pods: Iterable[Pod]) -> None:
        """Returns immediately. ``scheduled`` waits for the deletions to finish."""
        self._deletions.append(asyncio.ensure_future(self._delete(pods)))

    async def _delete(self, pods: Iterable[Pod]) -> None:
        for each in pods:
            await self.client.delete(Pod, each.metadata.name, namespace=each.metadata.namespace)
            await asyncio.sleep(1 / PER_SECOND)

    async def attempted(self) -> None:
        """Wait until the scheduler has tried each pod."""
        await self._waiting.until_empty(self._waiting.untried)

    async def scheduled(self) -> None:
        """Wait until each pod has a node."""
        await asyncio.gather(*self._deletions)
        await self._waiting.until_empty(self._waiting.unbound)
