"""The keyspace of one replica: the current and earlier versions of every key, with their revisions.

It behaves like etcd's mvcc package: each write transaction gets a revision, a key's version restarts at 1
when it is recreated, deletions leave tombstones, and any uncompacted revision can be read. This module never
blocks or reads a clock.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Collection, Generator, Iterable, Iterator, Mapping, Sequence
from itertools import islice
from operator import attrgetter

import msgspec

from kube.store.errors import CompactedError, FutureRevisionError
from kube.store.kv import ALL_KEYS_END, KeyValue
from kube.store.mvcc.change_log import ChangeLog
from kube.store.mvcc.compression import Compressor
from kube.store.mvcc.key_index import KeyIndex

NEVER_COMPACTED = -1
"""The compact revision of a new store. As in etcd, it is -1 so that revision 0 can be compacted once."""
_PRUNE_BATCH_KEYS = 64
"""The number of keys that pruning examines in one step."""
_KEYS_PER_CHANGE = 4
"""Visiting this many keys counts as one unit of pruning work."""
_CHANGES_PER_KEY = 16
"""Reading this many changes counts as one unit of pruning work. Pruning one key's history is one unit."""
_MAX_TUPLE_VERSIONS = 8
"""A key's older versions are stored in a tuple up to this count, and then in a list, because appending to a
tuple copies it.
"""
_CHANGES_PER_COMPRESSION = 4
_COMPRESSED_BYTES_PER_CHANGE = 800
"""Compressing a value counts as a fixed number of units of pruning work, plus one for this many bytes."""
COMPRESSION_THRESHOLD_BYTES = 64 << 20
"""Once the live data reaches this size, values written before the compact revision are compressed."""

# The measured memory overhead of the history in bytes, excluding keys and values.
_VERSION_BYTES = 96
"""Per key version."""
_PLACE_BYTES = 8
"""Per change log entry."""
_OLDER_BYTES = 160
"""Per key with older versions."""
_DEAD_BYTES = 60
"""Per deleted key."""

_key: Callable[[KeyValue], bytes] = attrgetter("key")
_mod_revision: Callable[[KeyValue], int] = attrgetter("mod_revision")

Change = tuple[KeyValue, KeyValue | None]
"""A key's new version (a tombstone has version 0) and its previous version."""


def run_to_completion[T](steps: Generator[None, None, T]) -> T:
    """Runs a generator to completion and returns its return value."""
    while True:
        try:
            next(steps)
        except StopIteration as end:
            made: T = end.value
            return made


def iter_batches[T](items: Iterable[T], size: int) -> Iterator[list[T]]:
    """Yields lists of up to ``size`` items. The iterable must not be modified during the iteration."""
    rest = iter(items)
    while portion := list(islice(rest, size)):
        yield portion


class KVSnapshot(msgspec.Struct, frozen=True):
    """The keyspace as of ``revision``. The data is shared with the store, not copied."""

    revision: int
    compact_revision: int
    base_revision: int = NEVER_COMPACTED
    """Equals ``compact_revision`` once the compacted history has been freed."""
    bases: Sequence[KeyValue] = ()
    """Each key's version from just before ``base_revision``."""
    changes: Collection[KeyValue] = ()
    """Applying these to ``bases`` rebuilds the keyspace."""


class KVStore:
    """A multi-version keyspace. ``revision`` starts at 1, as in etcd.

    A transaction increments ``revision`` before its first write, and all of its writes get that revision.
    """

    def __init__(self) -> None:
        self.revision = 1
        self.compact_revision = NEVER_COMPACTED
        self.live: dict[bytes, KeyValue] = {}
        """The current version of each key that exists."""
        self.dead: dict[bytes, KeyValue] = {}
        """The tombstones of the keys that are currently deleted. Only deletions after the last compaction are
        kept.
        """
        self.older: dict[bytes, Sequence[KeyValue]] = {}
        """Each key's superseded versions and tombstones, oldest first; see ``_add_version_to_key_history``."""
        self.changes = ChangeLog()
        """All changes from ``base_revision`` on, oldest first."""
        self.base_revision = NEVER_COMPACTED
        """The revision up to which compacted history has actually been freed. Freeing happens gradually, so
        this can lag behind the compact revision.
        """
        self.bases: Sequence[KeyValue] = ()
        """The KeyValue that each key had just before ``base_revision``. The sequence is never mutated,
        because snapshots share it.
        """
        self.journal: list[Change] | None = None
        """The changes that watches have not seen yet, or None while there are no watches."""
        self.size = 0
        """The size in bytes of all keys and values with their history."""
        self.size_in_use = 0
        """The size in bytes of the existing keys and their current values."""
        self.twins: Mapping[bytes, KeyValue] | None = None
        """The ``live`` dict of another replica in this process, usually the leader. Equal KeyValue objects
        are reused from there, to save memory.
        """
        self._index = KeyIndex(self.live)
        self._dead_index = KeyIndex(self.dead)
        self._compressor = Compressor()
        self._pruning: Iterator[int] | None = None
        self._to_prune = 0

    def history_bytes(self, replicas: int = 1) -> int:
        """Estimates the memory, in bytes, that the history takes up across ``replicas`` copies of the store
        in this process. Data that the copies share is counted once.
        """
        changes = len(self.changes)
        own = _PLACE_BYTES * changes + _OLDER_BYTES * len(self.older) + _DEAD_BYTES * len(self.dead)
        return self.size - self.size_in_use + _VERSION_BYTES * changes + replicas * own

    # ---- writes

    def put(self, key: bytes, value: bytes, lease: int) -> KeyValue | None:
        """Returns the previous version of the key."""
        revision, prev = self.revision, self.live.get(key)
        if prev is None:
            created, version = revision, 1
        else:
            key, created, version = prev.key, prev.create_revision, prev.version + 1
        kv = KeyValue(key, value, created, revision, version, lease)
        if self.twins is not None and (twin := self.twins.get(key)) is not None and twin == kv:
            kv = twin
        size = len(key) + len(value)
        self.size += size
        if prev is None:
            self.size_in_use += size
            if not self._index.stale:
                self._index.mark_dirty(key)
            if key in self.dead:
                self._add_tombstone_to_key_history(key)
        else:
            self.size_in_use += len(value) - len(prev.content)
            self._add_version_to_key_history(prev)
        self.live[key] = kv
        self.changes.tail.append(kv)
        if self.journal is not None:
            is_first = prev is not None and prev.mod_revision != revision
            self.journal.append((kv, prev if is_first else self._version_before(key, revision)))
        return prev

    def _add_version_to_key_history(self, kv: KeyValue) -> None:
        """Appends a superseded version to its key's older versions.

        Short histories are stored as tuples rather than lists, because the garbage collector can stop
        tracking a tuple.
        """
        older = self.older.get(kv.key)
        if older is None:
            self.older[kv.key] = (kv,)
        elif type(older) is list:
            older.append(kv)
        else:
            self.older[kv.key] = (*older, kv) if len(older) < _MAX_TUPLE_VERSIONS else [*older, kv]

    def _add_tombstone_to_key_history(self, key: bytes) -> None:
        """Moves a deleted key's tombstone into the key's history. Called when the key is created again."""
        self._add_version_to_key_history(self.dead.pop(key))
        self._dead_index.mark_dirty(key)

    def delete(self, key: bytes) -> KeyValue | None:
        """Deletes a key. Returns its last version, or None if the key did not exist."""
        prev = self.live.pop(key, None)
        if prev is None:
            return None
        tombstone = KeyValue(key, b"", 0, self.revision, 0, 0)
        self._index.mark_dirty(key)
        self.dead[key] = tombstone
        self._dead_index.mark_dirty(key)
        self._add_version_to_key_history(prev)
        self.changes.tail.append(tombstone)
        self.size_in_use -= len(key) + len(prev.content)
        self.size += len(key)
        if self.journal is not None:
            self.journal.append((tombstone, self._version_before(key, self.revision)))
        return prev

    # ---- reads

    def check_revision(self, revision: int) -> None:
        """Raises CompactedError or FutureRevisionError if the revision can't be read. 0 means the current revision."""
        if revision > self.revision:
            raise FutureRevisionError(revision, self.revision)
        if 0 < revision < self.compact_revision:
            raise CompactedError(revision, self.compact_revision)

    def count(self, key: bytes, range_end: bytes, revision: int = 0) -> int:
        if 0 < revision < self.revision:
            return self._count_keys_at_revision(key, range_end, revision)
        if not range_end:
            return int(key in self.live)
        return self._index.count_in_range(key, range_end)

    def _count_keys_at_revision(self, key: bytes, range_end: bytes, revision: int) -> int:
        """Counts the keys at a past revision, by undoing later changes or by reading the whole range,
        whichever is cheaper.
        """
        changes = self.changes
        first = changes.position_of_revision(revision + 1)
        count = self.count(key, range_end)
        if changes.end_position - first > count or not range_end:
            return len(self._range_at_revision(key, range_end, revision, 0))
        since = {kv.key: None for kv in changes.iter_range(first, changes.end_position)}
        for each in since:
            if key <= each and (range_end == ALL_KEYS_END or each < range_end):
                count += (self.get_at(each, revision) is not None) - (each in self.live)
        return count

    def keys(self, key: bytes, range_end: bytes) -> list[bytes]:
        if not range_end:
            return [key] if key in self.live else []
        return self._index.keys_in_range(key, range_end)

    def range(self, key: bytes, range_end: bytes, revision: int = 0, limit: int = 0) -> list[KeyValue]:
        """Returns the versions in the range at ``revision``, sorted by key. A ``limit`` of 0 means no limit."""
        if 0 < revision < self.revision:
            return self._range_at_revision(key, range_end, revision, limit)
        if not range_end:
            kv = self.live.get(key)
            return [] if kv is None else [kv]
        if limit:
            keys = self._index.first_keys_in_range(key, range_end, limit)
        else:
            keys = self._index.keys_in_range(key, range_end)
        return list(map(self.live.__getitem__, keys))

    def _range_at_revision(self, key: bytes, range_end: bytes, revision: int, limit: int) -> list[KeyValue]:
        keys: Iterable[bytes] = [key]
        if range_end:
            keys = self._iter_live_and_deleted_keys(
                key, range_end, limit or max(1, len(self.live) + len(self.dead))
            )
        found: list[KeyValue] = []
        for each in keys:
            kv = self.get_at(each, revision)
            if kv is not None:
                found.append(kv)
                if len(found) == limit:
                    break
        return found

    def _iter_live_and_deleted_keys(self, key: bytes, range_end: bytes, portion: int) -> Iterator[bytes]:
        """Yields, in order, the keys in the range that exist now or were deleted after the compact revision."""
        while True:
            live = self._index.first_keys_in_range(key, range_end, portion)
            gone = self._dead_index.first_keys_in_range(key, range_end, portion)
            full = [keys[-1] for keys in (live, gone) if len(keys) == portion]
            merged = live
            if gone:
                merged = live + gone
                merged.sort()
            if not full:
                yield from merged
                return
            # A list with ``portion`` keys may be incomplete, so stop at its last key.
            last = min(full)
            yield from merged[: bisect_right(merged, last)]
            key = last + b"\0"

    def get_at(self, key: bytes, revision: int) -> KeyValue | None:
        kv = self.live.get(key) or self.dead.get(key)
        if kv is not None and kv.mod_revision > revision:
            older = self.older.get(key, ())
            at = bisect_right(older, revision, key=_mod_revision)
            kv = older[at - 1] if at else None
        return kv if kv is not None and kv.version else None

    def changes_from(self, start_revision: int) -> Iterator[KeyValue]:
        """Returns every change from ``start_revision`` on, in order. Raises CompactedError."""
        if start_revision < self.compact_revision:
            raise CompactedError(start_revision, self.compact_revision)
        changes = self.changes
        return changes.iter_range(changes.position_of_revision(start_revision), changes.end_position)

    def get_previous_version(self, change: KeyValue) -> KeyValue | None:
        """Returns the version before ``change``, or None if the key did not exist or that version is compacted."""
        return (
            None
            if change.mod_revision == self.compact_revision
            else self._version_before(change.key, change.mod_revision)
        )

    def _version_before(self, key: bytes, revision: int) -> KeyValue | None:
        """Returns the key's last version before ``revision``. Versions written in ``revision`` itself are
        skipped.
        """
        older = self.older.get(key)
        if older is None:
            return None
        at = bisect_left(older, revision, key=_mod_revision)
        prev = older[at - 1] if at else None
        return prev if prev is not None and prev.version else None

    # ---- compaction

    def compact(self, revision: int) -> None:
        """Makes revisions before ``revision`` unreadable. The memory is freed later by ``prune``.

        Raises CompactedError if the revision is already compacted, or FutureRevisionError if it does not
        exist yet.
        """
        if revision <= self.compact_revision:
            raise CompactedError(revision, self.compact_revision)
        if revision > self.revision:
            raise FutureRevisionError(revision, self.revision)
        self.compact_revision = revision

    @property
    def remaining_prune_work(self) -> int:
        """An estimate of the work that the ``prune`` method has left, measured in changes to examine."""
        if self._pruning is not None:
            return self._to_prune
        if self.base_revision == self.compact_revision:
            return 0
        return self._estimate_prune_work(self.compact_revision)

    def _estimate_prune_work(self, floor: int) -> int:
        changes = self.changes
        passed = changes.position_of_revision(floor + 1) - changes.position_of_revision(
            self.base_revision + 1
        )
        return passed + (len(self.live) + len(self.dead)) // _KEYS_PER_CHANGE

    def prune(self, limit: int) -> bool:
        """Frees the key versions that compaction made unreachable. Returns whether more work remains.

        ``limit`` bounds the work of one call, which examines about that many change log entries or four times
        as many keys.
        """
        if self._pruning is None:
            if self.base_revision == self.compact_revision:
                return False
            self._to_prune = self._estimate_prune_work(self.compact_revision)
            self._pruning = self._prune_to_revision(self.compact_revision)
        looked = 0
        for step in self._pruning:
            looked += step
            if looked >= limit:
                self._to_prune = max(0, self._to_prune - looked)
                return True
        self._pruning = None
        return self.base_revision != self.compact_revision

    def _prune_to_revision(self, floor: int) -> Iterator[int]:
        """Frees the history before revision ``floor``, in steps. Yields the amount of work done in each step.

        A compaction that happens meanwhile is left to the next call.
        """
        changes = self.changes
        passed = changes.iter_range(
            changes.position_of_revision(self.base_revision + 1), changes.position_of_revision(floor + 1)
        )
        changed: dict[bytes, None] = {}
        for some in iter_batches(passed, _PRUNE_BATCH_KEYS):
            changed.update(dict.fromkeys(map(_key, some)))
            yield _PRUNE_BATCH_KEYS // _CHANGES_PER_KEY
        for changed_key in changed:
            self._prune_key_revisions(changed_key, floor)
            yield 1
        # Collect the version that each key had just before ``floor``.
        bases: list[KeyValue] = []
        live, get_at = self.live, self.get_at
        # In a large keyspace, compress these old values. They may not be read for a long time.
        compress = self._compressor.compress if self.size_in_use >= COMPRESSION_THRESHOLD_BYTES else None
        keys = [*live, *self.dead]
        for at in range(0, len(keys), _PRUNE_BATCH_KEYS):
            portion = keys[at : at + _PRUNE_BATCH_KEYS]
            for key in portion:
                base = live.get(key)
                if base is None or base.mod_revision > floor:
                    base = get_at(key, floor)
                if base is not None and base.mod_revision < floor:
                    bases.append(base)
                    if compress is not None and compress(base):
                        yield _CHANGES_PER_COMPRESSION + len(base.content) // _COMPRESSED_BYTES_PER_CHANGE
            yield _PRUNE_BATCH_KEYS // _KEYS_PER_CHANGE
        self.bases = tuple(bases)
        self.base_revision = floor
        changes.drop_changes_before(changes.position_of_revision(floor))

    def _prune_key_revisions(self, key: bytes, floor: int) -> None:
        """Drops the key's versions that are not needed to read revision ``floor`` or later."""
        older = self.older.get(key)
        current = self.live.get(key)
        if current is None:
            current = self.dead.get(key)
            if current is not None and current.mod_revision <= floor:
                del self.dead[key]
                self._dead_index.mark_dirty(key)
                self.size -= len(key)
        if older is None:
            return
        if current is None or current.mod_revision <= floor:
            passed = len(older)
        else:
            passed = bisect_right(older, floor, key=_mod_revision) - 1
            if passed >= 0 and older[passed].version == 0:
                passed += 1  # the key was already deleted at revision ``floor``, so drop its tombstone too
        if passed <= 0:
            return
        self.size -= sum([len(kv.key) + len(kv.content) for kv in older[:passed]])
        if passed == len(older):
            del self.older[key]
        else:
            self.older[key] = older[passed:]

    # ---- snapshots

    def snapshot(self) -> KVSnapshot:
        """Returns a snapshot of all readable data. The data is shared, not copied."""
        return KVSnapshot(
            self.revision,
            self.compact_revision,
            self.base_revision,
            self.bases,
            self.changes.immutable_view(),
        )

    @classmethod
    def restore(cls, snapshot: KVSnapshot) -> KVStore:
        return run_to_completion(
            cls.restore_incrementally(snapshot, len(snapshot.bases) + len(snapshot.changes) + 1)
        )

    @classmethod
    def restore_incrementally(cls, snapshot: KVSnapshot, portion: int) -> Generator[None, None, KVStore]:
        """An incremental version of ``restore`` that yields after every ``portion`` key-value pairs and
        returns the store.
        """
        store = cls()
        store.revision = snapshot.revision
        store.compact_revision = snapshot.compact_revision
        store.base_revision = snapshot.base_revision
        store.bases = snapshot.bases
        live, dead, older = store.live, store.dead, store.older
        for bases in iter_batches(snapshot.bases, portion):
            live.update(zip(map(_key, bases), bases, strict=True))
            yield
        for changes in iter_batches(snapshot.changes, portion):
            store.changes.tail += changes
            store._replay_changes(changes)
            yield
        for kvs in iter_batches(live.values(), portion):
            store.size_in_use += sum([len(kv.key) + len(kv.content) for kv in kvs])
            yield
        store.size = store.size_in_use + sum(map(len, dead))
        for histories in iter_batches(older.values(), portion):
            store.size += sum([len(kv.key) + len(kv.content) for versions in histories for kv in versions])
            yield
        store._index = KeyIndex(live)
        store._dead_index = KeyIndex(dead)
        return store

    def _replay_changes(self, changes: Iterable[KeyValue]) -> None:
        """Applies the changes to the keyspace, in order."""
        live, dead, retire = self.live, self.dead, self._add_version_to_key_history
        for change in changes:
            key = change.key
            before = live.get(key)
            if change.version:
                live[key] = change
                if before is None:
                    before = dead.pop(key, None)
            elif before is not None:
                del live[key]
                dead[key] = change
            if before is not None:
                retire(before)
