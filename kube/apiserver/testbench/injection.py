"""Injects faults into requests and watches. The test bench picks faults by rule, and the cluster simulation
picks them randomly.
"""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from math import inf
from typing import Any, Final, TypeVar

from msgspec import Struct

from kube.apimachinery.errors import ApiError
from kube.base.clock import Cancellable, Timeline
from kube.client.interface import WatchHandle, WatchSink

T = TypeVar("T")

MAX_DELAYED_BATCHES: Final = 10_000
"""The maximum number of delayed batches. Beyond it the watch is closed, and the client must resume it."""


class Fault(Struct, frozen=True, kw_only=True):
    """The fault to inject into one request. If ``error`` is set, the client gets the ApiError that this
    function returns instead of the response.
    """

    delay: float = 0.0
    error: Callable[[], Awaitable[ApiError]] | None = None
    is_carried_out: bool = True


async def inject(
    fault: Fault, send: Callable[[], Awaitable[T]], sleep: Callable[[float], Awaitable[None]] = asyncio.sleep
) -> T:
    """Sends a request with an injected fault. If the server itself rejects the request, the server's error is
    raised instead of the injected error.
    """
    if fault.delay:
        await sleep(fault.delay)
    if fault.error is None:
        return await send()
    if fault.is_carried_out:
        await send()
    raise await fault.error()


class _EndOfStream(Struct, frozen=True):
    """Marks the end of the server's stream in the event queue."""

    error: ApiError | None


class DelayedWatch:
    """Forwards the events of one watch with a delay, preserving their order."""

    def __init__(
        self,
        sink: WatchSink,
        lag: Callable[[], float],
        *,
        timeline: Timeline | None = None,
        is_cut: Callable[[], bool] = lambda: False,
        on_wait: Callable[[], object] = lambda: None,
        on_end: Callable[[], object] = lambda: None,
    ) -> None:
        """``lag`` returns the delay in seconds for an event sent now. No events are forwarded while
        ``is_cut`` returns True.
        """
        self._sink = sink
        self._lag = lag
        self._timeline: Timeline = timeline or asyncio.get_running_loop()
        self._is_cut = is_cut
        self._on_wait = on_wait
        self._on_end = on_end
        self._queue: deque[tuple[float, Sequence[Any] | _EndOfStream]] = deque()
        self._due = 0.0
        self._timer: Cancellable | None = None
        self.handle: WatchHandle | None = None
        self.over = False

    # ---- server side

    def deliver(self, events: Sequence[Any]) -> bool:
        if self.over:
            return False
        lag = self._lag()
        if len(self._queue) >= MAX_DELAYED_BATCHES:
            self._finish()
            self._sink.closed(None)
        elif self._queue or lag or self._is_cut():
            self._enqueue(events, lag)
            return True
        elif not self._sink.deliver(events):
            self._finish()
        return not self.over

    def closed(self, error: ApiError | None) -> None:
        if not self.over:
            self._enqueue(_EndOfStream(error), self._lag())

    def _enqueue(self, what: Sequence[Any] | _EndOfStream, lag: float) -> None:
        self._due = max(self._due, self._timeline.time() + lag)
        self._queue.append((self._due, what))
        self.flush()

    # ---- receiver side

    def flush(self, *, everything: bool = False) -> None:
        """Forwards the events that are due, and sets a timer for the next one."""
        if everything:
            self._due = 0.0
        while self._queue and not self.over and not self._is_cut():
            due, what = self._queue[0]
            if due > self._timeline.time() and not everything:
                if self._timer is None and due < inf:
                    self._timer = self._timeline.call_at(due, self._on_timer)
                    self._on_wait()
                return
            self._queue.popleft()
            if isinstance(what, _EndOfStream):
                self._finish()
                self._sink.closed(what.error)
            elif not self._sink.deliver(what):
                self.cancel()

    def _on_timer(self) -> None:
        self._timer = None
        self.flush()

    def fail(self, error: ApiError | None) -> None:
        """Closes the stream with ``error`` and discards the queued events."""
        self.cancel()
        self._sink.closed(error)

    def cancel(self) -> None:
        self._finish()
        if self.handle is not None:
            self.handle.cancel()

    def _finish(self) -> None:
        self.over = True
        self._queue.clear()
        self._on_end()
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
