"""Sends a reflector's list and watch requests.

The results go as messages to an informer or actor, which handles them in its own task.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, Final

import msgspec

from kube.api.resources import Resource
from kube.apimachinery.errors import INTERNAL_ERROR, ApiError, is_resource_version_too_old
from kube.apimachinery.watch import BOOKMARK, AnyWatchEvent
from kube.base.cause import CURRENT
from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import get_logger
from kube.client.cache.lister import Lister
from kube.client.cache.reflector import Instruction, ListObjectsInstruction, Reflector, StartWatchInstruction
from kube.client.cache.store import Change
from kube.client.interface import ApiRequest, ObjectList, RequestOptions, Transport, WatchHandle
from kube.client.keys import HasMetadata

_LOG: Final = get_logger(__name__)


class ListWatchScope(msgspec.Struct, frozen=True):
    """The objects that a stream covers; empty selectors match everything."""

    resource: Resource
    namespace: str = ""
    label_selector: str = ""
    field_selector: str = ""


class ListWatchResultMessage(msgspec.Struct, frozen=True):
    """The result of a list or watch request. To apply it to the cache, pass it to
    ``ListWatch.iter_changes_by_event`` or ``ListWatch.receive``.
    """

    attempt: _ListOrWatchAttempt
    act: Callable[[Any], Iterable[Sequence[Change[Any]]]]
    argument: Any


class _ListOrWatchAttempt:
    """A single list or watch request. Its results are ignored once the next request has started."""

    __slots__ = ("_stream",)

    def __init__(self, stream: ListWatch[Any]) -> None:
        self._stream = stream

    def deliver(self, events: Sequence[AnyWatchEvent]) -> bool:
        stream = self._stream
        if stream.attempt is not self:
            return False
        if len(events) == 1 and events[0].type == BOOKMARK and stream.reflector.has_seen(events[0]):
            return True  # in an idle cluster, these would wake every informer once a minute
        return stream.tell(ListWatchResultMessage(self, stream.apply_events, events))

    def closed(self, error: ApiError | None) -> None:
        self._stream.tell(ListWatchResultMessage(self, self._stream.handle_watch_closed, error))


class ListWatch[T: HasMetadata]:
    """Keeps a cache (``reflector.indexer``) in sync with the server by listing and watching.

    The caller queues the results from ``tell``, and applies each by iterating over ``receive(result)``.
    """

    __slots__ = (
        "_clock",
        "_handle",
        "_on_error",
        "_tasks",
        "_transport",
        "attempt",
        "reflector",
        "selection",
        "tell",
    )

    def __init__(
        self,
        transport: Transport,
        selection: ListWatchScope,
        reflector: Reflector[T],
        *,
        tell: Callable[[ListWatchResultMessage], bool],
        tasks: TaskOwner,
        clock: Clock,
        on_error: Callable[[ApiError | None], None] = lambda _: None,
    ) -> None:
        """``on_error`` gets the error of each failed request, and None when the server accepts a watch."""
        self._on_error = on_error
        self._transport = transport
        self.selection = selection
        self.reflector = reflector
        self.tell = tell
        """Called with each list or watch result. Returning False stops the watch until the next ``start``."""
        self._tasks = tasks
        self._clock = clock
        self.attempt: _ListOrWatchAttempt | None = None
        self._handle: WatchHandle | None = None

    @property
    def lister(self) -> Lister[T]:
        return self.reflector.indexer

    def start(self) -> None:
        """Lists and then watches. If the cache is already complete, only watches from its resource version."""
        reflector = self.reflector
        self._start_request(reflector.watch(self._now()) if reflector.can_resume_watch else reflector.start())

    def stop(self) -> None:
        """Stops the stream. This method is idempotent."""
        self.attempt = None
        handle, self._handle = self._handle, None
        if handle is not None:
            handle.cancel()

    # Applying list and watch results to the cache

    def receive(self, message: ListWatchResultMessage) -> Iterator[Change[T]]:
        for changes in self.iter_changes_by_event(message):
            yield from changes

    def iter_changes_by_event(self, message: ListWatchResultMessage) -> Iterable[Sequence[Change[T]]]:
        """Applies a list or watch result to the cache, and yields the changes of one event at a time.

        The caller must exhaust the iterator.
        """
        return message.act(message.argument) if message.attempt is self.attempt else ()

    def apply_events(self, events: Sequence[AnyWatchEvent]) -> Iterator[Sequence[Change[T]]]:
        apply = self.reflector.apply_event
        current = CURRENT.get()
        for event in events:
            # The caller handles the yielded changes in the event's trace context.
            CURRENT.set(event.cause if event.cause is not None else current)
            if changes := apply(event):
                yield changes
        CURRENT.set(current)

    def handle_watch_closed(self, error: ApiError | None) -> Iterable[Sequence[Change[T]]]:
        self._start_request(self.reflector.on_watch_closed(error, self._now()))
        return ()

    def _handle_watch_failed(self, error: ApiError) -> Iterable[Sequence[Change[T]]]:
        self._start_request(self.reflector.on_watch_failed(error, self._now()))
        return ()

    def _handle_list_result(self, result: ObjectList[T]) -> Iterator[Sequence[Change[T]]]:
        for change in self.reflector.apply_list(result.items, result.resource_version):
            yield (change,)
        self._start_request(self.reflector.watch(self._now()))

    def _handle_list_failed(self, error: ApiError) -> Iterator[Sequence[Change[T]]]:
        for change in self.reflector.apply_list_error(error):
            yield (change,)
        self._start_request(self.reflector.on_list_failed(error, self._now()))

    # Requests

    def _start_request(self, instruction: Instruction) -> None:
        self.stop()
        attempt = self.attempt = _ListOrWatchAttempt(self)
        self._tasks.start(self._send_request(attempt, instruction), name=type(instruction).__name__)

    async def _send_request(self, attempt: _ListOrWatchAttempt, instruction: Instruction) -> None:
        if instruction.after:
            await self._clock.sleep(instruction.after)
        if attempt is not self.attempt:
            return
        lists = isinstance(instruction, ListObjectsInstruction)
        selection = self.selection
        options = RequestOptions(
            resource_version=instruction.resource_version or None,
            timeout_seconds=instruction.timeout_seconds
            if isinstance(instruction, StartWatchInstruction)
            else None,
            allow_watch_bookmarks=not lists,
            label_selector=selection.label_selector,
            field_selector=selection.field_selector,
        )
        request = ApiRequest(
            verb="list" if lists else "watch",
            resource=selection.resource,
            namespace=selection.namespace,
            options=options,
        )
        try:
            if lists:
                self.tell(
                    ListWatchResultMessage(
                        attempt, self._handle_list_result, await self._transport.call(request)
                    )
                )
            else:
                self._store_watch_handle(attempt, await self._transport.watch(request, attempt))
                self._on_error(None)
        except Exception as error:  # noqa: BLE001  # retried like any other failure
            if not isinstance(error, ApiError):
                _LOG.exception("list or watch failed", resource=selection.resource.group_resource)
                error = ApiError(500, INTERNAL_ERROR, str(error))
            if not is_resource_version_too_old(error):
                self._on_error(error)
            self.tell(
                ListWatchResultMessage(
                    attempt, self._handle_list_failed if lists else self._handle_watch_failed, error
                )
            )

    def _store_watch_handle(self, attempt: _ListOrWatchAttempt, handle: WatchHandle) -> None:
        if attempt is self.attempt:
            self._handle = handle
        else:
            handle.cancel()

    def _now(self) -> float:
        return self._clock.monotonic()
