"""The key space of one replica: the current and the earlier versions of every key, and their revisions.

It behaves like etcd's mvcc: a revision for each write transaction, versions that start at 1 again when a key
is created again, tombstones, and reads at every revision that is not compacted. No code here waits or reads a
clock.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Collection, Generator, Iterable, Iterator, Mapping, Sequence
from itertools import islice
from operator import attrgetter
from typing import TypeVar

import msgspec

from kube.store.errors import CompactedError, FutureRevisionError
from kube.store.kv import ALL_KEYS_END, KeyValue
from kube.store.mvcc.change_log import ChangeLog
from kube.store.mvcc.compression import Compressor
from kube.store.mvcc.key_index import KeyIndex

NEVER_COMPACTED = -1
"""The compacted revision of a new store, as in etcd: revision 0 can be compacted once."""
_PORTION = 64
"""The number of keys that pruning looks at in one step."""
_KEYS_OF_A_CHANGE = 4
"""Looking at this many keys takes about as long as pruning one change."""
_CHANGES_OF_A_KEY = 16
"""Pruning a key takes as long as looking at so many changes."""
_FEW = 8
"""More older versions of a key are a list, because each addition to a tuple copies it."""
_CHANGES_OF_A_COMPRESSION = 12
"""Pruning this many changes takes about as long as compressing one value."""
COMPRESSED_FROM = 64 << 20
"""The size in use from which on the values that are older than the history are compressed."""

# The measured bytes of memory in addition to keys and values: for a version with its revision, for its place
# among the changes, for a key with older versions, and for a tombstone's place in ``dead``.
_VERSION_BYTES = 96
_PLACE_BYTES = 8
_OLDER_BYTES = 160
_DEAD_BYTES = 60

_key: Callable[[KeyValue], bytes] = attrgetter("key")
_mod_revision: Callable[[KeyValue], int] = attrgetter("mod_revision")

Change = tuple[KeyValue, KeyValue | None]
"""The new version of a key (a tombstone has version 0), and the version before it."""


T = TypeVar("T")


def finished(steps: Generator[None, None, T]) -> T:
    """Run all steps and return their result."""
    while True:
        try:
            next(steps)
        except StopIteration as end:
            made: T = end.value
            return made


def portions(items: Iterable[T], size: int) -> Iterator[list[T]]:
    """Split an iterable into lists. It must not change in the meantime."""
    rest = iter(items)
    while portion := list(islice(rest, size)):
        yield portion


class KVSnapshot(msgspec.Struct, frozen=True):
    """A key space as of ``revision``. It shares its parts with the store that it was taken from.

    ``changes`` contains every change from ``base_revision`` on, in order, and ``bases`` the versions that
    were current at ``base_revision`` but written before it. Both together give the current content.
    ``base_revision`` is the compacted revision, or an earlier one while pruning is not finished.
    """

    revision: int
    compact_revision: int
    base_revision: int = NEVER_COMPACTED
    bases: Sequence[KeyValue] = ()
    changes: Collection[KeyValue] = ()


class KVStore:
    """``revision`` starts at 1, as in etcd.

    A transaction increments it before its first write, and all its writes belong to the new revision.
    """

    def __init__(self) -> None:
        self.revision = 1
        self.compact_revision = NEVER_COMPACTED
        self.live: dict[bytes, KeyValue] = {}
        """The current version of each key that exists."""
        self.dead: dict[bytes, KeyValue] = {}
        """The tombstone of each key that does not exist now but did after the compacted revision."""
        self.older: dict[bytes, Sequence[KeyValue]] = {}
        """The versions and tombstones before those in ``live`` and ``dead``, in ascending order; see ``_retire``."""
        self.changes = ChangeLog()
        """All changes from the base revision on, in order."""
        self.base_revision = NEVER_COMPACTED
        """The compacted revision up to which pruning is complete."""
        self.bases: Sequence[KeyValue] = ()
        """The versions that were current at the base revision but written before it. Never modified."""
        self.journal: list[Change] | None = None
        """The changes that watches have not seen yet, or None while there are no watches."""
        self.size = 0
        """The size in bytes of all keys and values with their history."""
        self.size_in_use = 0
        """The size in bytes of the existing keys and their current values."""
        self.twins: Mapping[bytes, KeyValue] | None = None
        """The current versions of another replica in this process, which usually makes each write first. Equal
        versions are shared with it, which saves 88 bytes for each key and replica: two thirds of a further replica in
        ``kube bench store/memory``."""
        self._index = KeyIndex(self.live)
        self._dead_index = KeyIndex(self.dead)
        self._compressor = Compressor()
        self._pruning: Iterator[int] | None = None
        self._to_prune = 0

    def history_bytes(self, replicas: int = 1) -> int:
        """The memory for the history in ``replicas`` of one process, which share keys, values and versions."""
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
                self._index.touch(key)
            if key in self.dead:
                self._bury(key)
        else:
            self.size_in_use += len(value) - len(prev.content)
            self._retire(prev)
        self.live[key] = kv
        self.changes.tail.append(kv)
        if self.journal is not None:
            is_first = prev is not None and prev.mod_revision != revision
            self.journal.append((kv, prev if is_first else self._before(key, revision)))
        return prev

    def _retire(self, kv: KeyValue) -> None:
        """Add the last current version of a key to its older ones.

        A few versions are a tuple, which the garbage collector need not look at, as most keys have only a few.
        """
        older = self.older.get(kv.key)
        if older is None:
            self.older[kv.key] = (kv,)
        elif type(older) is list:
            older.append(kv)
        else:
            self.older[kv.key] = (*older, kv) if len(older) < _FEW else [*older, kv]

    def _bury(self, key: bytes) -> None:
        """Move the tombstone of a key that is created again to its older versions."""
        self._retire(self.dead.pop(key))
        self._dead_index.touch(key)

    def delete(self, key: bytes) -> KeyValue | None:
        """Returns the deleted version, or None if the key did not exist."""
        prev = self.live.pop(key, None)
        if prev is None:
            return None
        tombstone = KeyValue(key, b"", 0, self.revision, 0, 0)
        self._index.touch(key)
        self.dead[key] = tombstone
        self._dead_index.touch(key)
        self._retire(prev)
        self.changes.tail.append(tombstone)
        self.size_in_use -= len(key) + len(prev.content)
        self.size += len(key)
        if self.journal is not None:
            self.journal.append((tombstone, self._before(key, self.revision)))
        return prev

    # ---- reads

    def check_revision(self, revision: int) -> None:
        """Raises CompactedError or FutureRevisionError for an unreadable revision. 0 is the current one."""
        if revision > self.revision:
            raise FutureRevisionError(revision, self.revision)
        if 0 < revision < self.compact_revision:
            raise CompactedError(revision, self.compact_revision)

    def count(self, key: bytes, range_end: bytes, revision: int = 0) -> int:
        if 0 < revision < self.revision:
            return self._count_at(key, range_end, revision)
        if not range_end:
            return int(key in self.live)
        return self._index.count_between(key, range_end)

    def _count_at(self, key: bytes, range_end: bytes, revision: int) -> int:
        """Start from the current count and undo the changes since, unless reading the range is less work."""
        changes = self.changes
        first = changes.position(revision + 1)
        count = self.count(key, range_end)
        if changes.end - first > count or not range_end:
            return len(self._range_at(key, range_end, revision, 0))
        since = {kv.key: None for kv in changes.between(first, changes.end)}
        for each in since:
            if key <= each and (range_end == ALL_KEYS_END or each < range_end):
                count += (self.get_at(each, revision) is not None) - (each in self.live)
        return count

    def keys(self, key: bytes, range_end: bytes) -> list[bytes]:
        if not range_end:
            return [key] if key in self.live else []
        return self._index.between(key, range_end)

    def range(self, key: bytes, range_end: bytes, revision: int = 0, limit: int = 0) -> list[KeyValue]:
        """The versions in the range at ``revision``, sorted by key. A ``limit`` of 0 returns all."""
        if 0 < revision < self.revision:
            return self._range_at(key, range_end, revision, limit)
        if not range_end:
            kv = self.live.get(key)
            return [] if kv is None else [kv]
        if limit:
            keys = self._index.first_between(key, range_end, limit)
        else:
            keys = self._index.between(key, range_end)
        return list(map(self.live.__getitem__, keys))

    def _range_at(self, key: bytes, range_end: bytes, revision: int, limit: int) -> list[KeyValue]:
        keys: Iterable[bytes] = [key]
        if range_end:
            keys = self._known_between(key, range_end, limit or max(1, len(self.live) + len(self.dead)))
        found: list[KeyValue] = []
        for each in keys:
            kv = self.get_at(each, revision)
            if kv is not None:
                found.append(kv)
                if len(found) == limit:
                    break
        return found

    def _known_between(self, key: bytes, range_end: bytes, portion: int) -> Iterator[bytes]:
        """The sorted keys in the range that exist now or did after the compacted revision."""
        while True:
            live = self._index.first_between(key, range_end, portion)
            gone = self._dead_index.first_between(key, range_end, portion)
            full = [keys[-1] for keys in (live, gone) if len(keys) == portion]
            merged = live
            if gone:
                merged = live + gone
                merged.sort()
            if not full:
                yield from merged
                return
            last = min(full)  # the other index may have more keys after this one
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
        """Every change from ``start_revision`` on, in order. Raises CompactedError."""
        if start_revision < self.compact_revision:
            raise CompactedError(start_revision, self.compact_revision)
        changes = self.changes
        return changes.between(changes.position(start_revision), changes.end)

    def get_before(self, change: KeyValue) -> KeyValue | None:
        """The version before ``change``, or None if the key was absent or that version is compacted."""
        return (
            None
            if change.mod_revision == self.compact_revision
            else self._before(change.key, change.mod_revision)
        )

    def _before(self, key: bytes, revision: int) -> KeyValue | None:
        """The version before a change of ``revision``, whose transaction may have written the key twice."""
        older = self.older.get(key)
        if older is None:
            return None
        at = bisect_left(older, revision, key=_mod_revision)
        prev = older[at - 1] if at else None
        return prev if prev is not None and prev.version else None

    # ---- compaction

    def compact(self, revision: int) -> None:
        """Refuse reads below ``revision`` from now on. ``prune`` frees the memory.

        Raises CompactedError if that revision is already compacted, and FutureRevisionError.
        """
        if revision <= self.compact_revision:
            raise CompactedError(revision, self.compact_revision)
        if revision > self.revision:
            raise FutureRevisionError(revision, self.revision)
        self.compact_revision = revision

    @property
    def unpruned(self) -> int:
        """The number of changes that ``prune`` still has to look at. Four keys count as one change."""
        if self._pruning is not None:
            return self._to_prune
        if self.base_revision == self.compact_revision:
            return 0
        return self._prunable(self.compact_revision)

    def _prunable(self, floor: int) -> int:
        changes = self.changes
        passed = changes.position(floor + 1) - changes.position(self.base_revision + 1)
        return passed + (len(self.live) + len(self.dead)) // _KEYS_OF_A_CHANGE

    def prune(self, limit: int) -> bool:
        """Free the versions that compaction made unreachable. Returns whether more is left to do.

        One call looks at about ``limit`` changes, or four times as many keys.
        """
        if self._pruning is None:
            if self.base_revision == self.compact_revision:
                return False
            self._to_prune = self._prunable(self.compact_revision)
            self._pruning = self._prune_to(self.compact_revision)
        looked = 0
        for step in self._pruning:
            looked += step
            if looked >= limit:
                self._to_prune = max(0, self._to_prune - looked)
                return True
        self._pruning = None
        return self.base_revision != self.compact_revision

    def _prune_to(self, floor: int) -> Iterator[int]:
        """Remove unreadable versions, collect the bases for new snapshots, and drop the old changes.

        The bases of a large key space are compressed. They may not be written or read again for a long time.

        If the store is compacted again in the meantime, that revision is pruned afterwards.
        """
        changes = self.changes
        passed = changes.between(changes.position(self.base_revision + 1), changes.position(floor + 1))
        changed: dict[bytes, None] = {}
        for some in portions(passed, _PORTION):
            changed.update(dict.fromkeys(map(_key, some)))
            yield _PORTION // _CHANGES_OF_A_KEY
        for changed_key in changed:
            self._prune_key(changed_key, floor)
            yield 1
        bases: list[KeyValue] = []
        live, get_at = self.live, self.get_at
        compress = self._compressor.compress if self.size_in_use >= COMPRESSED_FROM else None
        keys = [*live, *self.dead]
        for at in range(0, len(keys), _PORTION):
            portion = keys[at : at + _PORTION]
            compressed = 0
            for key in portion:
                base = live.get(key)
                if base is None or base.mod_revision > floor:
                    base = get_at(key, floor)
                if base is not None and base.mod_revision < floor:
                    bases.append(base)
                    if compress is not None and compress(base):
                        compressed += 1
            yield _PORTION // _KEYS_OF_A_CHANGE + compressed * _CHANGES_OF_A_COMPRESSION
        self.bases = tuple(bases)
        self.base_revision = floor
        changes.drop_before(changes.position(floor))

    def _prune_key(self, key: bytes, floor: int) -> None:
        """Keep the newest version that is not above ``floor`` and all that are above it."""
        older = self.older.get(key)
        current = self.live.get(key)
        if current is None:
            current = self.dead.get(key)
            if current is not None and current.mod_revision <= floor:
                del self.dead[key]
                self._dead_index.touch(key)
                self.size -= len(key)
        if older is None:
            return
        if current is None or current.mod_revision <= floor:
            passed = len(older)
        else:
            passed = bisect_right(older, floor, key=_mod_revision) - 1
            if passed >= 0 and older[passed].version == 0:
                passed += 1  # without a version before it, a tombstone is not needed
        if passed <= 0:
            return
        self.size -= sum([len(kv.key) + len(kv.content) for kv in older[:passed]])
        if passed == len(older):
            del self.older[key]
        else:
            self.older[key] = older[passed:]

    # ---- snapshots

    def snapshot(self) -> KVSnapshot:
        """All data that can be read, shared instead of copied."""
        return KVSnapshot(
            self.revision, self.compact_revision, self.base_revision, self.bases, self.changes.freeze()
        )

    @classmethod
    def restore(cls, snapshot: KVSnapshot) -> "KVStore":
        return finished(cls.restoring(snapshot, len(snapshot.bases) + len(snapshot.changes) + 1))

    @classmethod
    def restoring(cls, snapshot: KVSnapshot, portion: int) -> Generator[None, None, "KVStore"]:
        """``restore`` in steps of ``portion`` key values. The generator returns the store."""
        store = cls()
        store.revision = snapshot.revision
        store.compact_revision = snapshot.compact_revision
        store.base_revision = snapshot.base_revision
        store.bases = snapshot.bases
        live, dead, older = store.live, store.dead, store.older
        for bases in portions(snapshot.bases, portion):
            live.update(zip(map(_key, bases), bases, strict=True))
            yield
        for changes in portions(snapshot.changes, portion):
            store.changes.tail += changes
            store._replay(changes)
            yield
        for kvs in portions(live.values(), portion):
            store.size_in_use += sum([len(kv.key) + len(kv.content) for kv in kvs])
            yield
        store.size = store.size_in_use + sum(map(len, dead))
        for histories in portions(older.values(), portion):
            store.size += sum([len(kv.key) + len(kv.content) for versions in histories for kv in versions])
            yield
        store._index = KeyIndex(live)
        store._dead_index = KeyIndex(dead)
        return store

    def _replay(self, changes: Iterable[KeyValue]) -> None:
        """Apply the changes to the current content."""
        live, dead, retire = self.live, self.dead, self._retire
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
