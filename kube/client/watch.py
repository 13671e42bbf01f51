"""A watch as an asynchronous iterator, with a bounded buffer."""

from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from types import TracebackType
from typing import Any, Final, Self

from msgspec.structs import replace

from kube.apimachinery.errors import ApiError
from kube.apimachinery.watch import WatchEvent
from kube.base.byte_limit import QueueByteLimitTracker
from kube.base.cache import estimate_size_bytes
from kube.base.unpatched import asyncio
from kube.client.errors import WatchFellBehindError
from kube.client.interface import ApiRequest, Transport, WatchFlow, WatchHandle
from kube.client.keys import HasMetadata

DEFAULT_BUFFER: Final = 1024


class ClientWatch[T: HasMetadata]:
    """The events of one ``Client.watch`` call, in order. Read them with ``async for``. ``resource_version``
    is the version from which another watch continues after the last event read. A watch that resumes by itself
    keeps it empty until all existing objects have been read.

    Use ``async with`` to open and close the stream. Otherwise it opens on the first read, and ``aclose``
    closes it. A timeout around a read loses no event.

    By default, a watch delivers every event for as long as the cluster has the history. It pauses while its
    reader is behind, and resumes after the server has closed the stream or the connection has broken. Iteration
    ends when the client shuts down, or with an ApiError that names the remedy: 410 if the history is gone, or a
    permanent error such as 403.

    With ``timeout_seconds`` or ``buffer``, a watch is a single request. It also ends normally when the server closes
    the stream, and with ApiError if the stream breaks. With ``buffer``, it raises WatchFellBehindError after the
    buffered events if the reader falls behind by about that many events, or by 32 MiB.
    """

    def __init__(
        self,
        transport: Transport,
        request: ApiRequest | Callable[[], Awaitable[ApiRequest]],
        buffer: int | None = DEFAULT_BUFFER,
        resource_version: str = "",
    ) -> None:
        """``request`` may be an async function that returns the request, for kinds that need API discovery first. If
        ``buffer`` is None, the stream is paused while the reader is behind.
        """
        if buffer is not None and buffer < 1:
            raise ValueError(f"the buffer must hold at least one event, not {buffer}")
        self.resource_version = (
            resource_version if callable(request) else request.options.resource_version or ""
        )
        """The resource version of the last event that was read."""
        self._transport = transport
        self._request = request
        self._limit = buffer or DEFAULT_BUFFER
        self._events: deque[WatchEvent[T]] = deque()
        self._flow = WatchFlow(self._events) if buffer is None else None
        self._bytes = QueueByteLimitTracker(estimate_size_bytes)
        self._handle: WatchHandle | None = None
        self._reader: asyncio.Future[None] | None = None
        self._ended = False
        self._fell_behind = False
        self._error: ApiError | None = None

    async def start(self) -> None:
        """Returns when the server has accepted the watch, and raises ApiError if it has not."""
        if self._handle is None and not self._ended:
            request = await self._request() if callable(self._request) else self._request
            handle = await self._transport.watch(replace(request, flow=self._flow), self)
            self._handle = handle
            if self.ended:
                handle.cancel()

    async def aclose(self) -> None:
        """Closes the stream and drops unread events. This method is idempotent."""
        self._ended = True
        self._events.clear()
        self._wake_reader()
        if self._handle is not None:
            self._handle.cancel()

    @property
    def ended(self) -> bool:
        """Whether the stream has ended. Buffered events may still be available."""
        return self._ended

    async def __aenter__(self) -> Self:
        try:
            await self.start()
        except asyncio.CancelledError:
            await self.aclose()  # the attempt may go on, and no __aexit__ follows
            raise
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.aclose()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> WatchEvent[T]:
        await self.start()
        while not self._events:
            if self._ended:
                self._raise_end_of_stream()
            await self._wait_for_events()
        event = self._events.popleft()
        self.resource_version = event.object.metadata.resource_version
        if self._flow is not None and not self._events:
            self._flow.resume()
        return event

    def _raise_end_of_stream(self) -> None:
        """Raises the error that ended the stream on the first call, and StopAsyncIteration afterwards."""
        error, self._error = self._error, None
        fell_behind, self._fell_behind = self._fell_behind, False
        if error is not None:
            raise error
        if fell_behind:
            raise WatchFellBehindError(self.resource_version)
        raise StopAsyncIteration

    async def _wait_for_events(self) -> None:
        if self._reader is not None:
            raise RuntimeError("a watch can be read by only one task at a time")
        self._reader = asyncio.get_running_loop().create_future()
        try:
            await self._reader
        finally:
            self._reader = None

    def _wake_reader(self) -> None:
        if self._reader is not None and not self._reader.done():
            self._reader.set_result(None)

    def deliver(self, events: Sequence[WatchEvent[Any]]) -> bool:
        """Buffers a batch of events from the transport. Returns False if the watch has ended or the buffer is full."""
        if self._ended:
            return False
        waiting = len(self._events)
        is_full = self._bytes.add_items_and_check_over_limit(waiting, events) or waiting >= self._limit
        if self._flow is not None:
            if is_full or len(events) >= self._limit:
                self._flow.pause()
        elif is_full:
            self._ended = self._fell_behind = True
            return False
        self._events.extend(events)
        self._wake_reader()
        return True

    def closed(self, error: ApiError | None) -> None:
        """Called by the transport when the watch has ended. Implements ``WatchSink.closed``."""
        if not self._ended:
            self._ended = True
            self._error = error
            self._wake_reader()
