"""Converts between the buckets of etcd's database and this store's ``StateSnapshot``.

Follows etcd's ``server/storage/schema`` and ``mvcc``. Reads files from etcd 3.4, 3.5 and 3.6, and writes the
3.5 format.

The ``key`` bucket holds all versions of all keys. Each is stored under its 17-byte revision: the main
revision, ``_`` and the sub-revision. A tombstone adds a trailing ``t``.

The ``meta`` bucket holds two compaction revisions. Reads below ``scheduledCompactRev`` are rejected. Versions
below ``finishedCompactRev`` have been deleted.

Users and roles are not imported, because this store has no authentication. Members are not imported, because
a restored store gets new ones. Each lease restarts with its full TTL, so it never expires early.
"""

import heapq
from collections.abc import Callable, Collection, Generator, Iterator, Mapping, Sequence
from itertools import chain
from operator import attrgetter
from struct import Struct as Layout
from typing import Any, Final

import msgspec

from kube.base.wire.protowire import WireError, to_signed
from kube.etcd.backup.bolt.reader import BoltDatabase, Bucket
from kube.etcd.backup.bolt.writer import ELEMENTS_PER_YIELD, BucketToWrite
from kube.etcd.backup.key_values import (
    decode_key_value,
    decode_protobuf_fields,
    encode_int_field,
    encode_key_value,
    encoded_key_value_size,
    get_int_field,
)
from kube.store.administration import Alarm, AlarmType, MemberInfo
from kube.store.apply import StateSnapshot
from kube.store.kv import KeyValue
from kube.store.lease import LeaseSnapshot
from kube.store.mvcc.kvstore import NEVER_COMPACTED, KVSnapshot
from kube.store.raft.messages import ConfState, RaftSnapshot

CLUSTER_VERSION: Final = b"3.5.0"
KEY: Final = b"key"
_META: Final = b"meta"
_FINISHED_COMPACT_KEY: Final = b"finishedCompactRev"
_SCHEDULED_COMPACT_KEY: Final = b"scheduledCompactRev"
_REVISION: Final = Layout(">QcQ")
_TOMBSTONE: Final = b"t"
_UINT64_LAYOUT: Final = Layout(">Q")
_MAX_INT64: Final = (1 << 63) - 1
_SORT_BATCH_SIZE: Final = 2048
"""A long list is sorted in chunks of this size, so that other work can run between chunks."""


class SchemaError(Exception):
    """The file is a bbolt database, but its contents are not valid etcd data."""


class AuthSummary(msgspec.Struct, frozen=True):
    """The number of users and roles in a backup, and whether authentication was ``enabled``."""

    enabled: bool
    users: int
    roles: int


class EtcdState(msgspec.Struct, frozen=True):
    """The contents of an etcd database. ``state`` does not include the list of cluster members."""

    state: StateSnapshot
    users: AuthSummary


# ---- Encoding etcd's buckets


class _InMemoryBucket:
    """A bucket with its entries in memory."""

    def __init__(self, name: bytes, entries: Sequence[tuple[bytes, bytes]] = ()) -> None:
        self.name = name
        self._entries = sorted(entries)

    def iter_key_and_value_sizes(self) -> Iterator[tuple[int, int]]:
        return ((len(key), len(value)) for key, value in self._entries)

    def items(self) -> Iterator[tuple[bytes, bytes]]:
        return iter(self._entries)


class _KeyBucket:
    """The bbolt bucket named ``key``, in which etcd stores every version of every key, ordered by revision.
    Changes within one revision keep their order.
    """

    name = KEY

    def __init__(self, bases: Sequence[KeyValue], changes: Collection[KeyValue]) -> None:
        self._bases = bases
        self._changes = changes

    def iter_key_and_value_sizes(self) -> Iterator[tuple[int, int]]:
        for kv in chain(self._bases, self._changes):
            if kv.version:
                yield _REVISION.size, encoded_key_value_size(kv)
            else:
                yield _REVISION.size + len(_TOMBSTONE), encoded_key_value_size(_make_tombstone(kv.key))

    def items(self) -> Iterator[tuple[bytes, bytes]]:
        last = sub = 0
        for kv in chain(self._bases, self._changes):
            revision = kv.mod_revision
            sub = sub + 1 if revision == last else 0
            last = revision
            key = _REVISION.pack(revision, b"_", sub)
            if kv.version:
                yield key, encode_key_value(kv)
            else:
                yield key + _TOMBSTONE, encode_key_value(_make_tombstone(kv.key))


def _make_tombstone(key: bytes, revision: int = 0) -> KeyValue:
    return KeyValue(key, b"", 0, revision, 0, 0)


class _LeaseBucket:
    name = b"lease"

    def __init__(self, leases: Sequence[LeaseSnapshot]) -> None:
        self._leases = leases

    def iter_key_and_value_sizes(self) -> Iterator[tuple[int, int]]:
        return ((len(key), len(value)) for key, value in self.items())

    def items(self) -> Iterator[tuple[bytes, bytes]]:
        """Yields (lease ID, encoded ``leasepb.Lease``) pairs."""
        for lease in self._leases:
            yield (
                _UINT64_LAYOUT.pack(lease.id % (1 << 64)),
                encode_int_field(1, lease.id) + encode_int_field(2, lease.ttl),
            )


def build_buckets(
    snapshot: RaftSnapshot, state: StateSnapshot
) -> Generator[None, None, tuple[BucketToWrite, ...]]:
    """Returns the buckets of etcd's bbolt database for a snapshot, sorted by name.

    This generator yields periodically while it sorts keys and leases, so that the caller can run other work.
    """
    bases = yield from sort_incrementally(state.kv.bases, attrgetter("mod_revision", "key"))
    leases = yield from sort_incrementally(state.leases, lambda lease: lease.id % (1 << 64))
    return (
        _InMemoryBucket(
            b"alarm",
            [
                (encode_int_field(1, each.member) + encode_int_field(2, each.type), b"")
                for each in state.alarms
            ],
        ),
        _InMemoryBucket(b"auth", [(b"authRevision", _UINT64_LAYOUT.pack(1))]),
        _InMemoryBucket(b"authRoles"),
        _InMemoryBucket(b"authUsers"),
        _InMemoryBucket(b"cluster", [(b"clusterVersion", CLUSTER_VERSION)]),
        _KeyBucket(bases, state.kv.changes),
        _LeaseBucket(leases),
        _InMemoryBucket(b"members", [(b"%x" % each.id, _encode_member(each)) for each in state.members]),
        _InMemoryBucket(b"members_removed", [(b"%x" % each, b"removed") for each in state.removed_members]),
        _InMemoryBucket(_META, _build_meta_bucket_key_values(snapshot, state.kv)),
    )


def sort_incrementally[T](items: Sequence[T], key: Callable[[T], Any]) -> Generator[None, None, list[T]]:
    """Returns the sorted items. Yields every few milliseconds so that the caller can do other work."""
    runs: list[list[T]] = []
    for at in range(0, len(items), _SORT_BATCH_SIZE):
        runs.append(sorted(items[at : at + _SORT_BATCH_SIZE], key=key))
        yield
    if len(runs) == 1:
        return runs[0]
    found: list[T] = []
    for item in heapq.merge(*runs, key=key):
        found.append(item)
        if not len(found) % ELEMENTS_PER_YIELD:
            yield
    return found


def _build_meta_bucket_key_values(snapshot: RaftSnapshot, kv: KVSnapshot) -> list[tuple[bytes, bytes]]:
    found = [
        (b"confState", _encode_conf_state(snapshot.conf)),
        (b"consistent_index", _UINT64_LAYOUT.pack(snapshot.index)),
        (b"term", _UINT64_LAYOUT.pack(snapshot.term)),
    ]
    for name, revision in (
        (_FINISHED_COMPACT_KEY, kv.base_revision),
        (_SCHEDULED_COMPACT_KEY, kv.compact_revision),
    ):
        if revision != NEVER_COMPACTED:
            found.append((name, _REVISION.pack(revision, b"_", 0)))
    return found


def _encode_conf_state(conf: ConfState) -> bytes:
    """Encodes ``raftpb.ConfState`` as JSON, the way Go does."""
    learners = {"learners": conf.learners} if conf.learners else {}
    return msgspec.json.encode({"voters": conf.voters, **learners, "auto_leave": False})


def _encode_member(member: MemberInfo) -> bytes:
    """Encodes a member as JSON, in the format of etcd's Go type ``membership.Member``."""
    found: dict[str, object] = {"id": member.id, "peerURLs": member.peer_urls}
    if member.is_learner:
        found["isLearner"] = True
    if member.name:
        found["name"] = member.name
    if member.client_urls:
        found["clientURLs"] = member.client_urls
    return msgspec.json.encode(found)


# ---- Decoding etcd's buckets


def read_etcd_state(database: BoltDatabase) -> EtcdState:
    """Reads the store's state from an etcd database. Raises CorruptFileError or SchemaError."""
    buckets = dict(database.buckets())
    for needed in (KEY, _META):
        if needed not in buckets:
            raise SchemaError(f"the file has no bucket {needed.decode()!r}, so etcd did not write it")
    leases = tuple(map(_parse_lease, _iter_bucket_entries(buckets, b"lease")))
    kv = _read_key_space(buckets[KEY], _read_compact_revision(buckets[_META]))
    state = StateSnapshot(
        _detach_keys_from_missing_leases(kv, {lease.id: None for lease in leases}),
        leases,
        tuple(sorted(map(_parse_alarm, _iter_bucket_entries(buckets, b"alarm")))),
    )
    users = AuthSummary(
        dict(_iter_bucket_entries(buckets, b"auth")).get(b"authEnabled") == b"\x01",
        sum(1 for _ in _iter_bucket_entries(buckets, b"authUsers")),
        sum(1 for _ in _iter_bucket_entries(buckets, b"authRoles")),
    )
    return EtcdState(state, users)


def _iter_bucket_entries(buckets: dict[bytes, Bucket], name: bytes) -> Iterator[tuple[bytes, bytes]]:
    """Yields a bucket's entries, or nothing if the file comes from an etcd version without that bucket."""
    bucket = buckets.get(name)
    if bucket is not None:
        for key, value in bucket.items():
            yield key, bytes(value)


def _read_compact_revision(meta: Bucket) -> int:
    """Returns the compacted revision. A compaction that was scheduled but not finished counts as done."""
    found = NEVER_COMPACTED
    for name, value in meta.items():
        if name in {_FINISHED_COMPACT_KEY, _SCHEDULED_COMPACT_KEY}:
            revision, tombstone = parse_revision_key(bytes(value), name.decode())
            if tombstone:
                raise SchemaError(f"{name.decode()} is the revision of a deletion")
            found = max(found, revision)
    return found


def parse_revision_key(key: bytes, place: str = "a key") -> tuple[int, bool]:
    """Parses a key of the ``key`` bucket. Returns the main revision and whether it is a tombstone. Raises
    SchemaError.
    """
    size = _REVISION.size
    if len(key) not in {size, size + 1} or key[size:] not in {b"", _TOMBSTONE}:
        raise SchemaError(f"{place} is {key[:32].hex()}, which is not a revision")
    main, separator, sub = _REVISION.unpack_from(key)
    if separator != b"_" or main > _MAX_INT64 or sub > _MAX_INT64:
        raise SchemaError(f"{place} is {key.hex()}, which is not a revision")
    return main, len(key) > size


def _read_key_space(bucket: Bucket, floor: int) -> KVSnapshot:
    """Reads the key space at the latest revision, with its history since the compacted revision ``floor``."""
    bases: dict[bytes, KeyValue] = {}
    changes: list[KeyValue] = []
    revision = 1
    for place, value in bucket.items():
        revision, deleted = parse_revision_key(place)
        kv = _parse_key_value(place, bytes(value), revision, deleted=deleted)
        if revision >= floor:
            changes.append(kv)
        if revision <= floor:
            if deleted or revision == floor:
                bases.pop(kv.key, None)
            else:
                bases[kv.key] = kv
    return KVSnapshot(max(revision, floor), floor, floor, tuple(bases.values()), tuple(changes))


def _detach_keys_from_missing_leases(kv: KVSnapshot, leases: Mapping[int, None]) -> KVSnapshot:
    """Detaches keys from leases that do not exist, as etcd does at startup ("failed to attach a lease")."""
    last = {each.key: each for each in chain(kv.bases, kv.changes)}
    lost = {each: None for each in last.values() if each.lease and each.lease not in leases}
    if not lost:
        return kv

    def clear_leases(versions: Collection[KeyValue]) -> tuple[KeyValue, ...]:
        return tuple(msgspec.structs.replace(each, lease=0) if each in lost else each for each in versions)

    return msgspec.structs.replace(kv, bases=clear_leases(kv.bases), changes=clear_leases(kv.changes))


def _parse_key_value(place: bytes, value: bytes, revision: int, *, deleted: bool) -> KeyValue:
    try:
        kv = decode_key_value(value)
    except WireError as error:
        raise SchemaError(f"the value of revision {place.hex()} can't be read: {error}") from None
    if not kv.key:
        raise SchemaError(f"revision {place.hex()} has no key")
    if deleted:
        return _make_tombstone(kv.key, revision)
    if kv.mod_revision != revision or not 0 < kv.create_revision <= revision or kv.version < 1:
        raise SchemaError(
            f"revision {place.hex()} contains version {kv.version} of revision {kv.mod_revision}, created "
            f"in {kv.create_revision}"
        )
    return kv


def _parse_lease(entry: tuple[bytes, bytes]) -> LeaseSnapshot:
    key, value = entry
    try:
        fields = decode_protobuf_fields(value)
        found = LeaseSnapshot(to_signed(get_int_field(fields, 1)), to_signed(get_int_field(fields, 2)))
    except WireError as error:
        raise SchemaError(f"the lease {key.hex()} can't be read: {error}") from None
    if not found.id or key != _UINT64_LAYOUT.pack(found.id % (1 << 64)) or found.ttl < 1:
        raise SchemaError(f"the lease {key.hex()} has the ID {found.id:x} and a TTL of {found.ttl}")
    return found


def _parse_alarm(entry: tuple[bytes, bytes]) -> Alarm:
    key, _ = entry
    try:
        fields = decode_protobuf_fields(key)
        return Alarm(get_int_field(fields, 1), AlarmType(get_int_field(fields, 2)))
    except ValueError as error:
        raise SchemaError(f"the alarm {key.hex()} can't be read: {error}") from None
