"""State machine snapshot files. They are written in chunks, and the last two are kept.

A file uses the same record framing as the log. It holds the member's identity, the chunks from
``kube.store.codec``, and finally the chunk count, without which the snapshot is incomplete.
"""

import re
from collections.abc import Callable, Iterator

import msgspec

from kube.base.logging import get_logger
from kube.store.codec import SnapshotDecoder
from kube.store.kv import KeyValue
from kube.store.raft.messages import RaftSnapshot
from kube.store.wal.disk import WalDisk, WalFile
from kube.store.wal.record import FRAME_BYTES, DamagedFileError, encode_frame, is_valid_record, payload_length
from kube.store.wal.segment import WalIdentity

SNAPSHOTS_TO_KEEP = 2
"""The number of snapshots kept on disk: the newest and one fallback."""
SYNC_BYTES = 16 << 20
"""A snapshot file is synced each time this many bytes have been written. One large sync at the end would
delay the syncs of the log.
"""
_NAME = re.compile(r"([0-9a-f]{16})-([0-9a-f]{16})\.snap")
_encode = msgspec.msgpack.Encoder().encode
_decode_identity = msgspec.msgpack.Decoder(WalIdentity).decode
_log = get_logger(__name__)

SharedKeyValues = dict[tuple[bytes, int], KeyValue]
"""KeyValue objects shared between replicas, keyed by (key, mod revision); see ``SnapshotDecoder``."""


class End(msgspec.Struct, frozen=True, tag=True):
    """The final record of a snapshot file, with the number of chunks before it."""

    pieces: int


_decode_end = msgspec.msgpack.Decoder(End).decode


def snapshot_name(index: int, term: int) -> str:
    return f"{index:016x}-{term:016x}.snap"


def parse_snapshot_name(name: str) -> tuple[int, int] | None:
    """Returns the index and term from a snapshot's file name, or None for any other file."""
    match = _NAME.fullmatch(name)
    return None if match is None else (int(match[1], 16), int(match[2], 16))


def encode_snapshot_records(identity: WalIdentity, pieces: Iterator[bytes]) -> Iterator[bytes]:
    """Yields the framed records of a snapshot file."""
    offset = count = 0
    framed = encode_frame(_encode(identity), offset=0, synced=0, salt=0)
    yield framed
    for count, piece in enumerate(pieces, 1):  # noqa: B007  # used after the loop as the chunk count
        offset += len(framed)
        framed = encode_frame(piece, offset=offset, synced=0, salt=0)
        yield framed
    yield encode_frame(_encode(End(count)), offset=offset + len(framed), synced=0, salt=0)


Read = Callable[[int, int], bytes]
"""Reads ``(offset, size)`` from a file. It returns fewer bytes only at the end of the file."""


def read_snapshot_records(name: str, read: Read) -> Iterator[bytes]:
    """Yields the record payloads of a snapshot file, excluding the final chunk count. Raises DamagedFileError."""
    offset = count = 0
    last: bytes | None = None
    while True:
        head = read(offset, FRAME_BYTES)
        length = payload_length(head)
        if length < 0:
            break
        payload = read(offset + FRAME_BYTES, length)
        if not is_valid_record(head, payload, offset=offset, salt=0):
            raise DamagedFileError(name, offset, "a piece of the snapshot is damaged")
        if last is not None:
            yield last
            count += 1
        last = payload
        offset += FRAME_BYTES + length
    if last is None or _decode_chunk_count(last) != count - 1:
        raise DamagedFileError(name, offset, "the snapshot is incomplete")


def _decode_chunk_count(payload: bytes) -> int:
    try:
        return _decode_end(payload).pieces
    except msgspec.DecodeError:
        return -1


def decode_snapshot_records(
    name: str, payloads: Iterator[bytes], known: SharedKeyValues | None = None
) -> tuple[WalIdentity, RaftSnapshot]:
    """Raises DamagedFileError if the snapshot can't be decoded, or CodecError if it has a newer format."""
    decoder = SnapshotDecoder(known)
    try:
        identity = _decode_identity(next(payloads, b""))
        for piece in payloads:
            decoder.feed(piece)
        return identity, decoder.finish()
    except msgspec.DecodeError as error:
        raise DamagedFileError(name, 0, f"the snapshot can't be decoded: {error}") from None


# ---- snapshot files in a member's directory
# -----------------------------------------------------------------


class SnapshotWriter:
    """Writes a snapshot to disk. All methods block. An OSError leaves the earlier snapshots intact."""

    def __init__(self, disk: WalDisk, index: int, term: int) -> None:
        self._disk = disk
        self._name = snapshot_name(index, term)
        self._file: WalFile | None = disk.create(f"{self._name}.tmp")
        self._unsynced = 0

    def write(self, framed: bytes) -> None:
        assert self._file is not None
        self._file.append(framed)
        self._unsynced += len(framed)
        if self._unsynced >= SYNC_BYTES:
            self._file.sync()
            self._unsynced = 0

    def finish(self) -> None:
        """Syncs the file and renames it to its final name, after which the snapshot survives a crash."""
        assert self._file is not None
        self._file.sync()
        self._file.close()
        self._file = None
        self._disk.rename(f"{self._name}.tmp", self._name)
        self._disk.sync_dir()

    def abort(self) -> None:
        """Removes the temporary file. Does nothing after ``finish``."""
        if self._file is not None:
            self._file.close()
            self._file = None
            self._disk.remove(f"{self._name}.tmp")


def list_snapshots(disk: WalDisk) -> list[tuple[int, int]]:
    """Returns the (index, term) of each snapshot on disk, newest first."""
    found = [parse_snapshot_name(name) for name in disk.list()]
    return sorted((each for each in found if each is not None), reverse=True)


def load_snapshot(
    disk: WalDisk, index: int, term: int, known: SharedKeyValues | None = None
) -> tuple[WalIdentity, RaftSnapshot]:
    """Loads a snapshot file. Raises DamagedFileError, CodecError or OSError."""
    name = snapshot_name(index, term)
    place = f"{disk.path}/{name}"
    file = disk.open(name)
    try:
        identity, snapshot = decode_snapshot_records(place, read_snapshot_records(place, file.read), known)
    finally:
        file.close()
    if (snapshot.index, snapshot.term) != (index, term):
        raise DamagedFileError(place, 0, f"it is the snapshot of entry {snapshot.index}")
    return identity, snapshot


def snapshot_file_size(disk: WalDisk, index: int, term: int) -> int:
    """Returns the size in bytes of a snapshot file."""
    file = disk.open(snapshot_name(index, term))
    try:
        return file.size()
    finally:
        file.close()


def remove_old_snapshots(disk: WalDisk, count: int = SNAPSHOTS_TO_KEEP) -> None:
    """Removes all but the newest ``count`` snapshots."""
    old = list_snapshots(disk)[count:]
    for index, term in old:
        disk.remove(snapshot_name(index, term))
    if old:
        disk.sync_dir()
