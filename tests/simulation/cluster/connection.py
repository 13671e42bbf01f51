"""One component's connection to the API, with late and broken watches, slow and lost requests, and lost
answers.
"""

import asyncio
from collections.abc import Sequence
from functools import partial
from typing import Any, Final

from msgspec import Struct

from kube.apimachinery.errors import ApiError, expired
from kube.apimachinery.watch import AnyWatchEvent
from kube.apiserver.testbench.injection import DelayedWatch, InjectedRequestFault, send_with_injected_fault
from kube.base.chance import SeededRandom
from kube.client.errors import ConnectionFailedError
from kube.client.interface import ApiRequest, ObjectList, Transport, WatchHandle, WatchSink
from tests.simulation.cluster.known_versions import KnownVersions
from tests.simulation.trace import Trace

TIMEOUT: Final = 10.0
"""Seconds after which a client gives up waiting for an answer."""


class Conditions(Struct, frozen=True, kw_only=True):
    """The faults of a connection. ``lag`` is the longest delay of a watch in seconds; the others are shares
    of requests.
    """

    lag: float = 0.0
    slow: float = 0.0
    """Requests that take up to a second."""
    lost: float = 0.0
    """Requests that never arrive. Half of them are refused, and the client waits for an answer to the other
    half.
    """
    unanswered: float = 0.0
    """Requests that are carried out, but whose answer is lost."""


CALM: Final = Conditions()


class Connection:
    """Implements ``kube.client.interface.Transport`` over another one."""

    def __init__(self, inner: Transport, name: str, chance: SeededRandom, trace: Trace) -> None:
        self.name = name
        self.conditions = CALM
        self.watches: dict[DelayedWatch, str] = {}
        """The open watches with their resources."""
        self._broken: set[str] = set()
        """Resources whose watch has broken and has not been resumed."""
        self.chance = chance
        self.trace = trace
        self._inner = inner
        self._loop = asyncio.get_running_loop()
        self.known: KnownVersions | None = None
        """Records the objects that arrive at the component."""
        self._calls = 0
        self._busy_since = 0.0
        self._idle_at = -1.0
        self._healed = asyncio.Event()
        self._healed.set()

    # ---- faults

    @property
    def is_cut(self) -> bool:
        return not self._healed.is_set()

    def cut(self) -> None:
        """Stop everything in both directions, without informing either side."""
        self._healed.clear()

    def heal(self) -> None:
        """Let everything pass again. The events that watches have missed arrive now."""
        self._healed.set()
        for watch in tuple(self.watches):
            watch.forward_due_events()

    def break_watches(self, share: float) -> int:
        """End some watches as a network error, a time-out or a compaction would, and return their number."""
        broken = [each for each in self.watches.items() if self.chance.random() < share]
        for watch, resource in broken:
            self._broken.add(resource)
            watch.fail(self._reason())
        return len(broken)

    def _reason(self) -> ApiError | None:
        roll = self.chance.random()
        if roll < 0.4:
            return None
        if roll < 0.8:
            return ConnectionFailedError(f"{self.name}: connection reset by peer")
        return expired("too old resource version: the simulation says so")

    # ---- the transport

    def acting_since(self) -> float:
        """When the component began its current chain of requests. Its decisions since then may be based on
        what it knew at that time.
        """
        now = self._loop.time()
        return self._busy_since if self._calls or self._idle_at == now else now

    async def call(self, request: ApiRequest) -> Any:
        if not self._calls and self._idle_at < self._loop.time():
            self._busy_since = self._loop.time()
        self._calls += 1
        try:
            answer = await self._call(request)
        finally:
            self._calls -= 1
            self._idle_at = self._loop.time()
        if self.known is not None:
            is_list = isinstance(answer, ObjectList)
            for each in answer.items if is_list else (answer,):
                self.known.add(each, answered=not is_list)
        return answer

    async def _call(self, request: ApiRequest) -> Any:
        conditions = self.conditions
        await self._pass(request)
        fault = InjectedRequestFault() if conditions is CALM else self._draw(conditions, request)
        answer = await send_with_injected_fault(fault, partial(self._inner.call, request))
        await self._pass(request)
        return answer

    def _draw(self, conditions: Conditions, request: ApiRequest) -> InjectedRequestFault:
        roll = self.chance.random()
        if roll < conditions.lost / 2:
            return InjectedRequestFault(error=partial(self._refuse, request), is_carried_out=False)
        if roll < conditions.lost:
            return InjectedRequestFault(
                error=partial(self._give_up, "request lost", request), is_carried_out=False
            )
        delay = 0.0
        if self.chance.random() < conditions.slow:
            self.trace.fault("request slow")
            delay = self.chance.random()
        is_lost = roll < conditions.lost + conditions.unanswered
        return InjectedRequestFault(
            delay=delay, error=partial(self._give_up, "answer lost", request) if is_lost else None
        )

    async def _refuse(self, request: ApiRequest) -> ApiError:
        self.trace.fault("request refused", self.name, request.verb, request.resource.plural)
        return ConnectionFailedError(f"{self.name}: connection refused", refused=True)

    async def _pass(self, request: ApiRequest) -> None:
        """Wait while the connection is cut. Raises ConnectionFailedError after ``TIMEOUT``."""
        if self.is_cut:
            try:
                async with asyncio.timeout(TIMEOUT):
                    await self._healed.wait()
            except TimeoutError:
                raise self._timed_out(request) from None

    async def _give_up(self, fault: str, request: ApiRequest) -> ApiError:
        """Fail at once, as after a reset, or later, as with a silent connection."""
        self.trace.fault(fault, self.name, request.verb, request.resource.plural)
        await asyncio.sleep(self.chance.choice((0.0, TIMEOUT)) * self.chance.random())
        return self._timed_out(request)

    def _timed_out(self, request: ApiRequest) -> ConnectionFailedError:
        return ConnectionFailedError(f"{self.name}: {request.verb} {request.resource.plural}: timed out")

    async def watch(self, request: ApiRequest, sink: WatchSink) -> WatchHandle:
        await self._pass(request)
        watch: DelayedWatch = DelayedWatch(
            _Recording(self, sink),
            self.lag,
            is_cut=lambda: self.is_cut,
            on_wait=partial(self.trace.fault, "watch late"),
            on_end=lambda: self.watches.pop(watch, None),
        )
        resource = self.watches[watch] = request.resource.plural
        try:
            watch.handle = await self._inner.watch(request, watch)
        except BaseException:
            self.watches.pop(watch, None)
            raise
        if resource in self._broken:
            self._broken.remove(resource)
            self.trace.fault("watch resumed", self.name, resource)
        if watch.over:
            watch.handle.cancel()
        return watch

    async def aclose(self) -> None:
        await self._inner.aclose()

    def lag(self) -> float:
        """The delay in seconds of an event that is sent now."""
        most = self.conditions.lag
        return most * self.chance.random() if most else 0.0


class _Recording:
    """A sink that records the objects which arrive at the component."""

    def __init__(self, connection: Connection, sink: WatchSink) -> None:
        self._connection = connection
        self._sink = sink

    def closed(self, error: ApiError | None) -> None:
        self._sink.closed(error)

    def deliver(self, events: Sequence[AnyWatchEvent]) -> bool:
        if (known := self._connection.known) is not None:
            for event in events:
                known.add(event.object)
        return self._sink.deliver(events)
