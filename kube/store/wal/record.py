"""Frames write-ahead log records, and checks how much of a segment is intact.

A frame holds a magic number, the payload length, a CRC-32, and the number of bytes in the segment that were
already synced. The CRC also covers the payload, the record's offset and the segment's salt, so that copied or
client-supplied bytes can't pass for a record.

The synced byte count tells corruption from a torn write. Damage to synced bytes is corruption, whereas later
bytes may simply have been lost in a power failure.
"""

import struct
import zlib
from collections.abc import Iterator

from msgspec import Struct

from kube.store.errors import CorruptError

MAGIC = b"\xa7wal"
_FRAME = struct.Struct("<4sIII")
"""The header of a log record: the magic number, the payload length, how many bytes of the file were already
synced to disk, and the CRC.
"""
FRAME_BYTES = _FRAME.size
_MAX_SEARCH_FACTOR = 64
_SPREAD = 0x9E3779B1
"""A multiplier that scrambles a record's offset, so that nearby offsets give very different CRC seeds."""


class DamagedFileError(CorruptError):
    """Data that had been synced to disk is corrupt, at ``offset`` in ``file``."""

    def __init__(self, file: str, offset: int, what: str) -> None:
        super().__init__(f"{file} at offset {offset}: {what}")
        self.file = file
        self.offset = offset


class WalRecord(Struct, frozen=True):
    """A record in the write-ahead log. ``end`` is the offset just past the record."""

    offset: int
    end: int
    payload: memoryview


def encode_frame(payload: bytes, *, offset: int, synced: int, salt: int) -> bytes:
    """Returns the framed record to be written at ``offset`` in its segment."""
    crc = zlib.crc32(payload, _frame_header_crc(len(payload), synced, offset=offset, salt=salt))
    return b"".join((_FRAME.pack(MAGIC, len(payload), synced, crc), payload))


def _frame_header_crc(length: int, synced: int, *, offset: int, salt: int) -> int:
    """Returns the CRC of a frame's header. It is the initial value for computing the CRC of the payload."""
    seed = (salt + offset * _SPREAD) & 0xFFFFFFFF
    return zlib.crc32(_FRAME.pack(MAGIC, length, synced, 0), seed)


def read_record_at(data: memoryview, offset: int, salt: int) -> tuple[WalRecord, int] | None:
    """Returns the record at ``offset`` and the number of bytes that had been synced when it was written.
    Returns None if the record is damaged.
    """
    start = offset + FRAME_BYTES
    head = data[offset:start]
    length = payload_length(head)
    payload = data[start : start + length]
    if length < 0 or not is_valid_record(head, payload, offset=offset, salt=salt):
        return None
    synced: int = _FRAME.unpack(head)[2]
    return WalRecord(offset, start + length, payload), synced


def is_valid_record(head: bytes | memoryview, payload: bytes | memoryview, *, offset: int, salt: int) -> bool:
    """Returns whether the frame header (FRAME_BYTES long) and payload form a valid record written at ``offset``."""
    magic, length, synced, crc = _FRAME.unpack(head)
    if magic != MAGIC or len(payload) != length:
        return False
    expected = zlib.crc32(payload, _frame_header_crc(length, synced, offset=offset, salt=salt))
    return bool(crc == expected)


def payload_length(head: bytes | memoryview) -> int:
    """Returns the payload length from a frame header, or -1 if ``head`` is not a frame header."""
    if len(head) < FRAME_BYTES or head[:4] != MAGIC:
        return -1
    length: int = _FRAME.unpack_from(head)[1]
    return length


def iter_records(data: memoryview, offset: int, salt: int) -> Iterator[WalRecord]:
    """Yields the consecutive intact records starting at ``offset``."""
    while (found := read_record_at(data, offset, salt)) is not None:
        yield found[0]
        offset = found[0].end


def count_torn_tail_bytes(
    file: str, data: memoryview, end: int, *, synced: int, salt: int, sealed: bool
) -> int:
    """Returns how many bytes of an incomplete write follow offset ``end``. The caller must truncate them.

    - ``end``: where the intact records end.
    - ``synced``: how many bytes are known to be on disk.
    - ``sealed``: whether another segment follows.

    Raises DamagedFileError if the damaged data had already been synced.
    """
    if end < synced:
        raise DamagedFileError(
            file, end, f"a record that had been written to disk is damaged: {synced} bytes were synced"
        )
    torn = len(bytes(data[end:]).rstrip(b"\0"))
    if not torn:
        return 0
    if sealed:
        raise DamagedFileError(file, end, "a record is damaged, and another segment follows")
    at = _find_intact_record_after(data, end, salt)
    if at is not None:
        raise DamagedFileError(file, end, f"a record is damaged, and an intact one follows at offset {at}")
    return torn


def _find_intact_record_after(data: memoryview, end: int, salt: int) -> int | None:
    """Returns the offset of an intact record that proves corruption at offset ``end``, or None."""
    whole = bytes(data)
    # Limit the search. A stored value that imitates many long records could make it very slow.
    left = _MAX_SEARCH_FACTOR * len(whole)
    last = len(whole) - FRAME_BYTES + len(MAGIC)
    at = whole.find(MAGIC, end + 1, last)
    while at >= 0 and left > 0:
        _, length, synced, _ = _FRAME.unpack_from(whole, at)
        # Each record says how much of the file was synced before it. If that includes ``end``, the damage
        # there can't be an interrupted write.
        if end < synced <= at and at + FRAME_BYTES + length <= len(whole):
            left -= length
            if read_record_at(data, at, salt) is not None:
                return at
        at = whole.find(MAGIC, at + 1, last)
    return None
