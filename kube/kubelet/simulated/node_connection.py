"""A node's connection to the API server, which can be cut or delayed to inject faults."""

from collections.abc import Callable, Coroutine
from typing import Any, Final

from kube.base.clock import Clock, get_timer_scheduler, get_underlying_clock
from kube.base.unpatched import asyncio
from kube.client.errors import ConnectionFailedError
from kube.client.interface import ApiRequest, Transport, WatchHandle, WatchSink

TIMEOUT: Final = 10.0
"""The kubelet's request timeout in seconds."""


class FaultInjectingNodeTransport:
    """Implements ``kube.client.interface.Transport``. Forwards requests unchanged unless a fault is injected."""

    def __init__(self, name: str, make: Callable[[str], Transport], clock: Clock) -> None:
        """``make`` returns a new transport for a node's name."""
        self._name = name
        self._create_transport = make
        self._clock = get_underlying_clock(clock)
        self._inner = make(name)
        self._changed: asyncio.Event | None = None
        """An event that is set when the injected faults change, or None while no fault is injected."""
        self.is_cut = False
        self.is_mute = False
        """Whether heartbeats are dropped."""
        self.delay = 0.0
        """The latency added to each request, in seconds."""

    async def set_faults(self, *, is_cut: bool, is_mute: bool, delay: float) -> None:
        """Sets the injected faults. Cutting the connection closes its watches, which restart once it is restored."""
        was_cut, changed = self.is_cut, self._changed
        self.is_cut, self.is_mute, self.delay = is_cut, is_mute, delay
        self._changed = asyncio.Event() if is_cut or is_mute or delay else None
        if changed is not None:
            changed.set()
        if is_cut and not was_cut:
            old, self._inner = self._inner, self._create_transport(self._name)
            await old.aclose()

    def call(self, request: ApiRequest) -> Coroutine[Any, Any, Any]:
        return (
            self._inner.call(request) if self._changed is None else self._call_with_injected_faults(request)
        )

    async def _call_with_injected_faults(self, request: ApiRequest) -> Any:
        await self._apply_injected_faults(request)
        return await self._inner.call(request)

    async def watch(self, request: ApiRequest, sink: WatchSink) -> WatchHandle:
        if self._changed is not None:
            await self._apply_injected_faults(request)
        return await self._inner.watch(request, sink)

    async def aclose(self) -> None:
        await self._inner.aclose()

    async def _apply_injected_faults(self, request: ApiRequest) -> None:
        """Delays or blocks the request according to the injected faults. Raises ConnectionFailedError on timeout."""
        if self.delay:
            await self._clock.sleep(self.delay)
        try:
            async with asyncio.timeout(None) as limit:
                timer = get_timer_scheduler(self._clock).call_later(TIMEOUT, lambda: limit.reschedule(0))
                try:
                    while self._changed is not None and self._is_request_blocked(request):
                        await self._changed.wait()
                finally:
                    timer.cancel()
        except TimeoutError:
            raise ConnectionFailedError(f"{request.verb} {request.resource.plural}: i/o timeout") from None

    def _is_request_blocked(self, request: ApiRequest) -> bool:
        return self.is_cut or (self.is_mute and _is_heartbeat(request))


def _is_heartbeat(request: ApiRequest) -> bool:
    what = request.resource.plural, request.subresource
    return request.verb in ("create", "update", "patch") and what in (("leases", ""), ("nodes", "status"))
