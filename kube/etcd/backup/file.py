"""Reads and writes backup files, which consist of a bbolt database followed by its SHA-256.

This is the format of etcd's ``snapshot save`` (see etcd's page "Disaster recovery"), so etcd and this store
can restore each other's backups.
"""

import hashlib
import mmap
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from msgspec import Struct

from kube.etcd.backup.bolt.reader import BoltDatabase, CorruptFileError, read_newest_meta_page
from kube.etcd.backup.bolt.writer import BulkWriter
from kube.etcd.backup.crc32c import Crc32c
from kube.etcd.backup.etcd_schema import (
    KEY,
    EtcdState,
    SchemaError,
    build_buckets,
    parse_revision_key,
    read_etcd_state,
)
from kube.store.apply import StateMachine, StateSnapshot
from kube.store.raft.messages import ConfChange, RaftSnapshot
from kube.store.raft.storage import RaftStorage

BLOCK_BYTES: Final = 512
"""The size of a bbolt file is a multiple of this."""
SIGNATURE: Final = rb".{16}\xed\xda\x0c\xed"
"""Matches the start of a backup: a page header, and bbolt's magic number."""
CHUNK_BYTES: Final = 64 << 10
DIGEST_BYTES: Final = 32
_READ_BYTES: Final = 1 << 20
_ELEMENTS_PER_YIELD: Final = 200
"""How many elements to encode before yielding to the event loop."""


class BackupError(Exception):
    """The file can't be used as a backup."""


class BackupStatus(Struct, frozen=True):
    """The values that ``etcdutl snapshot status`` reports.

    ``hash`` is the CRC-32C of all bucket names, keys and values. ``revision`` is the last change's revision,
    or 0. ``keys`` counts the entries of all buckets, including every version of a key. ``size`` is the
    database size in bytes.
    """

    hash: int
    revision: int
    keys: int
    size: int
    has_digest: bool = True


class Backup(Struct, frozen=True):
    """A decoded backup. ``digest`` is the SHA-256 of the database."""

    contents: EtcdState
    digest: bytes


# ---- Writing


def encode_backup(snapshot: RaftSnapshot) -> Iterator[bytes]:
    """Yields the backup in chunks of at most CHUNK_BYTES. The last chunk ends with the digest.

    During slow steps, yields b"" every few milliseconds, so that the caller can do other work.
    """
    state = _get_snapshot_state(snapshot)
    preparing = build_buckets(snapshot, state)
    while True:
        try:
            next(preparing)
        except StopIteration as done:
            writer = BulkWriter(done.value)
            break
        yield b""
    for _ in writer.assign_pages():
        yield b""
    digest = hashlib.sha256()
    waiting: list[bytes] = []
    size = made = 0
    for elements, node in writer.encode_btree_nodes():
        digest.update(node)
        waiting.append(node)
        size += len(node)
        made += elements
        if size >= CHUNK_BYTES:
            data = b"".join(waiting)
            size %= CHUNK_BYTES
            whole = len(data) - size
            for at in range(0, whole, CHUNK_BYTES):
                yield data[at : at + CHUNK_BYTES]
            waiting, made = [data[whole:]], 0
        elif made >= _ELEMENTS_PER_YIELD:
            yield b""
            made = 0
    yield b"".join(waiting) + digest.digest()


def read_backup_size(piece: bytes) -> int:
    """Returns the total size of a backup stream, given its first chunk. Raises CorruptFileError."""
    meta = read_newest_meta_page(memoryview(piece))
    return meta.pages * meta.page_bytes + DIGEST_BYTES


def _get_snapshot_state(snapshot: RaftSnapshot) -> StateSnapshot:
    if isinstance(snapshot.data, StateSnapshot):
        return snapshot.data
    return StateMachine(lambda: 0.0).snapshot()


def rebuild_snapshot_from_storage(storage: RaftStorage) -> RaftSnapshot:
    """Rebuilds a stopped member's state from its snapshot and its entire log. Entries after the member's
    commit index are also applied, because the cluster may have committed them without this member knowing.
    Does blocking I/O.
    """
    snapshot = storage.snapshot()
    machine = StateMachine.restore(_get_snapshot_state(snapshot), lambda: 0.0)
    last = storage.last_index()
    for entry in storage.entries(snapshot.index + 1, last + 1):
        if isinstance(entry.data, ConfChange):
            machine.apply_membership_change(entry.data)
        elif entry.data is not None:
            machine.apply(entry.data)
    return RaftSnapshot(last, storage.term(last), snapshot.conf, machine.snapshot())


# ---- Reading


def read_backup(path: Path, *, skip_hash_check: bool = False) -> Backup:
    """Reads a backup file. With ``skip_hash_check``, a missing or wrong digest is accepted, as for a copy of
    etcd's ``member/snap/db``.

    Raises BackupError or OSError.
    """
    size, digest, given = _hash_backup_file(path)
    if not skip_hash_check:
        _check_digest(path, size, digest, given)
    try:
        return Backup(read_etcd_state(_open_database(path, size)), digest)
    except CorruptFileError as error:
        raise _to_backup_error(path, error) from None
    except SchemaError as error:
        raise BackupError(f"{path} cannot be used as a backup: {error}") from None


def backup_status(path: Path) -> BackupStatus:
    """Returns a backup's status. A file without a trailing digest is accepted, because bbolt's page count
    also reveals a truncated file. Raises BackupError or OSError.
    """
    size, digest, given = _hash_backup_file(path)
    if given or size % BLOCK_BYTES or not size:
        _check_digest(path, size, digest, given)
    try:
        return _compute_status(_open_database(path, size), has_digest=bool(given))
    except CorruptFileError as error:
        raise _to_backup_error(path, error) from None
    except SchemaError as error:
        raise BackupError(f"{path} cannot be used as a backup: {error}") from None


def _compute_status(database: BoltDatabase, *, has_digest: bool) -> BackupStatus:
    crc = Crc32c()
    keys = revision = 0
    for name, bucket in database.buckets():
        crc.update(name)
        key = b""
        for key, value in bucket.items():
            crc.update(key)
            crc.update(value)
            keys += 1
        if name == KEY and key:
            revision, _ = parse_revision_key(key)
    return BackupStatus(crc.finish(), revision, keys, database.size, has_digest)


_ARCHIVE_SIGNATURES: Final = (
    (0, b"\x1f\x8b", "gunzip"),
    (0, b"PK\x03\x04", "unzip"),
    (0, b"\x28\xb5\x2f\xfd", "unzstd"),
    (0, b"\xfd7zXZ", "unxz"),
    (0, b"BZh", "bunzip2"),
    (257, b"ustar", "tar -x"),
)
"""Signatures of compressed files and archives, as (offset, magic bytes, command to unpack)."""


def _hash_backup_file(path: Path) -> tuple[int, bytes, bytes]:
    """Returns the database's size, its computed SHA-256, and the digest stored in the file (empty if absent).

    Raises BackupError if the file is compressed or is an archive.
    """
    digest = hashlib.sha256()
    with path.open("rb") as file:
        head = file.read(BLOCK_BYTES)
        # A plain backup starts with zeros, so it matches no signature.
        for at, sign, tool in _ARCHIVE_SIGNATURES:
            if head[at : at + len(sign)] == sign:
                raise BackupError(f"{path} is compressed: unpack it with {tool} first")
        file.seek(0)
        whole = os.fstat(file.fileno()).st_size
        # 32 extra bytes after the last block are the backup's SHA-256 digest.
        given = DIGEST_BYTES if whole % BLOCK_BYTES == DIGEST_BYTES else 0
        size = left = whole - given
        while left and (read := file.read(min(_READ_BYTES, left))):
            digest.update(read)
            left -= len(read)
        return size - left, digest.digest(), file.read(given)


def _check_digest(path: Path, size: int, digest: bytes, given: bytes) -> None:
    """Raises BackupError if the file is empty or its digest is missing or wrong."""
    if not size:
        raise BackupError(f"{path} is not a backup, or an incomplete one: the file is empty")
    if not given:
        raise BackupError(
            f"{path} is not a backup, or an incomplete one: it does not end with a SHA-256. For a copy of "
            "etcd's member/snap/db, which never has one, add --skip-hash-check. For a file of kube data save, use kube data restore"
        )
    if given != digest:
        raise BackupError(f"{path} is damaged: its SHA-256 is wrong")


def _open_database(path: Path, size: int) -> BoltDatabase:
    """Memory-maps the first ``size`` bytes of the file as a database. Raises CorruptFileError."""
    if not size:
        raise CorruptFileError(0, "the file is empty")
    with path.open("rb") as file:
        return BoltDatabase(memoryview(mmap.mmap(file.fileno(), size, access=mmap.ACCESS_READ)))


def _to_backup_error(path: Path, error: CorruptFileError) -> BackupError:
    if not error.offset:
        return BackupError(f"{path} is neither a backup of this store nor of etcd: {error.detail}")
    return BackupError(f"{path} is damaged {error}")
