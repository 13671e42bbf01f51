"""Injects faults into requests and watches. The caller picks the faults, either by a test's rules or randomly
in a simulation.
"""

from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from math import inf
from typing import Any, Final

from msgspec import Struct

from kube.apimachinery.errors import ApiError
from kube.base.clock import Cancellable, TimerSource
from kube.base.unpatched import asyncio
from kube.client.interface import WatchHandle, WatchSink

MAX_DELAYED_BATCHES: Final = 10_000
"""The maximum number of event batches that an injected fault may hold back for a watch. If there are more,
the watch is closed and the client must resume it.
"""


class InjectedRequestFault(Struct, frozen=True, kw_only=True):
    """The fault to inject into one request. ``error`` is an optional function that builds the ApiError for
    the client.
    """

    delay: float = 0.0
    error: Callable[[], Awaitable[ApiError]] | None = None
    is_carried_out: bool = True


async def send_with_injected_fault[T](
    fault: InjectedRequestFault,
    send: Callable[[], Awaitable[T]],
    sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
) -> T:
    """Sends a request, injecting the fault. A real error from ``send`` takes precedence over the injected one."""
    if fault.delay:
        await sleep(fault.delay)
    if fault.error is None:
        return await send()
    if fault.is_carried_out:
        await send()
    raise await fault.error()


class _EndOfWatchMarker(Struct, frozen=True):
    """Marks the end of the server's stream in the event queue."""

    error: ApiError | None


class DelayedWatch:
    """Forwards the events of one watch with a delay, preserving their order."""

    def __init__(
        self,
        sink: WatchSink,
        lag: Callable[[], float],
        *,
        timeline: TimerSource | None = None,
        is_cut: Callable[[], bool] = lambda: False,
        on_wait: Callable[[], object] = lambda: None,
        on_end: Callable[[], object] = lambda: None,
    ) -> None:
        """``lag`` returns the current delay for events, in seconds. ``is_cut`` returns True while events must
        be withheld.
        """
        self._sink = sink
        self._lag = lag
        self._timeline: TimerSource = timeline or asyncio.get_running_loop()
        self._is_cut = is_cut
        self._on_wait = on_wait
        self._on_end = on_end
        self._queue: deque[tuple[float, Sequence[Any] | _EndOfWatchMarker]] = deque()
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
            self._end_and_discard_queued_events()
            self._sink.closed(None)
        elif self._queue or lag or self._is_cut():
            self._enqueue_delayed_delivery(events, lag)
            return True
        elif not self._sink.deliver(events):
            self._end_and_discard_queued_events()
        return not self.over

    def closed(self, error: ApiError | None) -> None:
        if not self.over:
            self._enqueue_delayed_delivery(_EndOfWatchMarker(error), self._lag())

    def _enqueue_delayed_delivery(self, what: Sequence[Any] | _EndOfWatchMarker, lag: float) -> None:
        self._due = max(self._due, self._timeline.time() + lag)
        self._queue.append((self._due, what))
        self.forward_due_events()

    # ---- receiver side

    def forward_due_events(self, *, everything: bool = False) -> None:
        """Forwards the events that are due, and sets a timer for the next one."""
        if everything:
            self._due = 0.0
        while self._queue and not self.over and not self._is_cut():
            due, what = self._queue[0]
            if due > self._timeline.time() and not everything:
                if self._timer is None and due < inf:
                    self._timer = self._timeline.call_at(due, self._on_delay_elapsed)
                    self._on_wait()
                return
            self._queue.popleft()
            if isinstance(what, _EndOfWatchMarker):
                self._end_and_discard_queued_events()
                self._sink.closed(what.error)
            elif not self._sink.deliver(what):
                self.cancel()

    def _on_delay_elapsed(self) -> None:
        self._timer = None
        self.forward_due_events()

    def fail(self, error: ApiError | None) -> None:
        """Closes the stream with ``error`` and discards the queued events."""
        self.cancel()
        self._sink.closed(error)

    def cancel(self) -> None:
        self._end_and_discard_queued_events()
        if self.handle is not None:
            self.handle.cancel()

    def _end_and_discard_queued_events(self) -> None:
        self.over = True
        self._queue.clear()
        self._on_end()
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
