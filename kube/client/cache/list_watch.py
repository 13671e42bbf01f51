"""Sends a reflector's list and watch requests, and passes the results as messages to the stream's owner.

The owner decides when to handle a message. An actor does so in its turn
(``kube.actors.informer.WatchStream``), and an informer in its own task.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, Final, Generic, TypeVar

import msgspec

from kube.api.resources import Resource
from kube.apimachinery.errors import INTERNAL_ERROR, ApiError
from kube.apimachinery.watch import AnyWatchEvent
from kube.base.cause import CURRENT
from kube.base.clock import Clock
from kube.base.logging import get_logger
from kube.base.tasks import TaskOwner
from kube.client.cache.lister import Lister
from kube.client.cache.reflector import Instruction, ListObjects, Reflector, WatchObjects
from kube.client.cache.store import Change
from kube.client.interface import ObjectList, Options, Request, Transport, WatchHandle
from kube.client.keys import HasMetadata

T = TypeVar("T", bound=HasMetadata)

_LOG: Final = get_logger(__name__)


class Selection(msgspec.Struct, frozen=True):
    """The objects that a stream covers; empty selectors match everything."""

    resource: Resource
    namespace: str = ""
    label_selector: str = ""
    field_selector: str = ""


class StreamMessage(msgspec.Struct, frozen=True):
    """The result of a request. The owner passes it to ``ListWatch.steps`` or ``receive``."""

    attempt: "_Attempt"
    act: Callable[[Any], Iterable[Sequence[Change[Any]]]]
    argument: Any


class _Attempt:
    """A single list or watch request. Its results are ignored once the next request has started."""

    __slots__ = ("_stream",)

    def __init__(self, stream: "ListWatch[Any]") -> None:
        self._stream = stream

    def deliver(self, events: Sequence[AnyWatchEvent]) -> bool:
        stream = self._stream
        return stream.attempt is self and stream.tell(StreamMessage(self, stream.apply, events))

    def closed(self, error: ApiError | None) -> None:
        self._stream.tell(StreamMessage(self, self._stream.after_close, error))


class ListWatch(Generic[T]):
    """Keeps ``reflector.indexer`` in sync with the server by listing and watching.

    The ``tell`` callback passes each message to the owner, which must iterate over ``steps(message)`` or
    ``receive(message)``. If ``tell`` returns False, the owner's queue is full, and the owner calls ``start``
    when there is room again. A reflector can outlive its stream, in which case the next stream resumes from
    the reflector's resource version.
    """

    __slots__ = ("_clock", "_handle", "_tasks", "_transport", "attempt", "reflector", "selection", "tell")

    def __init__(
        self,
        transport: Transport,
        selection: Selection,
        reflector: Reflector[T],
        *,
        tell: Callable[[StreamMessage], bool],
        tasks: TaskOwner,
        clock: Clock,
    ) -> None:
        self._transport = transport
        self.selection = selection
        self.reflector = reflector
        self.tell = tell
        self._tasks = tasks
        self._clock = clock
        self.attempt: _Attempt | None = None
        self._handle: WatchHandle | None = None

    @property
    def lister(self) -> Lister[T]:
        return self.reflector.indexer

    def start(self) -> None:
        """Lists and then watches. If the cache is already complete, only watches from its resource version."""
        reflector = self.reflector
        self._carry_out(reflector.watch(self._now()) if reflector.complete else reflector.start())

    def stop(self) -> None:
        """Stops the stream. This method is idempotent."""
        self.attempt = None
        handle, self._handle = self._handle, None
        if handle is not None:
            handle.cancel()

    # Message handling, called by the stream's owner

    def receive(self, message: StreamMessage) -> Iterator[Change[T]]:
        for changes in self.steps(message):
            yield from changes

    def steps(self, message: StreamMessage) -> Iterable[Sequence[Change[T]]]:
        """Yields the changes in a message, grouped by event. Each change is applied to the cache before it is
        yielded.

        While an event's changes are yielded, the current trace cause is set to the event's cause. The caller
        must exhaust the iterator.
        """
        return message.act(message.argument) if message.attempt is self.attempt else ()

    def apply(self, events: Sequence[AnyWatchEvent]) -> Iterator[Sequence[Change[T]]]:
        apply = self.reflector.event
        current = CURRENT.get()
        for event in events:
            CURRENT.set(event.cause if event.cause is not None else current)
            if changes := apply(event):
                yield changes
        CURRENT.set(current)

    def after_close(self, error: ApiError | None) -> Iterable[Sequence[Change[T]]]:
        self._carry_out(self.reflector.watch_closed(error, self._now()))
        return ()

    def _after_refusal(self, error: ApiError) -> Iterable[Sequence[Change[T]]]:
        self._carry_out(self.reflector.watch_failed(error, self._now()))
        return ()

    def _listed(self, result: ObjectList[T]) -> Iterator[Sequence[Change[T]]]:
        for change in self.reflector.listed(result.items, result.resource_version):
            yield (change,)
        self._carry_out(self.reflector.watch(self._now()))

    def _not_listed(self, error: ApiError) -> Iterator[Sequence[Change[T]]]:
        for change in self.reflector.list_refused(error):
            yield (change,)
        self._carry_out(self.reflector.list_failed(error, self._now()))

    # Requests

    def _carry_out(self, instruction: Instruction) -> None:
        self.stop()
        attempt = self.attempt = _Attempt(self)
        self._tasks.start(self._ask(attempt, instruction), name=type(instruction).__name__)

    async def _ask(self, attempt: _Attempt, instruction: Instruction) -> None:
        if instruction.after:
            await self._clock.sleep(instruction.after)
        if attempt is not self.attempt:
            return
        lists = isinstance(instruction, ListObjects)
        selection = self.selection
        options = Options(
            resource_version=instruction.resource_version or None,
            timeout_seconds=instruction.timeout_seconds if isinstance(instruction, WatchObjects) else None,
            allow_watch_bookmarks=not lists,
            label_selector=selection.label_selector,
            field_selector=selection.field_selector,
        )
        request = Request(
            verb="list" if lists else "watch",
            resource=selection.resource,
            namespace=selection.namespace,
            options=options,
        )
        try:
            if lists:
                self.tell(StreamMessage(attempt, self._listed, await self._transport.call(request)))
            else:
                self._watching(attempt, await self._transport.watch(request, attempt))
        except Exception as error:  # noqa: BLE001  # retried like any other failure
            if not isinstance(error, ApiError):
                _LOG.exception("list or watch failed", resource=selection.resource.group_resource)
                error = ApiError(500, INTERNAL_ERROR, str(error))
            self.tell(StreamMessage(attempt, self._not_listed if lists else self._after_refusal, error))

    def _watching(self, attempt: _Attempt, handle: WatchHandle) -> None:
        if attempt is self.attempt:
            self._handle = handle
        else:
            handle.cancel()

    def _now(self) -> float:
        return self._clock.monotonic()
