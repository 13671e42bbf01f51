"""Saves an in-memory store to a journal file, so that it survives a restart of ``kube envtest``'s programs.

The file holds a snapshot of all keys, followed by changes. Acknowledged changes survive SIGKILL. They may not
survive a power failure, because fsync is skipped for speed.
"""

import os
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from kube.base.clock import Clock
from kube.base.logging import get_logger
from kube.base.process.file_locks import try_lock
from kube.base.process.forks import close_descriptor
from kube.store.kv import KeyValue, WatchBatch
from kube.store.lease import LeaseSnapshot
from kube.store.local import LocalStore
from kube.store.wal.disk import DataDirectoryError, DirectoryLockedError

SLACK_BYTES: Final = 64 << 20
"""The journal is rewritten when its size exceeds twice the snapshot size plus this many bytes."""
LOCK_SECONDS: Final = 5.0
"""How long to wait for the previous owner to release the lock."""
_LENGTH_BYTES: Final = 8


class JournalRecord(msgspec.Struct, array_like=True):
    """A full snapshot of the store, or a batch of changes."""

    time: float
    """The time on the cluster's clock, which a test may have advanced."""
    revision: int
    keys: tuple[KeyValue, ...]
    """A key with version 0 marks a deletion."""
    leases: tuple[LeaseSnapshot, ...]


class StoreJournalFile:
    def __init__(self, path: Path) -> None:
        """Locks the journal, and loads it into ``state`` if it exists. Raises DataDirectoryError or OSError."""
        self._path = path
        self._lock = _acquire_file_lock(path.with_suffix(".lock"))
        self._file = -1
        self._room = 0
        try:
            self.state = _read_journal(path) if path.exists() else None
        except BaseException:
            self.close()
            raise

    async def start_recording(self, store: LocalStore, clock: Clock) -> None:
        """Starts recording the store's contents and all later changes."""
        machine = (await store.front.wait_for_readable_member()).machine
        earliest = 0.0 if self.state is None else self.state.time

        def encode(revision: int, kvs: Iterable[KeyValue]) -> bytes:
            keys = tuple(replace(kv, content=kv.value) for kv in kvs)
            held = {kv.lease for kv in keys if kv.lease in machine.lessor}
            leases = tuple(LeaseSnapshot(each, machine.lessor.get(each).ttl) for each in held)
            data = msgspec.msgpack.encode(JournalRecord(max(earliest, clock.now()), revision, keys, leases))
            return len(data).to_bytes(_LENGTH_BYTES) + data

        def write_batch_to_journal(batch: WatchBatch) -> None:
            try:
                if self._room <= 0:
                    self._rewrite_journal_file(encode(machine.kv.revision, machine.kv.live.values()))
                elif batch.events:
                    self._append_record_bytes(encode(batch.revision, [event.kv for event in batch.events]))
            except OSError as error:
                get_logger(__name__).error("the store will not survive a restart", error=str(error))
                watch.cancel()
                if self._file >= 0:
                    # The journal now lacks this write. Empty it, so that the next start does not load stale
                    # data.
                    os.ftruncate(self._file, 0)

        watch = await store.watch(b"\0", b"\0", sink=write_batch_to_journal, patient=True)
        write_batch_to_journal(WatchBatch((), 0))
        self.state = None

    def _rewrite_journal_file(self, data: bytes) -> None:
        new = self._path.with_suffix(".new")
        new.touch(0o600)
        new.write_bytes(data)
        new.replace(self._path)
        old, self._file = self._file, os.open(self._path, os.O_WRONLY | os.O_APPEND)
        if old >= 0:
            os.close(old)
        self._room = len(data) + SLACK_BYTES

    def _append_record_bytes(self, data: bytes) -> None:
        self._room -= len(data)
        while data:
            data = data[os.write(self._file, data) :]

    def close(self) -> None:
        """Closes the journal. The store must already be stopped."""
        if self._file >= 0:
            os.close(self._file)
        close_descriptor(self._lock)


def _acquire_file_lock(path: Path) -> int:
    file = os.open(path, os.O_RDWR | os.O_CREAT, 0o600)
    for _ in range(round(LOCK_SECONDS / 0.01) + 1):
        if try_lock(file):
            return file
        time.sleep(0.01)
    close_descriptor(file)
    raise DirectoryLockedError(str(path.parent), 0)


def _read_journal(path: Path) -> JournalRecord:
    data, last = memoryview(path.read_bytes()), None
    keys, leases = dict[bytes, KeyValue](), dict[int, LeaseSnapshot]()
    # The last record is incomplete if its writer was killed. That write was not acknowledged.
    while (end := _LENGTH_BYTES + int.from_bytes(data[:_LENGTH_BYTES])) <= len(data):
        try:
            last, data = msgspec.msgpack.decode(data[_LENGTH_BYTES:end], type=JournalRecord), data[end:]
        except msgspec.DecodeError:
            last = None
            break
        keys.update((kv.key, kv) for kv in last.keys)
        leases.update((each.id, each) for each in last.leases)
    if last is None:
        raise DataDirectoryError(f"{path} is damaged, or could not be written: give etcd an empty --data-dir")
    alive = tuple(kv for _, kv in sorted(keys.items()) if kv.version and (not kv.lease or kv.lease in leases))
    held = sorted({kv.lease for kv in alive} - {0})
    return JournalRecord(last.time, last.revision, alive, tuple(leases[each] for each in held))
