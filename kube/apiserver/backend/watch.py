"""Relays watch events from storage to the caller, converting them to the requested API version."""

from collections.abc import Callable, Sequence, Sized

from msgspec import Struct

from kube.api.resources import Resource
from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.errors import ApiError
from kube.apiserver.storage.interface import EventSink, StorageWatch, StoredEvent
from kube.client.interface import RequestOptions, WatchHandle


class OpenWatch(Struct, kw_only=True):
    """Who watches what, for the report on the control plane."""

    user: UserInfo
    user_agent: str
    addresses: tuple[tuple[str, int], ...]
    """The server's and the client's end of the TCP connection. An in-process watch has none."""
    measure_unread: Callable[[], tuple[int, int]] | None = None
    """Set for a stream of HTTP/2, whose client may buffer what its program has not read."""
    resource: Resource
    namespace: str
    name: str
    options: RequestOptions
    handle: StorageWatch
    unread: Sized | None
    """The events that wait for the client to read them. None if the watch can't be paused."""
    reported: int = 0
    """How many events had been delivered at the last report."""


class ConvertingWatch:
    """Passes watch events from storage to the caller's sink, converting their API version. The caller also
    uses it as the handle to cancel the watch.
    """

    __slots__ = ("_convert", "_ended", "_handle", "_sink", "deliver", "is_over")

    def __init__(self, sink: EventSink, convert: Callable[[StoredEvent], StoredEvent] | None) -> None:
        """Pass ``convert`` if events must be converted to the requested API version."""
        self._sink = sink
        self._convert = convert
        self._handle: WatchHandle | None = None
        self._ended: Callable[[], object] | None = None
        self.is_over = False
        self.deliver: Callable[[Sequence[StoredEvent]], bool] = (
            sink.deliver if convert is None else self._deliver_converted
        )

    def attach_watch_handle(self, handle: WatchHandle, ended: Callable[[], object]) -> None:
        """Attaches the started watch. ``ended`` is called exactly once, when the watch closes."""
        self._handle = handle
        self._ended = ended
        if self.is_over:
            self._mark_closed()

    def _deliver_converted(self, events: Sequence[StoredEvent]) -> bool:
        assert self._convert is not None
        return self._sink.deliver([self._convert(event) for event in events])

    def closed(self, error: ApiError | None) -> None:
        self._mark_closed()
        self._sink.closed(error)

    def cancel(self) -> None:
        """Cancels the watch without notifying the sink. It is safe to call this more than once."""
        self._mark_closed()
        if self._handle is not None:
            self._handle.cancel()

    def _mark_closed(self) -> None:
        self.is_over = True
        ended, self._ended = self._ended, None
        if ended is not None:
            ended()
