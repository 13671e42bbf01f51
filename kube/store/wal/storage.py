"""Stores a member's log, hard state and snapshots both in memory, where Raft reads them, and on disk.

``save`` and ``apply_snapshot`` update memory and queue the same change for the disk. The member must not send
messages that depend on the change until ``sync_to_disk`` has written it.

A new snapshot is written whenever the log has grown as large as the last snapshot. Each byte is therefore
written about twice, and startup reads about twice the snapshot's size. A snapshot is also written when a
compaction has made most of the files obsolete.
"""

import random
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import ClassVar

from msgspec import Struct

from kube.base.logging import get_logger
from kube.base.unpatched import asyncio
from kube.store import codec
from kube.store.raft.messages import ConfState, Entry, HardState, RaftSnapshot
from kube.store.raft.storage import MemoryStorage
from kube.store.wal import recovery
from kube.store.wal.disk import WalDisk
from kube.store.wal.log import NO_SPACE, TRANSIENT_ERRNOS, Segment, Wal, WalOptions, WalSettings
from kube.store.wal.segment import WalIdentity
from kube.store.wal.snapshots import (
    SNAPSHOTS_TO_KEEP,
    SharedKeyValues,
    SnapshotWriter,
    encode_snapshot_records,
    list_snapshots,
    remove_old_snapshots,
)
from kube.store.wal.syncer import Syncer

DISK_FULL_RETRY_SECONDS = 0.5
"""Seconds between retries when a member must wait for disk space."""
_MAX_SPACE_AMPLIFICATION = 4
"""How many times the data's size the files may take: two snapshots, each followed by a log of its size."""
_log = get_logger(__name__)


class StorageOptions(Struct, frozen=True, kw_only=True):
    """The options of a member's disk storage. A snapshot is written once the log has grown by
    ``snapshot_bytes`` or by the size of the last snapshot, whichever is larger.
    """

    wal: WalOptions = WalOptions()
    snapshot_bytes: int = 12 << 20
    piece_bytes: int = codec.PIECE_BYTES


class InternPool:
    """Lets the store members in one process share equal KeyValue objects and log entries when they load their
    data from disk.
    """

    def __init__(self) -> None:
        self.key_values: SharedKeyValues = {}
        self._entries: dict[int, Entry] = {}

    def intern(self, entries: list[Entry]) -> list[Entry]:
        known = self._entries
        shared = [known.setdefault(entry.index, entry) for entry in entries]
        return [
            each if each is own or each == own else own for each, own in zip(shared, entries, strict=True)
        ]


class WalStorage(MemoryStorage):
    """Disk-backed Raft storage. It owns ``disk`` and keeps it locked until the storage is closed. If a method
    raises OSError, the ``failed`` property tells whether the error is fatal.
    """

    is_on_disk: ClassVar[bool] = True

    def __init__(
        self,
        disk: WalDisk,
        identity: WalIdentity,
        options: StorageOptions,
        *,
        snapshot: RaftSnapshot,
        tail: recovery.RecoveredLog,
        wal: Wal,
    ) -> None:
        super().__init__(snapshot.conf.voters)
        self.disk = disk
        self.identity = identity
        self.options = options
        self._wal = wal
        self._incoming: RaftSnapshot | None = None
        """A snapshot from the leader that is not on disk yet."""
        self._unmarked: RaftSnapshot | None = None
        """A snapshot received from the leader whose marker record has not been written to the write-ahead log yet."""
        self._logged = tail.size
        """The approximate size in bytes of the log since the snapshot on disk."""
        self._abandoned: list[tuple[list[SnapshotWriter], Syncer]] = []
        """The writers of interrupted snapshots. Each is paired with its disk I/O executor (``Syncer``), whose
        thread may still be using the writer.
        """
        self._disk_index = snapshot.index
        self._state_bytes = tail.snapshot_size
        """The size in bytes of the snapshot on disk."""
        self._fallback_bytes = 0
        """The approximate size of the previous snapshot and its log, or 0 if an earlier process wrote them."""
        self._data_bytes: int | None = None
        """The approximate size of the snapshot in memory, until it has been compared with the files."""
        self._writing = False
        self._make_room = False
        """Whether to free disk space by deleting all but the newest snapshot before the next one is written."""
        self._snapshot_wanted: Callable[[RaftSnapshot], None] | None = None
        super().apply_snapshot(snapshot)
        super().save(tail.hard_state, tail.entries, must_sync=True)

    # ---- opening

    @classmethod
    def create(
        cls,
        disk: WalDisk,
        identity: WalIdentity,
        rng: random.Random,
        snapshot: RaftSnapshot,
        options: StorageOptions | None = None,
    ) -> WalStorage:
        """Creates the on-disk storage of a new Raft member, with ``snapshot`` as its initial state. This call
        blocks.

        Raises FileExistsError if the directory already holds a member. May also raise DirectoryLockedError or
        OSError.
        """
        options = options or StorageOptions()
        disk.lock()
        try:
            if any(name.endswith((".wal", ".snap")) for name in disk.list()):
                raise FileExistsError(f"{disk.path} already contains a member")
            hard_state = HardState(snapshot.term, 0, snapshot.index)
            _write_snapshot(disk, identity, snapshot, options.piece_bytes)
            site = WalSettings(disk, identity, rng, options.wal)
            wal = Wal.create(site, Segment(0, snapshot.index + 1), hard_state)
        except BaseException:
            disk.close()
            raise
        tail = recovery.RecoveredLog(snapshot.index, hard_state, [])
        return cls(disk, identity, options, snapshot=snapshot, tail=tail, wal=wal)

    @classmethod
    def open(
        cls,
        disk: WalDisk,
        identity: WalIdentity,
        rng: random.Random,
        options: StorageOptions | None = None,
        sharing: InternPool | None = None,
    ) -> WalStorage:
        """Opens an existing member's storage. This call blocks. Raises DirectoryLockedError or any error of
        ``recover_wal_and_snapshot``.
        """
        options = options or StorageOptions()
        disk.lock()
        try:
            site = WalSettings(disk, identity, rng, options.wal)
            known, intern = (None, None) if sharing is None else (sharing.key_values, sharing.intern)
            snapshot, tail, wal = recovery.recover_wal_and_snapshot(site, known=known, intern=intern)
        except BaseException:
            disk.close()
            raise
        return cls(disk, identity, options, snapshot=snapshot, tail=tail, wal=wal)

    def reopen(self, rng: random.Random) -> WalStorage:
        """Closes this failed storage and returns a new one read from disk. This call blocks and raises the
        same errors as ``open``.
        """
        self._wal.close()
        self.disk.close()
        return WalStorage.open(self.disk, self.identity, rng, self.options)

    @property
    def failed(self) -> OSError | None:
        """The fatal I/O error, if any. Once it is set, nothing can be stored until ``reopen`` is called."""
        return self._wal.failed

    # ---- writes

    @property
    def has_unsynced_writes(self) -> bool:
        return self._wal.has_unflushed_records or self._incoming is not None

    @property
    def path(self) -> str:
        return self.disk.path

    @property
    def is_disk_full(self) -> bool:
        """Whether the last attempt to allocate disk space failed."""
        return self._wal.full

    def has_disk_space_for(self, size: int) -> bool:
        return self._wal.has_room(size)

    def save(self, hard_state: HardState | None, entries: list[Entry], *, must_sync: bool) -> None:
        """Raises CodecError if the data can't be encoded. In that case nothing is stored, even in memory."""
        state = self.hard_state if hard_state is None else hard_state
        self._logged += self._wal.append(state, entries, self._unmarked)
        super().save(hard_state, entries, must_sync=must_sync)
        self._unmarked = None

    def apply_snapshot(self, snapshot: RaftSnapshot) -> None:
        self._incoming = self._unmarked = snapshot
        super().apply_snapshot(snapshot)

    async def sync_to_disk(self, syncer: Syncer) -> None:
        """Waits until everything that was saved is durable. An OSError also sets the ``failed`` attribute."""
        incoming = self._incoming
        if incoming is not None:
            self._fallback_bytes += self._state_bytes + self._logged
            await self._write_leader_snapshot(incoming, syncer)
            self._incoming = None
            self._logged = 0
            if self._unmarked is not None:
                self.save(None, [], must_sync=True)
        while True:
            try:
                await syncer.run(partial(self._wal.flush, self.hard_state, self.last_index() + 1))
            except OSError as error:
                if self.failed is not None or error.errno not in NO_SPACE:
                    raise
            else:
                return
            # The disk is full, which can happen here on a file system without preallocation. Raft has already
            # accepted the writes, so wait for free space.
            await asyncio.sleep(DISK_FULL_RETRY_SECONDS)

    def flush_log(self) -> None:
        """Makes the saved entries and hard state durable. This call blocks."""
        self._wal.flush(self.hard_state, self.last_index() + 1)

    async def _write_leader_snapshot(self, snapshot: RaftSnapshot, syncer: Syncer) -> None:
        """Writes a snapshot from the leader, retrying while disk space or file descriptors are exhausted.

        The member can't continue without this snapshot.
        """
        while True:
            try:
                await self._write_snapshot_file(snapshot, syncer)
            except OSError as error:
                if error.errno not in TRANSIENT_ERRNOS:
                    self._wal.failed = error
                    raise
                _log.error(
                    "the leader's snapshot could not be written yet",
                    directory=self.disk.path,
                    reason=error.strerror,
                )
            else:
                return
            await asyncio.sleep(DISK_FULL_RETRY_SECONDS)

    # ---- snapshots of this member's state machine

    def set_snapshot_due_callback(self, wanted: Callable[[RaftSnapshot], None] | None) -> None:
        """Registers the callback that is called with a snapshot when it is time to write it with
        ``write_snapshot``. None unregisters the callback.
        """
        self._snapshot_wanted = wanted
        self._writing = False

    def save_snapshot(self, snapshot: RaftSnapshot) -> None:
        super().save_snapshot(snapshot)
        if self._logged > max(self.options.snapshot_bytes, self._state_bytes):
            self._request_snapshot_write()

    @property
    def is_writing_snapshot(self) -> bool:
        return self._writing

    def reclaim_disk_space(self, data_bytes: int) -> None:
        """Requests a new snapshot if that frees much space, or on a full disk any. ``data_bytes`` is the
        approximate size of the snapshot in memory.
        """
        self._data_bytes = data_bytes if self._writing else None
        if self.is_disk_full and data_bytes < self._state_bytes:
            # ``make_room`` first deletes the older backup snapshot and its log segments.
            self._request_snapshot_write(make_room=True)
        elif self._fallback_bytes + self._state_bytes + self._logged > self._get_space_budget(data_bytes):
            self._request_snapshot_write()

    def _get_space_budget(self, data_bytes: int) -> int:
        return max(2 * self.options.snapshot_bytes, _MAX_SPACE_AMPLIFICATION * data_bytes)

    def _request_snapshot_write(self, *, make_room: bool = False) -> None:
        """Asks for a snapshot to be written to disk. Does nothing if a snapshot received from the leader is
        still unwritten, because ``sync_to_disk`` will write that one.
        """
        if self._snapshot_wanted is not None and self._incoming is None:
            self._make_room |= make_room
            if not self._writing:
                self._writing = True
                self._snapshot_wanted(self.snapshot())

    async def write_snapshot(self, snapshot: RaftSnapshot, syncer: Syncer) -> None:
        """Writes a snapshot in chunks, and removes the files that it makes obsolete.

        If disk space or file descriptors are exhausted, gives up until the next snapshot is due. Raises
        OSError for other errors.
        """
        self._writing = True
        logged = self._logged
        fallback_bytes = self._state_bytes + logged
        if snapshot.index == self._disk_index:  # the file is replaced, so the older one stays the fallback
            fallback_bytes = self._fallback_bytes
        try:
            if snapshot.index >= self._disk_index:
                if self._make_room:
                    await syncer.run(partial(self._remove_obsolete_files, 1))
                await self._write_snapshot_file(snapshot, syncer)
                # Don't go below zero: a snapshot from the leader may have reset ``_logged`` during the write.
                self._logged = max(0, self._logged - logged)
                keeps_fallback = fallback_bytes + self._state_bytes <= self._get_space_budget(
                    self._state_bytes
                )
                self._fallback_bytes = fallback_bytes if keeps_fallback else 0
                await syncer.run(
                    partial(self._remove_obsolete_files, SNAPSHOTS_TO_KEEP if keeps_fallback else 1)
                )
        except OSError as error:
            if error.errno not in TRANSIENT_ERRNOS:
                raise
            _log.warning(
                "no snapshot could be written, so the log keeps growing",
                directory=self.disk.path,
                reason=error.strerror,
            )
            self._logged = 0
        finally:
            self._writing = self._make_room = False
        if self._data_bytes is not None:  # the data may have shrunk during the write
            self.reclaim_disk_space(self._data_bytes)

    async def _write_snapshot_file(self, snapshot: RaftSnapshot, syncer: Syncer) -> None:
        for each in tuple(self._abandoned):
            abandoned, theirs = each
            await theirs.run(partial(_abort_writers, abandoned))
            if each in self._abandoned:
                self._abandoned.remove(each)
        opened: list[SnapshotWriter] = []
        written = 0
        try:
            await syncer.run(lambda: opened.append(SnapshotWriter(self.disk, snapshot.index, snapshot.term)))
            (writer,) = opened
            for framed in encode_snapshot_records(
                self.identity, codec.encode_snapshot(snapshot, self.options.piece_bytes)
            ):
                await syncer.run(partial(writer.write, framed))
                written += len(framed)
            await syncer.run(writer.finish)
        except asyncio.CancelledError:
            # The write may still be running in its thread. Clean up later, so that a stopping member need not
            # wait for it.
            self._abandoned.append((opened, syncer))
            raise
        except BaseException:
            await syncer.run(partial(_abort_writers, opened))
            raise
        self._disk_index, self._state_bytes = max(self._disk_index, snapshot.index), written

    def _remove_obsolete_files(self, count: int) -> None:
        """Removes old snapshots, and the log segments before the oldest remaining snapshot. Call this only on
        the snapshot thread.
        """
        remove_old_snapshots(self.disk, count)
        kept = list_snapshots(self.disk)
        self._wal.remove_old_segments(kept[-1][0])

    # ---- closing

    def close(self) -> None:
        """Closes the files. Unsynced changes are lost. This call blocks."""
        with suppress(OSError):  # leftover files are removed on the next start
            for abandoned, _ in self._abandoned:
                _abort_writers(abandoned)
        self._wal.close()
        self.disk.close()


def _abort_writers(writers: list[SnapshotWriter]) -> None:
    for writer in writers:
        writer.abort()


def _write_snapshot(disk: WalDisk, identity: WalIdentity, snapshot: RaftSnapshot, piece_bytes: int) -> None:
    writer = SnapshotWriter(disk, snapshot.index, snapshot.term)
    try:
        for framed in encode_snapshot_records(identity, codec.encode_snapshot(snapshot, piece_bytes)):
            writer.write(framed)
        writer.finish()
    finally:
        writer.abort()


def build_bootstrap_snapshot(voters: tuple[int, ...]) -> RaftSnapshot:
    """Returns the empty snapshot that the members of a new store start from, with ``voters`` as its configuration."""
    return RaftSnapshot(conf=ConfState(tuple(sorted(voters))))
