"""Controllers that a test creates itself, and their writes."""

import asyncio
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Any

from kube.actors.controller_manager import ControllerManager, WaitSynced
from kube.api.types.core_v1 import Event, Namespace
from kube.apimachinery.errors import ApiError, is_not_found
from kube.apimachinery.meta.v1 import ObjectMeta
from tests import decoys


class Writes:
    """A transport that remembers the writes which go through it, except those for decoys."""

    def __init__(self, inner: Any) -> None:
        self._inner = inner
        self.seen: list[Any] = []

    async def call(self, request: Any) -> Any:
        if request.verb not in ("get", "list") and request.namespace != decoys.NAMESPACE:
            self.seen.append(request)
        return await self._inner.call(request)

    async def watch(self, request: Any, sink: Any) -> Any:
        return await self._inner.watch(request, sink)

    def of(self, plural: str) -> list[Any]:
        return [request for request in self.seen if request.resource.plural == plural]


class Lagging:
    """A transport whose watches are behind its answers by so many seconds, each resource by its own."""

    def __init__(self, inner: Any, **seconds: float) -> None:
        self._inner = inner
        self._seconds = seconds

    async def call(self, request: Any) -> Any:
        return await self._inner.call(request)

    async def watch(self, request: Any, sink: Any) -> Any:
        lag = self._seconds.get(request.resource.plural, 0.0)
        return await self._inner.watch(request, _LateSink(sink, lag))


class _LateSink:
    def __init__(self, sink: Any, lag: float) -> None:
        self._sink = sink
        self._lag = lag
        self._pending: deque[Callable[[], object]] = deque()

    def deliver(self, events: Any) -> bool:
        self._delay(partial(self._sink.deliver, events))
        return True

    def closed(self, error: Any) -> None:
        self._delay(partial(self._sink.closed, error))

    def _delay(self, call: Callable[[], object]) -> None:
        # Timers with the same deadline fire in any order, which is common with the coarse clock of Windows.
        self._pending.append(call)
        asyncio.get_running_loop().call_later(self._lag, self._run_oldest)

    def _run_oldest(self) -> None:
        self._pending.popleft()()


async def start(
    cluster: Any, lag: dict[str, float] | None = None, **controllers: Callable[[Any], Any]
) -> Writes:
    """Run these controllers, by their names with underscores, and wait until their caches are there."""
    writes = Writes(Lagging(cluster.transport, **(lag or {})))
    named = {name.replace("_", "-"): make for name, make in controllers.items()}
    manager = await cluster.system.start(lambda: ControllerManager(writes, named), name="controllers")
    cluster.managers.append(manager)
    await manager.ask(WaitSynced(), timeout=10)
    return writes


async def namespace(cluster: Any, name: str) -> Namespace:
    return await cluster.client.create(Namespace(metadata=ObjectMeta(name=name)))


def held(cluster: Any, kind: Any, name: str, in_namespace: str | None = "default") -> Callable[[], Any]:
    """Reads the stored object. Returns None if it does not exist."""

    async def check() -> Any:
        try:
            return await cluster.client.get(kind, name, namespace=in_namespace)
        except ApiError as error:
            if is_not_found(error):
                return None
            raise

    return check


def gone(cluster: Any, kind: Any, name: str, in_namespace: str | None = "default") -> Callable[[], Any]:
    find = held(cluster, kind, name, in_namespace)

    async def check() -> bool:
        return await find() is None

    return check


async def said(client: Any, reason: str, beginning: str) -> None:
    """Wait for an event whose message begins so."""
    async with asyncio.timeout(30), client.watch(Event, send_initial_events=True) as events:
        async for event in events:
            found = event.object
            if found.reason == reason and found.message.startswith(beginning):
                return
