"""A segment of the write-ahead log: its file name, its header and its records."""

import re
import zlib

import msgspec

from kube.store import codec
from kube.store.codec import StoredEntry
from kube.store.raft.messages import ConfState, Entry, HardState, RaftSnapshot
from kube.store.repair import decode_or_repair
from kube.store.wal.record import DamagedFileError

_NAME = re.compile(r"([0-9a-f]{16})-([0-9a-f]{16})\.wal")


class WalIdentity(msgspec.Struct, frozen=True):
    """Identifies the store and member that a log belongs to. ``format`` is the format version of all files in
    the directory.
    """

    cluster_id: int
    member_id: int
    format: int = codec.FORMAT


class SegmentHeader(msgspec.Struct, frozen=True):
    """A segment's first record.

    - ``sequence``: the segment's number.
    - ``first_index``, ``hard_state``: the next entry index and the hard state when the segment was created.
    - ``salt``: is mixed into the CRC of all later records.
    """

    identity: WalIdentity
    sequence: int
    first_index: int
    salt: int
    hard_state: HardState = HardState()


class SnapshotMarkerRecord(msgspec.Struct, frozen=True, array_like=True):
    """A log record that says a snapshot has replaced all earlier entries. It is written only once the
    snapshot is on disk.
    """

    index: int
    term: int
    conf: ConfState = ConfState()


class WalWriteBatch(msgspec.Struct, frozen=True, array_like=True):
    """The data that Raft asks to persist in one step (one ``Ready``). It always includes the term, vote and
    commit index. Recovery applies ``snapshot`` before ``entries``.
    """

    term: int
    vote: int
    commit: int
    entries: list[Entry]
    snapshot: SnapshotMarkerRecord | None = None

    @property
    def hard_state(self) -> HardState:
        return HardState(self.term, self.vote, self.commit)


class _StoredBatch(msgspec.Struct, frozen=True, array_like=True):
    term: int
    vote: int
    commit: int
    entries: list[StoredEntry]
    snapshot: SnapshotMarkerRecord | None = None


_encode = msgspec.msgpack.Encoder().encode
_decode_header = msgspec.msgpack.Decoder(SegmentHeader).decode
_batch_decoder = msgspec.msgpack.Decoder(_StoredBatch)


def segment_name(sequence: int, first_index: int) -> str:
    return f"{sequence:016x}-{first_index:016x}.wal"


def parse_segment_name(name: str) -> tuple[int, int] | None:
    """Returns the sequence number and first index from a segment's file name, or None for any other file."""
    match = _NAME.fullmatch(name)
    return None if match is None else (int(match[1], 16), int(match[2], 16))


def encode_header(header: SegmentHeader) -> bytes:
    return _encode(header)


def decode_header(file: str, payload: memoryview) -> SegmentHeader:
    """Raises DamagedFileError if the header can't be decoded."""
    try:
        return _decode_header(payload)
    except msgspec.DecodeError as error:
        raise DamagedFileError(file, 0, f"its header can't be read: {error}") from None


def encode_batch(batch: WalWriteBatch) -> bytes:
    """Raises CodecError if an entry's payload can't be encoded."""
    try:
        return _encode(batch)
    except codec.UNENCODABLE as error:
        raise codec.CodecError(f"a log entry has invalid data: {error}") from None


def decode_batch(file: str, offset: int, payload: memoryview) -> WalWriteBatch:
    """Decodes a log record whose CRC has already been checked. Raises DamagedFileError."""
    try:
        stored = decode_or_repair(_batch_decoder, payload)
    except (msgspec.DecodeError, RecursionError) as error:
        # The CRC is valid, so another program must have written this record.
        raise DamagedFileError(file, offset, f"a record can't be read: {error}") from None
    entries = codec.to_raft_entries(stored.entries)
    return WalWriteBatch(stored.term, stored.vote, stored.commit, entries, stored.snapshot)


def to_snapshot_marker_record(snapshot: RaftSnapshot) -> SnapshotMarkerRecord:
    return SnapshotMarkerRecord(snapshot.index, snapshot.term, snapshot.conf)


# ---- the record of how far the log has been synced


class SyncedOffsetMarker(msgspec.Struct, frozen=True, array_like=True):
    """Records that log segment number ``sequence`` has been synced to disk up to byte ``offset``.

    This marker is written after every sync of the log, but is itself synced only on close. After a crash, it
    may be damaged or outdated, but it never claims more bytes than were synced.
    """

    sequence: int
    offset: int


SYNCED = "synced"
"""The name of the file that records how much of the write-ahead log has been synced to disk."""
MARK_BYTES = 24


def encode_synced_offset_marker(sequence: int, offset: int) -> bytes:
    body = sequence.to_bytes(8, "little") + offset.to_bytes(8, "little")
    return body + zlib.crc32(body).to_bytes(8, "little")


def decode_synced_offset_marker(data: bytes) -> SyncedOffsetMarker | None:
    body = data[:16]
    if len(data) < MARK_BYTES or zlib.crc32(body).to_bytes(8, "little") != data[16:MARK_BYTES]:
        return None
    return SyncedOffsetMarker(int.from_bytes(body[:8], "little"), int.from_bytes(body[8:], "little"))
