"""Serves custom resources in each of their versions.

Each version has a storage wrapper that converts objects to and from the storage version. Admission,
validation and defaulting thus see the version that the client requested, as upstream.
"""

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Any, Final, Protocol

from msgspec import Struct
from msgspec.structs import replace

from kube.api.apiextensions.custom_object import CustomObject
from kube.api.apiextensions.objects import CustomObjectHandler
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import Preconditions
from kube.apiserver.apiextensions.selection import Filter, filter_event, list_with_filter
from kube.apiserver.storage.interface import (
    EventSink,
    ListOptions,
    ListResult,
    OptimisticKeyUpdate,
    ResourceEmptinessTracker,
    Selection,
    Storage,
    StorageWatch,
    StoredEvent,
    StoredObjectVersion,
    WatchOptions,
)
from kube.base.byte_limit import QueueByteLimitTracker
from kube.base.concurrency.cost import IS_LENGTHY
from kube.base.concurrency.offload import offload
from kube.base.concurrency.tasks import TaskOwner, wait_for_task
from kube.base.unpatched import asyncio

MAX_QUEUED_EVENTS: Final = 10_000
"""The maximum number of events per watch that may be queued for conversion."""


class CustomObjectConverter(Protocol):
    async def __call__(
        self, objects: Sequence[CustomObject], wanted: CustomObjectHandler
    ) -> list[CustomObject]:
        """Returns the objects converted to the wanted version, in the same order. Raises ApiError."""
        ...


async def convert_without_webhook(
    objects: Sequence[CustomObject], wanted: CustomObjectHandler
) -> list[CustomObject]:
    """Implements the `None` conversion strategy: sets apiVersion and prunes fields missing from the target schema."""
    return [wanted.convert_to_handler_version(obj) for obj in objects]


class VersionConvertingStorage:
    """Presents a CRD's storage (``stored``) in one served version (``own``). Implements
    ``storage.interface.Storage``.

    Selectors normally run before conversion. With a conversion webhook they run after it, because the webhook
    may move fields.
    """

    def __init__(
        self,
        inner: Storage,
        own: CustomObjectHandler,
        stored: CustomObjectHandler,
        convert: CustomObjectConverter,
        tasks: TaskOwner,
    ) -> None:
        self._inner = inner
        self._own = own
        self._stored = stored
        self._convert = convert
        self._tasks = tasks
        self.start = inner.start
        self.get_cache_index = inner.get_cache_index
        self.delete_corrupt = inner.delete_corrupt

    @property
    def memoized_results(self) -> dict[Any, Any]:
        return self._inner.memoized_results

    @property
    def presence(self) -> ResourceEmptinessTracker:
        return self._inner.presence

    @property
    def is_cache_populated(self) -> bool:
        return self._inner.is_cache_populated

    def get_cached_entry(self, key: bytes) -> StoredObjectVersion | None:
        """Returns the cached entry without converting it from the storage version. Conversion may call a
        webhook, which this synchronous method cannot await.
        """
        return self._inner.get_cached_entry(key)

    def peek_all(self, namespace: str = "") -> Sequence[StoredObjectVersion]:
        return self._inner.peek_all(namespace)

    async def _convert_entries(self, entries: Sequence[StoredObjectVersion]) -> list[StoredObjectVersion]:
        """Converts entries to this version. Results are cached for all readers, and cache misses are
        converted in one batch.
        """
        own = self._own.api_version
        cells = [
            [entry] if entry.object.api_version == own else entry.get_or_compute(own, _new_empty_entry_list)
            for entry in entries
        ]
        missing = [(entry, cell) for entry, cell in zip(entries, cells, strict=True) if not cell]
        if missing:
            converted = await self._convert([entry.object for entry, _ in missing], self._own)
            for (entry, cell), obj in zip(missing, converted, strict=True):
                cell.append(StoredObjectVersion(entry.key, entry.revision, obj, cause=entry.cause))
        return [cell[0] for cell in cells]

    async def converted(self, obj: Any) -> Any:
        """Converts an object of any version to this version. Raises ApiError."""
        return (await self._convert((obj,), self._own))[0]

    async def _convert_stored_object(self, entry: StoredObjectVersion) -> StoredObjectVersion:
        if entry.object.api_version == self._own.api_version:
            return entry
        return (await self._convert_entries((entry,)))[0]

    async def _to_storage_version(self, obj: Any) -> Any:
        """Converts the object to the storage version and applies that version's defaults."""
        if obj.api_version != self._stored.api_version:
            obj = (await self._convert((obj,), self._stored))[0]
        # The watch cache keeps this object as it is. So add the defaults that a read from the store would
        # add, even to a status that was just cleared.
        return await offload(self._stored.default, obj) if IS_LENGTHY.get() else self._stored.default(obj)

    async def create(
        self, key: bytes, obj: Any, *, ttl: int = 0, dry_run: bool = False
    ) -> StoredObjectVersion:
        entry = await self._inner.create(key, await self._to_storage_version(obj), ttl=ttl, dry_run=dry_run)
        return await self._convert_stored_object(entry)

    async def get(self, key: bytes, resource_version: str = "") -> StoredObjectVersion:
        return await self._convert_stored_object(await self._inner.get(key, resource_version))

    async def get_list(self, options: ListOptions) -> ListResult:
        if self._own.is_only_version_of_crd:
            return await self._inner.get_list(options)
        matches = self._post_conversion_filter(options.selection)
        if matches is None:
            return await self._list_and_convert(options)
        options = replace(options, selection=_select_by_namespace_and_name_only(options.selection))
        return await list_with_filter(options, matches, self._list_and_convert)

    async def _list_and_convert(self, options: ListOptions) -> ListResult:
        found = await self._inner.get_list(options)
        return replace(found, entries=await self._convert_entries(found.entries))

    def _post_conversion_filter(self, selection: Selection) -> Filter | None:
        """Returns a filter to apply after webhook conversion, or None if the storage can apply the selector itself."""
        return selection.matches if self._own.is_converted_by_webhook else None

    def begin_update(self, key: bytes, **options: Any) -> OptimisticKeyUpdate:
        return _VersionConvertingUpdate(
            self._inner.begin_update(key, **options), self._convert_stored_object, self._to_storage_version
        )

    async def delete(
        self, key: bytes, *, preconditions: Preconditions | None = None, dry_run: bool = False
    ) -> StoredObjectVersion:
        return await self._convert_stored_object(
            await self._inner.delete(key, preconditions=preconditions, dry_run=dry_run)
        )

    async def watch(self, options: WatchOptions, sink: EventSink) -> StorageWatch:
        if self._own.is_only_version_of_crd:
            return await self._inner.watch(options, sink)
        matches = self._post_conversion_filter(options.selection)
        if matches is None:
            convert = self._convert_events
        else:
            options = replace(options, selection=_select_by_namespace_and_name_only(options.selection))
            convert = partial(self._convert_and_filter_events, matches)
        converting = _VersionConvertingWatchSink(sink, convert, self._tasks)
        watch = await self._inner.watch(options, converting)
        converting.watch = watch
        await converting.wait_until_drained()
        return watch

    async def _convert_and_filter_events(
        self, matches: Filter, events: Sequence[StoredEvent]
    ) -> list[StoredEvent]:
        found = (filter_event(event, matches) for event in await self._convert_events(events))
        return [event for event in found if event is not None]

    async def _convert_events(self, events: Sequence[StoredEvent]) -> list[StoredEvent]:
        entries = [
            entry
            for event in events
            if event.type != "BOOKMARK"
            for entry in (event.entry, event.prev_entry)
            if entry is not None
        ]
        own = dict(zip(map(id, entries), await self._convert_entries(entries), strict=True))
        for event in events:
            if event.type == "BOOKMARK":  # a bookmark has no real object for a webhook to convert
                bookmark = event.entry
                own[id(bookmark)] = StoredObjectVersion(
                    b"", bookmark.revision, self._own.convert_to_handler_version(bookmark.object)
                )
        return [_event_with_converted_objects(event, own, self._own.api_version) for event in events]


class _VersionConvertingUpdate(Struct, frozen=True):
    """Wraps an ``OptimisticKeyUpdate``, converting objects between the requested version and the storage version."""

    _inner: OptimisticKeyUpdate
    _to_own: Callable[[StoredObjectVersion], Awaitable[StoredObjectVersion]]
    _to_stored: Callable[[Any], Awaitable[Any]]

    async def read(self) -> StoredObjectVersion | None:
        stored = await self._inner.read()
        return None if stored is None else await self._to_own(stored)

    async def write(self, obj: Any) -> StoredObjectVersion:
        return await self._to_own(await self._inner.write(await self._to_stored(obj)))

    async def delete(self) -> StoredObjectVersion | None:
        removed = await self._inner.delete()
        return None if removed is None else await self._to_own(removed)

    async def should_retry(self, error: Exception) -> bool:
        return await self._inner.should_retry(error)


def _select_by_namespace_and_name_only(selection: Selection) -> Selection:
    """Returns a selection by namespace and name only. Version conversion cannot change these two fields."""
    return Selection(namespace=selection.namespace, name=selection.name)


def _new_empty_entry_list(_: StoredObjectVersion) -> list[StoredObjectVersion]:
    return []


def _event_with_converted_objects(
    event: StoredEvent, entries: dict[int, StoredObjectVersion], version: str
) -> StoredEvent:
    """Returns the event with converted entries. An unchanged event is reused so that its cached encodings are
    shared.
    """
    entry, prev = (
        entries[id(event.entry)],
        None if event.prev_entry is None else entries[id(event.prev_entry)],
    )
    if entry is event.entry and prev is event.prev_entry:
        return event
    return event.get_or_compute(version, lambda event: StoredEvent(event.type, entry, prev))


class _VersionConvertingWatchSink:
    """A watch sink that converts events asynchronously and delivers them in order."""

    def __init__(
        self,
        sink: EventSink,
        convert: Callable[[Sequence[StoredEvent]], Awaitable[list[StoredEvent]]],
        tasks: TaskOwner,
    ) -> None:
        self._sink = sink
        self._convert = convert
        self._tasks = tasks
        self._waiting: list[StoredEvent] = []
        self._limit = QueueByteLimitTracker(StoredEvent.estimate_memory_bytes)
        self._end: list[ApiError | None] = []
        self._task: asyncio.Task[None] | None = None
        self.watch: StorageWatch | None = None

    def deliver(self, events: Sequence[StoredEvent]) -> bool:
        waiting = len(self._waiting)
        self._waiting += events
        self._ensure_worker()
        if self.watch is None:  # The queue limit does not apply to a watch's initial events.
            return True
        return len(self._waiting) <= MAX_QUEUED_EVENTS and not self._limit.add_items_and_check_over_limit(
            waiting, events
        )

    def closed(self, error: ApiError | None) -> None:
        self._end.append(error)
        self._ensure_worker()

    async def wait_until_drained(self) -> None:
        """Waits until all queued events have been delivered."""
        while self._task is not None:
            await wait_for_task(self._task)

    def _ensure_worker(self) -> None:
        if self._task is None and not self._tasks.closed:
            self._task = self._tasks.start(self._convert_and_deliver_pending(), name="convert events")

    async def _convert_and_deliver_pending(self) -> None:
        try:
            while self._waiting:
                events, self._waiting = self._waiting, []
                converted = await self._convert(events)
                if converted and not self._sink.deliver(converted):
                    self._stop_with_error(None)
        except ApiError as error:
            self._stop_with_error(error)
        finally:
            self._task = None
        if self._end:
            self._sink.closed(self._end[0])

    def _stop_with_error(self, error: ApiError | None) -> None:
        self._waiting.clear()
        self._end.insert(0, error)
        if self.watch is not None:
            self.watch.cancel()
