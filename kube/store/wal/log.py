"""The write-ahead log: a sequence of segment files, of which only the last is appended to.

``flush`` writes and syncs all appended records together. It blocks, so it should run in a thread. A new
segment is written under a temporary name and then renamed, so a crash can't leave a partial segment. Disk
space is preallocated, so that Raft can still write its own records when the disk fills up.
"""

import contextlib
import errno
import random
from collections.abc import Sequence

from msgspec import Struct

from kube.base.logging import get_logger
from kube.store.raft.messages import Entry, HardState, RaftSnapshot
from kube.store.wal.disk import WalDisk, WalFile
from kube.store.wal.record import FRAME_BYTES, encode_frame
from kube.store.wal.segment import (
    MARK_BYTES,
    SYNCED,
    SegmentHeader,
    WalIdentity,
    WalWriteBatch,
    encode_batch,
    encode_header,
    encode_synced_offset_marker,
    segment_name,
    to_snapshot_marker_record,
)

NO_SPACE = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG)
"""The errno values that mean a file can't grow."""
NO_DESCRIPTOR = (errno.EMFILE, errno.ENFILE)
"""The errno values for running out of file descriptors, which client connections can cause."""
TRANSIENT_ERRNOS = NO_SPACE + NO_DESCRIPTOR
"""Transient errno values. They don't indicate a broken disk, and a retry may succeed."""
_log = get_logger(__name__)


class WalOptions(Struct, frozen=True, kw_only=True):
    """The write-ahead log's size settings, in bytes."""

    segment_bytes: int = 8 << 20
    allocation: int = 4 << 20
    """How much disk space to preallocate at a time. The log tries to keep half of it unused, so that delete
    requests still fit on a full disk.
    """
    reserve: int = 256 << 10
    """The space that only Raft's own records may use."""


class WalSettings(Struct, frozen=True):
    """The disk, identity and options of a log. ``rng`` generates each segment's salt."""

    disk: WalDisk
    identity: WalIdentity
    rng: random.Random
    options: WalOptions = WalOptions()


class Segment(Struct):
    sequence: int
    first_index: int

    @property
    def name(self) -> str:
        return segment_name(self.sequence, self.first_index)


class LogFailedError(Exception):
    """An earlier write or sync failed. The log must be reread from disk before it can be used again."""


class _NoSpaceError(Exception):
    def __init__(self, reason: OSError) -> None:
        super().__init__(reason)
        self.reason = reason


class Wal:
    """The write-ahead log. ``full`` is true if the last attempt to allocate disk space failed."""

    def __init__(
        self, site: WalSettings, segments: list[Segment], file: WalFile, *, end: int, salt: int
    ) -> None:
        """Opens the log for appending at offset ``end`` of the last segment. Everything before that must
        already be synced.
        """
        self.full = False
        self._is_out_of_descriptors = False  # whether the last segment rotation ran out of file descriptors
        self.failed: OSError | None = None
        self.segments = segments
        self._site = site
        self._disk = site.disk
        self._file = file
        self._salt = salt
        self._end = end
        """The offset after the last appended record."""
        self._synced = end
        self._allocated = max(end, file.size())
        self._buffer: list[bytes] = []
        self._mark = _open_synced_offset_file(site.disk)

    @classmethod
    def create(cls, site: WalSettings, segment: Segment, hard_state: HardState) -> Wal:
        """Creates a log that starts with ``segment``. This call blocks."""
        file, end, salt = _create_segment(site, segment, hard_state)
        return cls(site, [segment], file, end=end, salt=salt)

    # ---- writing

    @property
    def has_unflushed_records(self) -> bool:
        """Whether some appended records are not on disk yet."""
        return bool(self._buffer)

    @property
    def segment_size(self) -> int:
        """The size in bytes of the last segment, including records that are not written yet."""
        return self._end

    def append(
        self, hard_state: HardState, entries: Sequence[Entry], snapshot: RaftSnapshot | None = None
    ) -> int:
        """Buffers a record for the next ``flush`` and returns its size in bytes. Raises LogFailedError."""
        if self.failed is not None:
            raise LogFailedError(str(self.failed))
        mark = None if snapshot is None else to_snapshot_marker_record(snapshot)
        batch = WalWriteBatch(hard_state.term, hard_state.vote, hard_state.commit, list(entries), mark)
        framed = encode_frame(encode_batch(batch), offset=self._end, synced=self._synced, salt=self._salt)
        self._buffer.append(framed)
        self._end += len(framed)
        return len(framed)

    def has_room(self, size: int) -> bool:
        """Returns whether ``size`` more bytes fit in the log, leaving ``options.reserve`` free. Preallocates
        disk space as needed.

        Raises LogFailedError, or OSError for errors other than lack of space.
        """
        options = self._site.options
        needed = self._end + size + FRAME_BYTES + options.reserve
        # Look ahead by half an allocation, so that ``self.full`` is set before space runs out.
        ahead = needed + options.allocation // 2
        if ahead <= self._allocated and not self.full:
            return True
        if self.failed is not None:
            raise LogFailedError(str(self.failed))
        if self._try_preallocate_segment(max(needed, self._allocated) + options.allocation) or (
            ahead > self._allocated and self._try_preallocate_segment(ahead)
        ):
            if self.full:
                self.full = False
                _log.info("the disk has space again, and writes continue", directory=self._disk.path)
            return True
        # The disk is nearly full. A small request, such as a delete, may still fit.
        return needed <= self._allocated or self._try_preallocate_segment(needed)

    def _try_preallocate_segment(self, size: int) -> bool:
        try:
            self._file.allocate(size)
        except OSError as error:
            if error.errno not in NO_SPACE:
                self.failed = error
                raise
            self._mark_disk_full(error)
            return False
        self._allocated = size
        return True

    def _mark_disk_full(self, error: OSError) -> None:
        if not self.full:
            self.full = True
            _log.error(
                "the disk is full: until it has space, only reads and deletions are served",
                directory=self._disk.path,
                reason=error.strerror,
            )

    def flush(self, hard_state: HardState, next_index: int) -> None:
        """Writes and syncs the buffered records, and starts a new segment if the current one is full. This
        call blocks.

        ``hard_state`` is the last appended hard state, and ``next_index`` is the index of the next entry.
        Raises OSError. If the disk was full, the call can be retried. Any other error is permanent, because a
        failed fsync may have discarded data even if the next fsync succeeds.
        """
        data = b"".join(self._buffer)
        try:
            if data:
                self._write_to_segment(data)
                self._file.sync()
                self._synced = self._end
                self._write_synced_offset_marker()
            if self._end >= self._site.options.segment_bytes:
                self._rotate_segment(hard_state, next_index)
        except _NoSpaceError as error:
            raise error.reason from None
        except OSError as error:
            self.failed = error
            raise

    def _write_to_segment(self, data: bytes) -> None:
        try:
            self._file.write(self._end - len(data), data)
        except OSError as error:
            if error.errno not in NO_SPACE:
                raise
            self._buffer = [data]
            self._mark_disk_full(error)
            raise _NoSpaceError(error) from None
        self._buffer = []

    def _write_synced_offset_marker(self) -> None:
        self._mark.write(0, encode_synced_offset_marker(self.segments[-1].sequence, self._synced))

    def _rotate_segment(self, hard_state: HardState, next_index: int) -> None:
        segment = Segment(self.segments[-1].sequence + 1, next_index)
        try:
            file, end, salt = _create_segment(self._site, segment, hard_state)
        except OSError as error:  # keep using the old segment while it has room
            if error.errno in NO_DESCRIPTOR:
                if not self._is_out_of_descriptors:
                    self._is_out_of_descriptors = True
                    _log.warning(
                        "the next segment of the log could not be created yet",
                        directory=self._disk.path,
                        reason=error.strerror,
                    )
            elif error.errno in NO_SPACE:
                self._mark_disk_full(error)
            else:
                raise
            return
        self._is_out_of_descriptors = False
        self._file.truncate(self._end)
        self._file.sync()
        self._file.close()
        self.segments.append(segment)
        self._file, self._salt = file, salt
        self._end = self._synced = end
        self._allocated = file.size()
        self._write_synced_offset_marker()

    # ---- releasing and closing

    def remove_old_segments(self, index: int) -> int:
        """Removes the segments that have no entry after ``index``, and returns how many were removed. This
        call blocks.
        """
        segments, count = self.segments, 0
        while len(segments) > 1 and segments[1].first_index <= index + 1:
            self._disk.remove(segments[0].name)
            del segments[0]
            count += 1
        if count:
            self._disk.sync_dir()
        return count

    def close(self) -> None:
        """Closes the files. Unflushed records are lost."""
        # ``_mark`` records how much of the log is on disk. Recovery needs that length to detect corruption.
        if self.failed is None:
            with contextlib.suppress(OSError):  # the synced-length file only helps detect corruption
                self._mark.sync()
        self._mark.close()
        self._file.close()


def _open_synced_offset_file(disk: WalDisk) -> WalFile:
    """Opens the file that records how much of the log has been synced. It is created at its final size, so
    that writing to it never needs more space.
    """
    if SYNCED in disk.list():
        return disk.open(SYNCED)
    file = disk.create(SYNCED)
    file.write(0, bytes(MARK_BYTES))
    return file


def _create_segment(site: WalSettings, segment: Segment, hard_state: HardState) -> tuple[WalFile, int, int]:
    """Creates a segment. Returns its file, the offset of its first record, and its salt. This call blocks."""
    disk = site.disk
    salt = site.rng.getrandbits(32)
    header = encode_header(
        SegmentHeader(site.identity, segment.sequence, segment.first_index, salt, hard_state)
    )
    framed = encode_frame(header, offset=0, synced=0, salt=0)
    passing = f"{segment.name}.tmp"
    file = disk.create(passing)
    try:
        with contextlib.closing(file):  # Windows can't rename an open file
            file.allocate(len(framed) + site.options.reserve)
            file.write(0, framed)
            file.sync()
        disk.rename(passing, segment.name)
        disk.sync_dir()
        return disk.open(segment.name), len(framed), salt
    except OSError:
        # The caller may go on writing to the previous segment, which must then remain the last.
        for name in (passing, segment.name):
            with contextlib.suppress(FileNotFoundError):
                disk.remove(name)
        disk.sync_dir()
        raise
