"""Watches on a keyspace, like etcd's ``watchableStore``. Each gets every change in its range once, and in order.

A new watch reads the history by itself. When it reaches the current revision, it joins the group of watches with the
same range and filters. From then on, each applied change becomes one event, which is appended to ``pending`` of every
matching group. After a batch of requests, a group's events go to all of its watches as one shared batch.

A large group of delay-tolerant (``patient``) watches would hold up the writers. It goes into ``crowds`` instead, and
is served a few watches at a time, while newer events collect for its next batch. So a group can hold events that a
watch already has, from the history or from a progress request. ``next_revision`` filters those out.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterable, Mapping
from itertools import chain
from operator import attrgetter

from msgspec import Struct

from kube.store.errors import CompactedError
from kube.store.kv import ALL_KEYS_END, Event, EventType, KeyValue, WatchBatch, WatchFilter, WatchSink
from kube.store.mvcc.kvstore import KVStore
from kube.store.mvcc.watch_index import WatchIndex

MAX_IMMEDIATE_WATCHES = 64
"""If more than this many delay-tolerant (``patient``) watches share a key range, their events are postponed
until ``deliver_postponed_watch_events`` is called.
"""
MAX_UNINDEXED_CHANGES = 64
"""Up to this many past changes, each watch that catches up scans them all. For more changes, it is cheaper to
index the watches' key ranges.
"""

_mod_revision: Callable[[KeyValue], int] = attrgetter("mod_revision")
_PUT, _DELETE = EventType.PUT, EventType.DELETE


class _WatchGroup(Struct, eq=False):
    """A group of watches that receive the same events."""

    key: bytes
    range_end: bytes
    unwanted: tuple[EventType, ...]
    floor: int
    """The watches' start revision if that is in the future, and 0 otherwise."""
    patient: bool
    watches: dict[RangeWatcher, None] = {}
    pending: list[Event] = []
    """The events collected for the next batch."""
    batch: WatchBatch | None = None
    """The events being delivered. A large group is served in several steps."""
    unserved: list[RangeWatcher] = []
    """The watches that have not received ``batch`` yet."""

    @property
    def group_key(self) -> _GroupName:
        return self.key, self.range_end, self.unwanted, self.floor, self.patient


_GroupName = tuple[bytes, bytes, tuple[EventType, ...], int, bool]


class RangeWatcher(Struct, eq=False):
    """One watch. All events before ``next_revision`` have been delivered. ``active`` is False once the watch
    is closed.
    """

    key: bytes
    range_end: bytes
    next_revision: int
    unwanted: tuple[EventType, ...]
    sink: WatchSink
    patient: bool
    active: bool = True
    group: _WatchGroup | None = None
    """The group of watches that receive the same live events. None while this watch is still reading past events."""


_MissingRange = tuple[bytes, bytes, int]
"""The history that a watch still needs, as (key, range end, first missing revision)."""


class WatchableStore:
    """Manages the watches of one store replica. If a watch's receiver raises an exception, it is added to
    ``failures`` for the caller to log.
    """

    def __init__(self, kv: KVStore) -> None:
        self.kv = kv
        self.failures: list[tuple[RangeWatcher, Exception]] = []
        self.touched: dict[_WatchGroup, None] = {}
        """The groups of watches that have received new events since the last flush."""
        self.crowds: dict[_WatchGroup, None] = {}
        """The large groups of watches that have events waiting for ``deliver_postponed_watch_events``."""
        self._through = kv.revision
        """The last revision whose changes have been converted to events for the existing watches."""
        self._groups: dict[_GroupName, _WatchGroup] = {}
        self._index: WatchIndex[_WatchGroup] = WatchIndex()

    # ---- starting and stopping watches

    def watch(
        self,
        key: bytes,
        range_end: bytes,
        start_revision: int,
        filters: tuple[WatchFilter, ...],
        sink: WatchSink,
        *,
        patient: bool = False,
    ) -> RangeWatcher:
        """Creates a watch. To start delivery, call ``deliver_missed_events`` repeatedly until it returns
        False.

        ``patient=True`` allows events to be delivered slightly later if many watches cover the same key
        range.
        """
        unwanted = tuple(each.excluded_event_type for each in sorted(set(filters)))
        return RangeWatcher(
            key, range_end, start_revision or self.kv.revision + 1, unwanted, sink, patient=patient
        )

    def deliver_missed_events(self, watch: RangeWatcher, limit: int) -> bool:
        """Delivers up to ``limit`` historical changes, exceeding the limit only to complete a revision.
        Returns whether more history remains.

        If the start revision is compacted, the watch fails with CompactedError.
        """
        if not self._needs_catch_up(watch):
            return False
        events, through = self._read_history(watch, self.kv.changes_from(watch.next_revision), limit)
        return self._deliver_history(watch, tuple(events), through)

    def catch_up_unsynced_watches(self, watches: Iterable[RangeWatcher]) -> None:
        """Fully catches up all of the watches, reading the history only once."""
        lacking: dict[_MissingRange, list[RangeWatcher]] = {}
        for watch in watches:
            if self._needs_catch_up(watch):
                lacking.setdefault((watch.key, watch.range_end, watch.next_revision), []).append(watch)
        if lacking:
            changes = self._read_changes_for_watch_catch_up(lacking)
            for lack, alike in lacking.items():
                self._replay_history_to_similar_watches(alike, changes[lack])

    def _read_changes_for_watch_catch_up(
        self, lacking: Iterable[_MissingRange]
    ) -> dict[_MissingRange, list[KeyValue]]:
        """Returns the past changes for each (key, range end, start revision) in ``lacking``.

        The result may include keys outside the range. The caller must filter them out.
        """
        every = list(self.kv.changes_from(min(first for _, _, first in lacking)))
        if len(every) <= MAX_UNINDEXED_CHANGES:
            return {lack: every[bisect_left(every, lack[2], key=_mod_revision) :] for lack in lacking}
        found: dict[_MissingRange, list[KeyValue]] = {lack: [] for lack in lacking}
        index: WatchIndex[_MissingRange] = WatchIndex()
        for lack in found:
            index.add(lack[0], lack[1], lack)
        for change in every:
            for lack in index.find_matching(change.key):
                if change.mod_revision >= lack[2]:
                    found[lack].append(change)
        return found

    def _replay_history_to_similar_watches(self, alike: list[RangeWatcher], changes: list[KeyValue]) -> None:
        known: dict[tuple[EventType, ...], tuple[Event, ...]] = {}
        for watch in alike:
            if watch.unwanted not in known:
                events, _ = self._read_history(watch, changes, len(changes))
                known[watch.unwanted] = tuple(events)
            if watch.active:  # another watch's sink may have cancelled this watch
                self._deliver_history(watch, known[watch.unwanted], self.kv.revision)

    def _needs_catch_up(self, watch: RangeWatcher) -> bool:
        """Returns whether the watch still needs past events.

        A watch that has caught up is subscribed to new events. A watch whose history is gone gets
        CompactedError.
        """
        if not watch.active or watch.group is not None:
            return False
        # Deliver the pending events before subscribing this watch to new events. Otherwise it would get them
        # twice, because it has already read them from the history.
        self.deliver_collected_events()
        kv = self.kv
        if watch.next_revision < kv.compact_revision:
            error = CompactedError(watch.next_revision, kv.compact_revision)
            watch.active = False
            self._deliver_batch(watch, WatchBatch((), watch.next_revision - 1, error))
            return False
        if watch.next_revision > kv.revision:
            self._add_to_watch_group(watch)
            return False
        return True

    def _deliver_history(self, watch: RangeWatcher, events: tuple[Event, ...], through: int) -> bool:
        """Delivers historical events to the watch. Returns whether more history remains."""
        watch.next_revision = through + 1
        if events:
            self._deliver_batch(watch, WatchBatch(events, through))
        if not watch.active:
            return False
        if through < self.kv.revision:
            return True
        self._add_to_watch_group(watch)
        return False

    def _read_history(
        self, watch: RangeWatcher, changes: Iterable[KeyValue], limit: int
    ) -> tuple[list[Event], int]:
        """Converts the ``changes`` that match the watch to events. Returns the events and the last revision
        that was read in full.
        """
        kv = self.kv
        key, end, unwanted = watch.key, watch.range_end, watch.unwanted
        events: list[Event] = []
        revision = watch.next_revision
        for seen, change in enumerate(changes):
            if change.mod_revision != revision:
                if seen >= limit:
                    return events, revision
                revision = change.mod_revision
            if end:
                in_range = key <= change.key and (end == ALL_KEYS_END or change.key < end)
            else:
                in_range = change.key == key
            if not in_range:
                continue
            kind = EventType.PUT if change.version else EventType.DELETE
            if kind not in unwanted:
                events.append(Event(kind, change, kv.get_previous_version(change)))
        return events, kv.revision

    def cancel(self, watch: RangeWatcher) -> None:
        """Closes the watch. Its sink is not notified and is never called again."""
        watch.active = False
        group, watch.group = watch.group, None
        if group is None:
            return
        del group.watches[watch]
        if not group.watches:
            self._index.remove(group.key, group.range_end, group)
            self.touched.pop(group, None)
            self.crowds.pop(group, None)
            del self._groups[group.group_key]
            if not self._index:
                self.kv.journal = None

    def send_progress(self, watch: RangeWatcher) -> None:
        """Delivers all pending events, followed by a progress notification.

        As in etcd, a watch that starts at a future revision gets no notification, because the store has not
        reached that revision.
        """
        if not watch.active or watch.next_revision > self.kv.revision + 1:
            return
        group = watch.group
        if group is None:
            self._deliver_batch(watch, WatchBatch((), watch.next_revision - 1))
            return
        if group.batch is not None:
            self._deliver_unseen_events(watch, group.batch)
        if group.pending:
            self._deliver_unseen_events(watch, WatchBatch(tuple(group.pending), self.kv.revision))
        if watch.active:
            self._deliver_batch(watch, WatchBatch((), self.kv.revision))

    def _add_to_watch_group(self, watch: RangeWatcher) -> None:
        kv = self.kv
        floor = watch.next_revision if watch.next_revision > kv.revision + 1 else 0
        name = (watch.key, watch.range_end, watch.unwanted, floor, watch.patient)
        group = self._groups.get(name)
        if group is None:
            group = self._groups[name] = _WatchGroup(*name)
            self._index.add(watch.key, watch.range_end, group)
        group.watches[watch] = None
        watch.group = group
        if kv.journal is None:
            kv.journal = []
            self._through = kv.revision

    def resume_revision(self, watch: RangeWatcher) -> int:
        """Returns the revision from which the watch would have to resume.

        The result advances with the store's revision even if nothing changes in the watch's range.
        """
        group, first = watch.group, watch.next_revision
        if group is None:
            return first
        waiting = chain(() if group.batch is None else group.batch.events, group.pending)
        lacking = next((event.kv.mod_revision for event in waiting if event.kv.mod_revision >= first), None)
        complete = self._through + 1
        return max(first, complete if lacking is None else min(lacking, complete))

    # ---- dispatch

    def queue_events_for_new_changes(self, notes: Mapping[bytes, object] | None = None) -> None:
        """Converts the changes of an applied request into events, and queues them for the matching watches.

        ``notes`` maps keys to Python objects that the writer attached. In-process watches receive them with
        the events.
        """
        journal = self.kv.journal
        if not journal:
            return
        for change, prev in journal:
            groups = self._index.find_matching(change.key)
            if not groups:
                continue
            kind = _PUT if change.version else _DELETE
            event = Event(kind, change, prev, None if notes is None else notes.get(change.key))
            for group in groups:
                if kind not in group.unwanted and change.mod_revision >= group.floor:
                    group.pending.append(event)
                    self.touched[group] = None
        journal.clear()
        self._through = self.kv.revision

    def deliver_collected_events(self) -> None:
        """Delivers the collected events as one batch per watch. Call this after applying a batch of requests.

        If many watches on the same key range were created with ``patient=True``, their events are left for
        ``deliver_postponed_watch_events``.
        """
        while self.touched:
            touched, self.touched = self.touched, {}
            for group in touched:
                if group.patient and (len(group.watches) > MAX_IMMEDIATE_WATCHES or group.batch is not None):
                    self.crowds[group] = None
                elif not group.pending:
                    continue
                elif len(group.watches) == 1 and group.batch is None:
                    events, group.pending = group.pending, []
                    (watch,) = group.watches
                    self._deliver_unseen_events(watch, WatchBatch(tuple(events), self.kv.revision))
                else:
                    self._build_batch_for_watch_group(group)
                    self._deliver_batch_to_watch_group(group, len(group.unserved))

    def deliver_postponed_watch_events(self, limit: int) -> bool:
        """Delivers postponed events to at most ``limit`` watches. Returns whether any postponed events may remain."""
        while self.crowds and limit > 0:
            group = next(iter(self.crowds))
            if group.batch is None:
                if not group.pending:
                    del self.crowds[group]
                    continue
                self._build_batch_for_watch_group(group)
            limit -= self._deliver_batch_to_watch_group(group, limit)
            if group.batch is None and group in self.crowds:
                del self.crowds[group]
                if group.pending:
                    self.crowds[group] = None
        return bool(self.crowds)

    def _build_batch_for_watch_group(self, group: _WatchGroup) -> None:
        events, group.pending = group.pending, []
        group.batch = WatchBatch(tuple(events), self.kv.revision)
        group.unserved = list(reversed(group.watches))

    def _deliver_batch_to_watch_group(self, group: _WatchGroup, limit: int) -> int:
        """Delivers the group's current batch of events to at most ``limit`` watches. Returns how many watches
        it processed.
        """
        batch, unserved = group.batch, group.unserved
        assert batch is not None
        served = min(limit, len(unserved))
        for _ in range(served):
            watch = unserved.pop()
            if watch.active and watch.group is group:
                self._deliver_unseen_events(watch, batch)
        if not unserved:
            group.batch = None
        return served

    def _deliver_unseen_events(self, watch: RangeWatcher, batch: WatchBatch) -> None:
        """Delivers the batch, except for events that the watch has already received while catching up or with
        a progress notification.
        """
        first = watch.next_revision
        if batch.events[0].kv.mod_revision < first:
            events = tuple(event for event in batch.events if event.kv.mod_revision >= first)
            if not events:
                return
            batch = WatchBatch(events, batch.revision)
        watch.next_revision = batch.revision + 1
        self._deliver_batch(watch, batch)

    def _deliver_batch(self, watch: RangeWatcher, batch: WatchBatch) -> None:
        try:
            watch.sink(batch)
        except Exception as error:  # noqa: BLE001  # a failing sink must close only its own watch
            self.failures.append((watch, error))
            self.cancel(watch)
