"""Builds events, and aggregates or drops repeated events, without any I/O. Modelled on client-go's
``tools/record``.

- Identical events are counted in one object.
- Events that differ only in their message are aggregated, starting with the tenth.
- A source may write 25 events about one object, and then one every five minutes.

Events with an action use the events.k8s.io/v1 format (``tools/events``). They count repeats in a series and
are never aggregated.
"""

from hashlib import sha256
from operator import attrgetter
from typing import Any, Final, Protocol

from msgspec import Struct, field
from msgspec.structs import replace

from kube.api.types.core_v1 import Event, EventSeries, EventSource, ObjectReference
from kube.apimachinery import time
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.names import DNS1123_SUBDOMAIN_MAX, SUBDOMAIN_RE
from kube.base.cache import LruCache, memoize
from kube.base.chance import SeededRandom
from kube.client.keys import HasMetadata

NORMAL: Final = "Normal"
WARNING: Final = "Warning"
EVENT_TYPES: Final = (NORMAL, WARNING)

CACHE_ENTRIES: Final = 4096
_PER_OBJECT_CACHE_SIZE: Final = 64
"""The maximum number of reasons, and of distinct events, that are cached per object."""
_MAX_CACHED_MESSAGE_LENGTH: Final = 1024
"""Messages longer than this are cached by their digest, because a message may quote a whole object."""
AGGREGATION_THRESHOLD: Final = 10
AGGREGATE_INTERVAL: Final = 600.0
SPAM_BURST: Final = 25
SPAM_RATE: Final = 1 / 300
"""The rate limit in events per second. After the first 25 events of a type about an object, a source may write one
every 5 minutes.
"""

COMBINED_MESSAGE_PREFIX: Final = "(combined from similar events): "


class EventRecorder(Protocol):
    """Records events without ever blocking or failing. Events that overflow the queue are dropped and counted."""

    def event(self, obj: HasMetadata | ObjectReference, type_: str, reason: str, message: str) -> None:
        """Records an event. ``type_`` is Normal or Warning, ``reason`` is a short UpperCamelCase word, and
        ``message`` is human-readable.
        """


def build_object_reference(obj: Any, field_path: str = "") -> ObjectReference:
    """Returns an ObjectReference for use in an event. ``field_path`` selects a part of the object, such as
    ``spec.containers{web}``.
    """
    metadata = obj.metadata
    return ObjectReference(
        kind=obj.kind,
        namespace=metadata.namespace,
        name=metadata.name,
        uid=metadata.uid,
        api_version=obj.api_version,
        resource_version=metadata.resource_version,
        field_path=field_path,
    )


_MAX_SUFFIX_LENGTH: Final = 17
"""The maximum length of the suffix that an event's name adds to its object's name."""


class EventNameGenerator:
    """Generates event names of the form ``OBJECT.NANOSECONDS``, so that an object's events are listed
    chronologically.
    """

    def __init__(self, rng: SeededRandom) -> None:
        self._rng = rng
        # Add a random offset to the timestamps in event names. Otherwise, components that share a simulated
        # clock would generate identical names.
        self._offset = rng.randrange(1_000_000)
        self._last = 0

    def next(self, name: str, now: float) -> str:
        """Returns an Event name: ``name`` plus a timestamp suffix that always increases, even if the clock is
        set back. Returns a random UID instead if ``name`` is not a valid prefix.
        """
        self._last = max(int(now * 1e6) * 1000 + self._offset, self._last + 1)
        is_prefix = len(name) <= DNS1123_SUBDOMAIN_MAX - _MAX_SUFFIX_LENGTH and SUBDOMAIN_RE.fullmatch(name)
        return f"{name}.{self._last:x}" if is_prefix else self._rng.uid()


@memoize(CACHE_ENTRIES)
def build_event_template(source: EventSource, type_: str, reason: str, action: str) -> Event:
    """Returns an Event with the fields shared by all events with this source, type and reason."""
    if action:
        return Event(
            reason=reason,
            type=type_,
            action=action,
            reporting_component=source.component,
            reporting_instance=f"{source.component}-{source.host}",
        )
    return Event(
        reason=reason,
        source=source,
        count=1,
        type=type_,
        reporting_component=source.component,
        reporting_instance=source.host,
    )


def make_event(template: Event, reference: ObjectReference, message: str, *, name: str, now: float) -> Event:
    """Builds an event in the namespace of its object, or in ``default`` for a cluster-scoped object."""
    metadata = ObjectMeta(name=name, namespace=reference.namespace or "default")
    if template.action:
        moment = time.micro_time_from_unix_seconds(now)
        return replace(
            template, metadata=metadata, involved_object=reference, message=message, event_time=moment
        )
    seconds = time.time_from_unix_seconds(now)
    return replace(
        template,
        metadata=metadata,
        involved_object=reference,
        message=message,
        first_timestamp=seconds,
        last_timestamp=seconds,
    )


def is_repeated_event(event: Event) -> bool:
    """Returns whether an identical event was already written under the same name."""
    return event.count > 1 or event.series is not None


def build_event_count_patch(event: Event) -> dict[str, Any]:
    """Returns the patch that records another occurrence of a stored event."""
    if (series := event.series) is not None:
        return {"series": {"count": series.count, "lastObservedTime": series.last_observed_time}}
    return {"count": event.count, "lastTimestamp": event.last_timestamp, "message": event.message}


class EventCorrelator:
    """Decides whether an event is created, counted, aggregated or dropped. ``now`` is monotonic time in
    seconds.

    The histories of up to ``capacity`` objects are kept in an LRU cache.
    """

    def __init__(self, *, capacity: int = CACHE_ENTRIES) -> None:
        self._histories: LruCache[tuple[str, ...], tuple[_EventWithTimestamp, ...] | _EventHistory] = (
            LruCache(capacity, capacity * 512, lambda about, _: len("".join(about)))
        )
        """The event history for each source, object and type, so that Normal events never crowd out a Warning."""

    def correlate(self, event: Event, now: float) -> Event | None:
        """Returns the event to write, or None if the source has exceeded its rate limit for the object."""
        if len(event.message) > _MAX_CACHED_MESSAGE_LENGTH:
            return self._correlate_by_message_digest(event, now)
        of = event.involved_object
        reporter = event.reporting_component, event.reporting_instance
        about = (*reporter, of.kind, of.namespace, of.name, of.uid, of.api_version, event.type)
        history = self._histories.get(about, ())
        if isinstance(history, tuple):
            this = _EventWithTimestamp(event, now)
            if len(history) < AGGREGATION_THRESHOLD - 1 and _content_of(this) not in map(
                _content_of, history
            ):
                self._histories[about] = (*history, this)
                return event  # the object has too few events to need aggregation or rate limiting
            earlier, history = history, _EventHistory(history[0].at)
            for each in earlier:
                history.add(each.event, each.at)
        self._histories[about] = history
        return history.add(event, now)

    def _correlate_by_message_digest(self, event: Event, now: float) -> Event | None:
        digest = sha256(event.message.encode(errors="replace")).hexdigest()
        found = self.correlate(replace(event, message=digest), now)
        return found and replace(found, message=found.message.replace(digest, event.message))


class _EventWithTimestamp(Struct, frozen=True, gc=False):
    """An event and its time. The first few events about an object are stored in this form, because most
    objects never need a full ``_EventHistory``.
    """

    event: Event
    at: float


_content_of: Final = attrgetter(
    "event.type", "event.reason", "event.message", "event.involved_object.field_path"
)


class _EventAggregationRecord(Struct, frozen=True, gc=False):
    """The recent messages of a group of Events that differ only in their message, and the time of the latest one."""

    messages: tuple[str, ...]
    last: float


class _EventSeriesCount(Struct, frozen=True, gc=False):
    name: str
    since: Any
    count: int


class _EventHistory(Struct, eq=False, gc=False):
    """The events of one source and type about one object."""

    at: float
    """The time of the last event."""
    tokens: float = SPAM_BURST
    groups: LruCache[Any, _EventAggregationRecord] = field(
        default_factory=lambda: LruCache(_PER_OBJECT_CACHE_SIZE)
    )
    seen: LruCache[Any, _EventSeriesCount] = field(default_factory=lambda: LruCache(_PER_OBJECT_CACHE_SIZE))

    def add(self, event: Event, now: float) -> Event | None:
        event, key = self._aggregate_similar_events(event, now)
        event = self._count_repeats(event, key)
        return event if self._try_take_rate_limit_token(now) else None

    def _aggregate_similar_events(self, event: Event, now: float) -> tuple[Event, Any]:
        """Returns the event to record, and a key for counting its repeats. If many recent events had the same
        type and reason but different messages, returns a combined event instead.
        """
        key, message = (event.type, event.reason), event.message
        if event.action:
            return event, (*key, message)
        group = self.groups.get(key)
        messages = () if group is None or now - group.last > AGGREGATE_INTERVAL else group.messages
        if message not in messages:
            messages = (*messages, message)
        is_combined = len(messages) >= AGGREGATION_THRESHOLD
        self.groups[key] = _EventAggregationRecord(messages[1:] if is_combined else messages, now)
        if is_combined:
            return replace(event, message=f"{COMBINED_MESSAGE_PREFIX}{message}"), key
        return event, (*key, message, event.involved_object.field_path)

    def _count_repeats(self, event: Event, key: Any) -> Event:
        """Returns the event with its repeat count and the name of its first occurrence."""
        seen = self.seen.get(key)
        count = 1 if seen is None else seen.count + 1
        if seen is not None:
            metadata = replace(event.metadata, name=seen.name)
            if event.action:
                series = EventSeries(count=count, last_observed_time=event.event_time)
                event = replace(event, metadata=metadata, event_time=seen.since, series=series)
            else:
                event = replace(event, metadata=metadata, first_timestamp=seen.since, count=count)
        since = event.event_time if event.action else event.first_timestamp
        self.seen[key] = _EventSeriesCount(event.metadata.name, since, count)
        return event

    def _try_take_rate_limit_token(self, now: float) -> bool:
        self.tokens = min(self.tokens + (now - self.at) * SPAM_RATE, SPAM_BURST)
        self.at = now
        if self.tokens < 1:
            return False
        self.tokens -= 1
        return True
