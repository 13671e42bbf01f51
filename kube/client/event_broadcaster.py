"""Writes events in the background: a bounded queue, and tasks that run while it is not empty.

Semantics: client-go's ``record.EventBroadcaster``. An event that the server refuses is dropped; if the server
cannot be reached, the event is tried again after 10 s, 12 times in all. Unlike client-go, events that wait
and concern the same object are written once, with their latest count, and several writes run at a time.
"""

import asyncio
from collections import deque
from collections.abc import Awaitable, Mapping
from typing import Final

from msgspec import Struct

from kube.api.types.core_v1 import Event, EventSource, ObjectReference
from kube.apimachinery import errors
from kube.apimachinery.errors import ApiError
from kube.base.chance import Chance
from kube.base.checkpoints import checkpoint
from kube.base.clock import Clock
from kube.base.cost import per_slice
from kube.base.logging import get_logger
from kube.base.metrics import Metrics
from kube.base.tasks import TaskOwner
from kube.client.errors import ConnectionFailedError
from kube.client.events import (
    EVENT_TYPES,
    EventCorrelator,
    EventNames,
    event_template,
    is_repeated,
    make_event,
    reference_to,
    repetition,
)
from kube.client.keys import HasMetadata
from kube.client.typed import TypedClient

MAX_QUEUED: Final = 30_000
"""Enough for the events of 10,000 pods that start together on nodes that share a broadcaster."""
CONCURRENT_WRITES: Final = 16
"""The maximum number of concurrent writers."""
CALM: Final = 64
"""Until so many writes have begun without a new event, there is only one writer, as in client-go. Thousands of pods may be
starting, and the events that report this must not delay it.
"""
TIMEOUT: Final = 1.0
"""After so many seconds without an answer more writers start, because the busy ones may serve unreachable nodes."""
MAX_TRIES: Final = 12
RETRY_SECONDS: Final = 10.0


class UnwantedError(Exception):
    """Raised by a transport to a cluster in which nothing can read events. No more are recorded then."""


class _Record(Struct, eq=False, gc=False):
    """A recorded message. It becomes an Event shortly before it is written."""

    source: EventSource
    type: str
    reason: str
    action: str
    about: ObjectReference
    message: str
    now: float


class _Write(Struct, eq=False, gc=False):
    """An event to write. Later events with the same name replace it, also while it is being written."""

    event: Event
    is_new: bool
    tries: int = 0
    """How often it could not be sent since its host lost the connection."""


class EventBroadcaster:
    """One per process and identity; ``recorder`` returns the recorder of a component.

    Recording only builds one object. ``dropped`` counts events that found no room, were refused, or could not
    be written in 12 attempts.
    """

    def __init__(
        self,
        client: TypedClient,
        clock: Clock,
        chance: Chance,
        *,
        metrics: Metrics | None = None,
        max_queued: int = MAX_QUEUED,
    ) -> None:
        self._client = client
        self._clients: dict[str, TypedClient] = {}
        """The clients of hosts that have their own identity."""
        self.clock = clock
        self.chance = chance
        self._names = EventNames(chance)
        self._max_queued = max_queued
        self._correlator = EventCorrelator()
        self._queue: deque[_Record] = deque()
        """Events that are not correlated yet."""
        self._writes: dict[str, _Write] = {}
        """The events to write and those that are being written, by their names, which are unique here."""
        self._due: deque[_Write] = deque()
        """The events that wait for a writer."""
        self._tasks = TaskOwner("events")
        self._writers = 0
        self._silent_writers = 0
        """The writers that have waited too long for an answer, and no longer count for the limit."""
        self._paused_writers = 0
        """The writers that wait at the checkpoint. That can take long too, but more writers would not help."""
        self._is_watched = False
        self._calm = 0
        """The number of writes that have begun since the last event was recorded."""
        self._unconnected: dict[str, deque[_Write]] = {}
        """The events of hosts without a connection. Hosts without a client of their own count as one."""
        self._is_called = False
        """Whether a writer has been started that has not looked at the queue yet."""
        self._idle = asyncio.Event()
        self._idle.set()
        self._log = get_logger(__name__)
        self.written = 0
        self.dropped = 0
        if metrics is not None:
            metrics.reading(
                "event_broadcaster_events_total",
                "Events written, and events dropped.",
                lambda: ((("written",), self.written), (("dropped",), self.dropped)),
                labels=("result",),
                kind="counter",
            )

    def recorder(
        self,
        component: str,
        host: str = "",
        client: TypedClient | None = None,
        actions: Mapping[str, str] | None = None,
    ) -> "Recorder":
        """The recorder of a component; ``host`` is for components that run on each node. ``client`` writes the
        events of this host instead of the broadcaster's.

        With ``actions``, what the component does when it gives each reason, events have the form of events.k8s.io/v1.
        """
        if client is not None:
            self._clients[host] = client
        return Recorder(self, EventSource(component=component, host=host), actions)

    def record(self, record: _Record) -> None:
        """Queue an event. Never blocks or raises."""
        waiting = len(self._queue) + len(self._writes)
        if waiting >= self._max_queued or self._tasks.closed:
            self.dropped += 1
            return
        self._queue.append(record)
        if waiting < self._max_queued // 2:  # else some would soon find no room
            self._calm = 0
        self._call_writer()

    def _call_writer(self) -> None:
        is_alone = self._calm < CALM and not self._silent_writers
        most = 1 if is_alone else self._silent_writers + CONCURRENT_WRITES
        if not self._is_called and self._writers < most:
            self._is_called = True
            self._writers += 1
            self._idle.clear()
            self._tasks.start(self._work(), name="write")
            if self._clients and not self._is_watched:
                self._is_watched = True
                self._tasks.start(self._watch_writers(), name="watch writers")

    async def _watch_writers(self) -> None:
        """Allow more writers if none of them gets an answer, until all have ended."""
        while self._writers:
            written = self.written
            await self.clock.sleep(TIMEOUT)
            if written == self.written and self._writers > self._paused_writers:
                self._silent_writers = self._writers
                self._call_writer()
        self._silent_writers = 0
        self._is_watched = False

    async def flush(self) -> None:
        """Wait until all recorded events are written or dropped."""
        await self._idle.wait()

    async def aclose(self) -> None:
        """Stop writing; events that still wait are dropped."""
        self.dropped += len(self._queue) + len(self._writes)
        self._queue.clear()
        self._due.clear()
        await self._tasks.aclose()
        self._writes.clear()
        self._idle.set()

    async def _work(self) -> None:
        """Write events until the queue is empty. Starts another writer while there is a backlog."""
        try:
            while True:
                if self._due or self._queue:
                    self._paused_writers += 1
                    await checkpoint(queue="pods")  # behind the pods that the events are about
                    self._paused_writers -= 1
                self._is_called = False
                if not self._due:
                    self._correlate()
                if self._due:
                    write = self._due.popleft()
                    self._calm += 1
                    if self._due:
                        self._call_writer()
                    if self._unconnected and self._host(write) in self._unconnected:
                        self._keep(write, tries=0)
                        continue
                    try:
                        await self._write(write)
                    except ConnectionFailedError:
                        self._keep(write, tries=1)
                elif not self._queue:
                    return
        finally:
            self._writers -= 1
            if not self._writers and not self._unconnected:
                self._idle.set()

    def _correlate(self) -> None:
        """Move recorded events to the writes. An event joins the waiting write of the same name."""
        now = self.clock.monotonic()
        for _ in range(min(len(self._queue), per_slice(16))):
            event = self._correlator.correlate(self._event(self._queue.popleft()), now)
            if event is None:
                self.dropped += 1
                continue
            name = event.metadata.name
            waiting = self._writes.get(name)
            if waiting is None:
                waiting = self._writes[name] = _Write(event, not is_repeated(event))
                self._due.append(waiting)
            else:
                waiting.event = event

    def _event(self, record: _Record) -> Event:
        name = self._names.next(record.about.name, record.now)
        template = event_template(record.source, record.type, record.reason, record.action)
        return make_event(template, record.about, record.message, name=name, now=record.now)

    def _host(self, write: _Write) -> str:
        host = write.event.source.host
        return host if host in self._clients else ""

    def _keep(self, write: _Write, tries: int) -> None:
        """Keep an event until its host has a connection again. Those of other hosts are written meanwhile."""
        host = self._host(write)
        if host not in self._unconnected:
            self._unconnected[host] = deque()
            self._tasks.start(self._reconnect(host), name="reconnect")
        write.tries = tries
        self._unconnected[host].append(write)

    async def _reconnect(self, host: str) -> None:
        """Retry a host's first event until the server answers. Then the writers take the others."""
        waiting = self._unconnected[host]
        # The first wait is random, so that clients that lost the same server do not all return together.
        seconds = RETRY_SECONDS * self.chance.random()
        while waiting:
            await self.clock.sleep(seconds)
            seconds = RETRY_SECONDS
            try:
                await self._write(waiting[0])
            except ConnectionFailedError as error:
                for write in waiting:
                    write.tries += 1
                while waiting and waiting[0].tries >= MAX_TRIES:
                    self._give_up(waiting[0].event, error)
                    del self._writes[waiting.popleft().event.metadata.name]
            else:
                waiting.popleft()
                break
        del self._unconnected[host]
        self._due.extendleft(reversed(waiting))
        self._call_writer()

    async def _write(self, write: _Write) -> None:
        """Write an event, and again as long as it changes meanwhile. Raises ConnectionFailedError."""
        written = None
        while written is not write.event:
            written = write.event
            try:
                await self._send(write)
            except ConnectionFailedError as error:
                write.is_new = write.is_new and error.refused  # or else the server may have created it
                raise
            except ApiError as error:
                self._give_up(written, error)
            except UnwantedError:
                self._max_queued = 0
            else:
                self.written += 1
                write.is_new = False
        del self._writes[written.metadata.name]

    def _send(self, write: _Write) -> Awaitable[Event]:
        event = write.event
        client = self._clients.get(event.source.host, self._client)
        return client.create(event) if write.is_new else self._update(client, event)

    @staticmethod
    async def _update(client: TypedClient, event: Event) -> Event:
        """Count an event that exists. If it has expired, create it again."""
        metadata = event.metadata
        try:
            return await client.patch(
                Event, metadata.name, repetition(event), type="strategic", namespace=metadata.namespace
            )
        except ApiError as error:
            if not errors.is_not_found(error):
                raise
        return await client.create(event)

    def _give_up(self, event: Event, error: ApiError) -> None:
        self.dropped += 1
        lost_namespace = errors.is_not_found(error) or error.has_cause(errors.CAUSE_NAMESPACE_TERMINATING)
        expected = lost_namespace or errors.is_already_exists(error)
        log = self._log.debug if expected else self._log.error
        log("event not written", name=event.metadata.name, reason=event.reason, error=str(error))


class Recorder:
    """The ``EventRecorder`` of one source."""

    __slots__ = ("_actions", "_broadcaster", "source")

    def __init__(
        self, broadcaster: EventBroadcaster, source: EventSource, actions: Mapping[str, str] | None = None
    ) -> None:
        self._broadcaster = broadcaster
        self._actions = actions
        self.source = source

    def event(self, obj: HasMetadata | ObjectReference, type_: str, reason: str, message: str) -> None:
        """See ``EventRecorder``. Raises ValueError for an unknown type, which is a mistake of the caller."""
        if type_ not in EVENT_TYPES:
            raise ValueError(f"unsupported event type: {type_!r}")
        about = obj if isinstance(obj, ObjectReference) else reference_to(obj)
        now = self._broadcaster.clock.now()
        action = "" if self._actions is None else self._actions.get(reason, reason)
        self._broadcaster.record(_Record(self.source, type_, reason, action, about, message, now))
