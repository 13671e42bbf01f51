"""Recovers a member from its directory, using the newest intact snapshot and the log after it.

Recovery returns all data that was synced, and possibly some that was not. If synced data is damaged, recovery
fails and reports where.
"""

from collections.abc import Callable
from contextlib import suppress
from itertools import pairwise

from msgspec import Struct

from kube.base.logging import USER, Routine, get_logger
from kube.store.errors import CorruptError
from kube.store.raft.messages import NO_NODE, Entry, HardState, RaftSnapshot
from kube.store.raft.storage import MemoryStorage
from kube.store.wal.disk import WalDisk
from kube.store.wal.log import Segment, Wal, WalSettings
from kube.store.wal.record import DamagedFileError, count_torn_tail_bytes, iter_records, read_record_at
from kube.store.wal.segment import (
    SYNCED,
    SegmentHeader,
    SyncedOffsetMarker,
    WalIdentity,
    decode_batch,
    decode_header,
    decode_synced_offset_marker,
    parse_segment_name,
)
from kube.store.wal.snapshots import SharedKeyValues, list_snapshots, load_snapshot, snapshot_file_size

REBUILDING = "rebuilding"
"""This file exists while a member is rebuilt, so that a partial copy is never taken for an intact member."""
_log = get_logger(__name__)

Intern = Callable[[list[Entry]], list[Entry]]
"""A function that saves memory by replacing log entries with equal entries that are already loaded."""


class ForeignMemberError(CorruptError):
    """The files are intact, but belong to another member, store or release, so they must not be replaced."""


class RecoveredLog(Struct):
    """The Raft state and log entries that recovery has read from the WAL. ``start`` is the index of the
    snapshot that the entries follow.
    """

    start: int
    hard_state: HardState
    entries: list[Entry]
    start_term: int = 0
    """The Raft term of the log entry at index ``start``, or 0 if recovery did not read that entry."""
    size: int = 0
    """The total size of the records in bytes."""
    snapshot_size: int = 0
    """The size of the snapshot's file in bytes."""

    @property
    def next_index(self) -> int:
        return self.start + len(self.entries) + 1


class _LoadedSegment(Struct, frozen=True):
    """The last segment as read from disk. ``end`` is the offset after its last intact record."""

    header: SegmentHeader
    data: memoryview
    end: int


def recover_wal_and_snapshot(
    site: WalSettings, *, known: SharedKeyValues | None = None, intern: Intern | None = None
) -> tuple[RaftSnapshot, RecoveredLog, Wal]:
    """Reads the member's snapshot and the log after it, and opens the log for writing. This call blocks.

    The last log segment is rewritten, because after a failed fsync the page cache may hold data that is not
    on disk.

    Raises OSError, CodecError for a newer file format, or CorruptError. If the location of the damage is
    known, the CorruptError is a DamagedFileError.
    """
    disk = site.disk
    names = disk.list()
    for name in names:
        if name.endswith(".tmp"):
            disk.remove(name)
    if REBUILDING in names:
        raise CorruptError(f"{disk.path}: rebuilding the member was interrupted")
    segments = _list_segments(disk)
    snapshot = _load_newest_snapshot(site, segments, known)
    first = _find_segment_after(snapshot, segments)
    tail = RecoveredLog(
        snapshot.index, HardState(), [], snapshot_size=snapshot_file_size(disk, snapshot.index, snapshot.term)
    )
    mark = _read_synced_offset_marker(disk)
    if mark is not None and mark.sequence > segments[-1].sequence:
        raise CorruptError(f"{disk.path}: segment {mark.sequence} of the log is missing")
    last: _LoadedSegment | None = None
    for at in range(first, len(segments)):
        sealed = at < len(segments) - 1
        # Check for missing entries. Checksums can't detect that a segment was truncated between two records.
        if last is not None and tail.next_index < segments[at].first_index:
            raise DamagedFileError(
                f"{disk.path}/{segments[at - 1].name}",
                last.end,
                f"the entries {tail.next_index} to {segments[at].first_index - 1} are missing at its end",
            )
        last = _replay_segment(site, segments[at], tail, intern)
        _check_segment_tail_integrity(f"{disk.path}/{segments[at].name}", last, mark, sealed=sealed)
        _log.info("read", segment=at - first + 1, of=len(segments) - first, entries=len(tail.entries))
    assert last is not None
    if tail.start == snapshot.index:
        _reconcile_with_snapshot(snapshot, tail)
    _check_log_consistency(disk, snapshot, tail)
    wal = _rewrite_last_segment(site, segments, last)
    return snapshot, tail, wal


def salvage_member(site: WalSettings) -> MemoryStorage:
    """Returns the newest intact snapshot and the log up to the first damage. Changes no file. This call blocks."""
    snapshot = RaftSnapshot()
    for index, term in list_snapshots(site.disk):
        with suppress(CorruptError):
            _, snapshot = load_snapshot(site.disk, index, term)
            break
    segments = _find_segment_files(site.disk)
    tail = RecoveredLog(snapshot.index, HardState(), [])
    with suppress(CorruptError):
        for segment in segments[_find_segment_after(snapshot, segments) :]:
            loaded = _replay_segment(site, segment, tail, None)
            _check_segment_tail_integrity(segment.name, loaded, None, sealed=True)
    storage = MemoryStorage(snapshot.conf.voters)
    storage.apply_snapshot(snapshot)
    if tail.start == snapshot.index:
        _reconcile_with_snapshot(snapshot, tail)
        storage.append(tail.entries)
    return storage


def _find_segment_after(snapshot: RaftSnapshot, segments: list[Segment]) -> int:
    """Returns the position of the segment in which the log continues after the snapshot."""
    return max((at for at, each in enumerate(segments) if each.first_index <= snapshot.index + 1), default=0)


def _find_segment_files(disk: WalDisk) -> list[Segment]:
    return [Segment(*parsed) for parsed in sorted(filter(None, map(parse_segment_name, disk.list())))]


def _list_segments(disk: WalDisk) -> list[Segment]:
    segments = _find_segment_files(disk)
    if not segments:
        raise CorruptError(f"{disk.path}: the write-ahead log is missing")
    for before, after in pairwise(segments):
        if after.sequence != before.sequence + 1:
            raise CorruptError(f"{disk.path}: segment {before.sequence + 1} of the log is missing")
    return segments


def _load_newest_snapshot(
    site: WalSettings, segments: list[Segment], known: SharedKeyValues | None
) -> RaftSnapshot:
    """Returns the newest intact snapshot from which the log continues without a gap."""
    disk = site.disk
    failure: CorruptError | None = None
    for index, term in list_snapshots(disk):
        if segments[0].first_index > index + 1:
            break
        try:
            found, snapshot = load_snapshot(disk, index, term, known)
        except DamagedFileError as error:
            failure = failure or error
            get_logger(USER).warning("a snapshot is damaged, trying an older one", reason=error.detail)
            continue
        check_member_identity(disk.path, site.identity, found)
        return snapshot
    raise failure or CorruptError(
        f"{disk.path}: the log begins at entry {segments[0].first_index}, but no snapshot contains the "
        "state before it"
    )


def check_member_identity(path: str, wanted: WalIdentity, found: WalIdentity) -> None:
    """Raises CorruptError if the files belong to another store or member, or have a newer format."""
    if found.format > wanted.format:
        raise ForeignMemberError(
            f"{path} was written in format {found.format}, but this version reads only formats up to "
            f"{wanted.format}: use a newer version of kube-actors"
        )
    if found.cluster_id != wanted.cluster_id:
        raise ForeignMemberError(
            f"{path} belongs to the store {found.cluster_id:x}, not to {wanted.cluster_id:x}"
        )
    if found.member_id != wanted.member_id:
        raise ForeignMemberError(
            f"{path} belongs to member {found.member_id:x}, not to member {wanted.member_id:x}"
        )


def _read_synced_offset_marker(disk: WalDisk) -> SyncedOffsetMarker | None:
    if SYNCED not in disk.list():
        return None
    file = disk.open(SYNCED)
    try:
        return decode_synced_offset_marker(file.read(0, 64))
    finally:
        file.close()


def _replay_segment(
    site: WalSettings, segment: Segment, tail: RecoveredLog, intern: Intern | None
) -> _LoadedSegment:
    name = f"{site.disk.path}/{segment.name}"
    file = site.disk.open(segment.name)
    try:
        data = memoryview(file.read(0, file.size()))
    finally:
        file.close()
    first = read_record_at(data, 0, 0)
    if first is None:
        raise DamagedFileError(name, 0, "the header of the segment is damaged")
    header = decode_header(name, first[0].payload)
    check_member_identity(site.disk.path, site.identity, header.identity)
    if (header.sequence, header.first_index) != (segment.sequence, segment.first_index):
        raise DamagedFileError(
            name, 0, f"its header names segment {header.sequence}, which begins at entry {header.first_index}"
        )
    tail.hard_state = header.hard_state
    end = first[0].end
    for record in iter_records(data, end, header.salt):
        _replay_record(name, record.offset, record.payload, tail, intern)
        end = record.end
    tail.size += end
    return _LoadedSegment(header, data, end)


def _check_segment_tail_integrity(
    name: str, segment: _LoadedSegment, mark: SyncedOffsetMarker | None, *, sealed: bool
) -> None:
    synced = mark.offset if mark is not None and mark.sequence == segment.header.sequence else 0
    torn = count_torn_tail_bytes(
        name, segment.data, segment.end, synced=synced, salt=segment.header.salt, sealed=sealed
    )
    if torn:
        _log.warning(
            Routine(
                "discarded an incomplete record at the end of the log; no client had been told that it was "
                "written"
            ),
            file=name,
            offset=segment.end,
            bytes=torn,
        )


def _replay_record(
    name: str, offset: int, payload: memoryview, tail: RecoveredLog, intern: Intern | None
) -> None:
    batch = decode_batch(name, offset, payload)
    tail.hard_state = batch.hard_state
    if batch.snapshot is not None:
        tail.start, tail.start_term, tail.entries = max(tail.start, batch.snapshot.index), 0, []
    entries = batch.entries
    if not entries:
        return
    at = entries[0].index - tail.start - 1
    if at > len(tail.entries):
        raise DamagedFileError(
            name,
            offset,
            f"entry {entries[0].index} follows entry {tail.next_index - 1}: the entries between them "
            "are missing",
        )
    if at < 0:
        if entries[-1].index >= tail.start:
            tail.start_term = entries[-at - 1].term
        entries, at = entries[-at:], 0
    del tail.entries[at:]
    tail.entries.extend(entries if intern is None else intern(entries))


def _reconcile_with_snapshot(snapshot: RaftSnapshot, tail: RecoveredLog) -> None:
    """Makes the recovered log agree with the snapshot.

    They can disagree after a crash: a leader's snapshot is saved first, and recorded in the log later.
    """
    if tail.start_term and tail.start_term != snapshot.term:
        tail.entries = []  # these entries conflict with the snapshot
    state = tail.hard_state
    term = max(state.term, snapshot.term)
    vote = state.vote if term == state.term else NO_NODE
    tail.hard_state = HardState(term, vote, max(state.commit, snapshot.index))


def _check_log_consistency(disk: WalDisk, snapshot: RaftSnapshot, tail: RecoveredLog) -> None:
    if tail.start != snapshot.index:
        raise CorruptError(
            f"{disk.path}: the log continues from a snapshot of entry {tail.start}, but the newest intact "
            f"snapshot is of entry {snapshot.index}"
        )
    last = tail.next_index - 1
    if tail.hard_state.commit > last:
        raise CorruptError(
            f"{disk.path}: the log ends at entry {last}, but entry {tail.hard_state.commit} was committed"
        )


def _rewrite_last_segment(site: WalSettings, segments: list[Segment], last: _LoadedSegment) -> Wal:
    """Rewrites the last segment's intact bytes in place and syncs them.

    The same bytes are written again, so a crash in the middle does no harm. No extra disk space is needed.
    """
    file = site.disk.open(segments[-1].name)
    try:
        file.write(0, bytes(last.data[: last.end]))
        file.truncate(last.end)
        file.sync()
    except OSError:
        file.close()
        raise
    # On a full disk, deletions need the space that was preallocated. Take it back before another member or
    # program does. If that fails, the first write tries again and reports the error.
    with suppress(OSError):
        file.allocate(len(last.data))
    return Wal(site, segments, file, end=last.end, salt=last.header.salt)
