"""Hashes a keyspace at a revision, so that replicas can compare their data (etcd's HashKV).

The hash is computed on demand from the stored data, so that it detects memory corruption. It is the sum of
the hashes of all key versions, so their order does not matter.
"""

from struct import Struct
from zlib import crc32

from kube.store.administration import HashKV
from kube.store.errors import CompactedError, FutureRevisionError
from kube.store.kv import KeyValue
from kube.store.mvcc.kvstore import KVStore

STEP = 1 << 20
"""The number of bytes hashed per step, chosen to block the event loop for at most about two milliseconds."""
_VERSION_WORK = 1024
"""The fixed cost of hashing one key version, counted as bytes toward ``STEP``."""
_MASK = (1 << 64) - 1

_header = Struct("<qqqqQ").pack


def _hash_version(kv: KeyValue) -> int:
    """Returns a 64-bit hash of one key version: a CRC, mixed nonlinearly so that two errors don't cancel out
    when hashes are summed.
    """
    head = crc32(_header(kv.create_revision, kv.mod_revision, kv.version, kv.lease, len(kv.key)))
    body = crc32(kv.value, crc32(kv.key, head))
    return (body + 0x9E3779B9) * (body ^ 0x85EBCA6B)


class IncrementalKeySpaceHasher:
    """Incrementally hashes all key versions and tombstones that are readable between the compact revision and
    ``revision``.

    Call ``step`` until it returns the result. Writes between steps are allowed; a compaction restarts the
    hashing.
    """

    def __init__(self, kv: KVStore, revision: int = 0) -> None:
        """A ``revision`` of 0 means the current revision. Raises CompactedError or FutureRevisionError."""
        self._kv = kv
        self.revision = revision if revision > 0 else kv.revision
        self._reset()

    def _reset(self) -> None:
        kv = self._kv
        if self.revision > kv.revision:
            raise FutureRevisionError(self.revision, kv.revision)
        if self.revision < kv.compact_revision:
            raise CompactedError(self.revision, kv.compact_revision)
        self._compact_revision = kv.compact_revision
        self._sum = 0
        self._keys: list[bytes] = []
        """The keys whose value at the compact revision has not been hashed yet."""
        self._changes = 0
        """How many of the changes since the last compaction have been hashed."""
        if kv.compact_revision > 0:
            self._keys.extend(kv.live)
            self._keys.extend(kv.dead)

    def step(self, work: int = STEP) -> HashKV | None:
        """Hashes the next batch. Returns the result when finished, otherwise None.

        ``work`` limits how many bytes this step hashes. Raises CompactedError if ``revision`` has been
        compacted since the last step.
        """
        if self._kv.compact_revision != self._compact_revision:
            self._reset()
        work = self._hash_values_at_compact_revision(work)
        if work <= 0 or not self._hash_changes(work):
            return None
        total = self._sum
        return HashKV((total ^ total >> 32) & 0xFFFFFFFF, self.revision, self._compact_revision)

    def _hash_values_at_compact_revision(self, work: int) -> int:
        """Hashes each key's value as of the last compaction. Stops when the ``work`` budget is used up, and
        returns the remaining budget.
        """
        kv, keys, floor = self._kv, self._keys, self._compact_revision
        live, total = kv.live, self._sum
        while keys and work > 0:
            key = keys.pop()
            base = live.get(key)
            if base is None or base.mod_revision > floor:
                base = kv.get_at(key, floor)
            if base is not None:
                total += _hash_version(base)
                work -= len(base.content)
            work -= _VERSION_WORK
        self._sum = total & _MASK
        return work

    def _hash_changes(self, work: int) -> bool:
        """Hashes more of the changes made after the compact revision, until the ``work`` budget is used up.
        Returns whether all changes have been hashed.
        """
        changes, total = self._kv.changes, self._sum
        first = changes.position_of_revision(self._compact_revision + 1) + self._changes
        end = changes.position_of_revision(self.revision + 1)
        added = 0
        for change in changes.iter_range(first, end):
            total += _hash_version(change)
            added += 1
            work -= len(change.content) + _VERSION_WORK
            if work <= 0:
                break
        self._changes += added
        self._sum = total & _MASK
        return first + added == end


def hash_kv(kv: KVStore, revision: int = 0) -> HashKV:
    """Computes the whole hash in one call. Raises CompactedError or FutureRevisionError."""
    making = IncrementalKeySpaceHasher(kv, revision)
    while (made := making.step()) is None:
        pass
    return made
