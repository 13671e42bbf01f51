"""The default watch of the public client, which outlives its streams."""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any, Final

from msgspec.structs import replace

from kube.apimachinery.errors import ApiError, is_resource_version_too_old
from kube.apimachinery.watch import WatchEvent
from kube.client.errors import ClientClosedError, UnreadableWatchError
from kube.client.interface import ObjectList, Request, RequestOptions, Transport
from kube.client.watch import T, Watch
from kube.client.watch_retrier import WatchRetrier, is_transient, is_version_in_the_future

MAX_START_RETRIES: Final = 4
"""The retries of a watch that no server has accepted yet. A wrong address must be reported, not waited for."""
MAX_DOUBTFUL_RETRIES: Final = 10
"""The retries after errors that are permanent unless the server is still starting, such as 403."""
_INITIAL_EVENTS_END: Final = "k8s.io/initial-events-end"
_GONE_REMEDY: Final = (
    "The cluster no longer has the changes after resource version {}. Start a new watch without a version, which "
    "sends all objects again, or use an Informer, which does that by itself"
)
_REMEDIES: Final = {
    401: "Connect again with valid credentials",
    403: "Grant this user the verb watch on the resource",
    404: "Check that the resource exists, and that its CRD was not deleted",
}
_OTHER_REMEDY: Final = (
    "Check the arguments of the watch, and that the kubeconfig is that of the running cluster"
)


class ResumingWatch(Watch[T]):
    """Reads one stream after another, each from the last version of the one before.

    The ADDED events for existing objects are not in the order of their versions, so a stream can't resume among
    them. That is why they come from a list, or are held back until a streaming list is complete.
    """

    def __init__(
        self, transport: Transport, request: Callable[[], Awaitable[Request]], options: RequestOptions
    ) -> None:
        super().__init__(transport, request, None, options.resource_version or "")
        self._build_request = request
        self._options = options
        from_start = self.resource_version in ("", "0")
        self._wants_state = from_start if options.send_initial_events is None else options.send_initial_events
        self._streams_state = bool(options.send_initial_events)
        self._position = "" if from_start or self._wants_state else self.resource_version
        """The version from which the next stream starts. It is empty until the initial state is complete."""
        self._initial: list[WatchEvent[T]] = []
        self._ready: deque[WatchEvent[T]] = deque()
        self._stream: Watch[T] | None = None
        self._retries = WatchRetrier()
        self._retry_at = 0.0
        self._limited_retries = 0
        self._was_accepted = self._saw_event = False
        self._closing = asyncio.Event()

    async def start(self) -> None:
        if not self._was_accepted:
            await self._connect()

    async def aclose(self) -> None:
        self._ended = True
        self._closing.set()
        self._ready.clear()
        if self._stream is not None:
            await self._stream.aclose()

    async def __anext__(self) -> WatchEvent[T]:
        # All state is kept in attributes, so that a caller's timeout may cancel this at any await.
        await self.start()
        while not self._ready:
            await self._connect()
            if self._ended or self._stream is None:
                raise StopAsyncIteration
            try:
                self._accept(await anext(self._stream))
            except StopAsyncIteration:
                self._schedule_retry(None)
            except ApiError as error:
                self._schedule_retry(error)
        event = self._ready.popleft()
        self.resource_version = event.object.metadata.resource_version if self._ready else self._position
        return event

    def _accept(self, event: WatchEvent[Any]) -> None:
        metadata = event.object.metadata
        self._saw_event, self._limited_retries = True, 0
        if not self._position:
            if event.type != "BOOKMARK" or _INITIAL_EVENTS_END not in metadata.annotations:
                self._initial.append(event)
                return
            self._ready.extend(self._initial if self._wants_state else ())
            self._initial = []
        self._position = metadata.resource_version
        if event.type != "BOOKMARK" or self._options.allow_watch_bookmarks:
            self._ready.append(event)

    async def _connect(self) -> None:
        while self._stream is None and not self._ended:
            if self._retry_at:
                with suppress(TimeoutError):
                    async with asyncio.timeout_at(self._retry_at):
                        await self._closing.wait()
            try:
                await self._open_stream()
            except ApiError as error:
                self._schedule_retry(error)

    async def _open_stream(self) -> None:
        if self._ended:
            return
        request = await self._build_request()
        if not self._position and not self._streams_state:
            await self._list(request)
        # Bookmarks keep the position recent while no event matches the selectors.
        options = replace(
            self._options,
            allow_watch_bookmarks=True,
            resource_version=self._position or self._options.resource_version,
            send_initial_events=None if self._position else True,
            resource_version_match="" if self._position else "NotOlderThan",
        )
        stream = Watch[T](self._transport, replace(request, options=options), None)
        await stream.start()
        self._stream, self._was_accepted, self._retries.failure = stream, True, None
        if self.ended:
            await stream.aclose()

    async def _list(self, request: Request) -> None:
        """Gets the existing objects and their version, unless the user may only watch."""
        options = RequestOptions(
            label_selector=self._options.label_selector,
            field_selector=self._options.field_selector,
            resource_version=self._options.resource_version or None,
            limit=0 if self._wants_state else 1,
        )
        try:
            found: ObjectList[T] = await self._transport.call(replace(request, verb="list", options=options))
        except ApiError as error:
            if error.code not in (403, 405):
                raise
            self._streams_state = True
            return
        self._position = found.resource_version or "0"
        if self._wants_state:
            self._ready.extend(WatchEvent("ADDED", each) for each in found)

    def _schedule_retry(self, error: ApiError | None) -> None:
        """Prepares the next stream after one has ended or failed to start. Raises the error if it is final."""
        self._stream, self._initial = None, []
        if isinstance(error, ClientClosedError) and self._was_accepted:
            self._ended = True
        elif error is not None and not self._may_retry(error):
            if not self._was_accepted:
                self._ready.clear()
            self._ended = True
            self._add_remedy(error)
            raise error
        delay = self._retries.next_delay(saw_event=self._saw_event)
        self._retry_at = asyncio.get_running_loop().time() + delay if delay else 0.0
        self._saw_event = False

    def _may_retry(self, error: ApiError) -> bool:
        if is_resource_version_too_old(error) or isinstance(error, UnreadableWatchError):
            return False
        if not self._was_accepted or not is_transient(error) or is_version_in_the_future(error):
            self._limited_retries += 1
            if self._limited_retries > (MAX_DOUBTFUL_RETRIES if self._was_accepted else MAX_START_RETRIES):
                return False
        try:
            self._retries.raise_unless_retryable(error)
        except ApiError:
            return False
        return True

    def _add_remedy(self, error: ApiError) -> None:
        if is_resource_version_too_old(error) or is_version_in_the_future(error):
            remedy = _GONE_REMEDY.format(self._position or self.resource_version)
        elif isinstance(error, ClientClosedError):
            return
        elif isinstance(error, UnreadableWatchError):
            remedy = "Correct or delete that object, and start a new watch"
        else:
            remedy = _REMEDIES.get(error.code, _OTHER_REMEDY)
        # The server's own text stays in ``message``.
        error.args = (f"{error.message}. {remedy}",)
