"""The bytes after the intact records of a segment: an incomplete record, or damage."""

import random
import struct
import zlib

import pytest

from kube.store.wal import record
from kube.store.wal.record import FRAME_BYTES, MAGIC, DamagedFileError, count_torn_tail_bytes, encode_frame

SALT = 7


def forged(size: int, end: int) -> bytes:
    """A value full of record headers. Each of them claims that its record covers all the rest, and that it is
    newer than the damaged bytes.
    """
    count = size // FRAME_BYTES
    return b"".join(
        struct.pack("<4sIII", MAGIC, (count - at - 1) * FRAME_BYTES, end + 1, 0) for at in range(count)
    )


class Summed:
    """Counts the bytes of which a checksum is computed."""

    def __init__(self) -> None:
        self.bytes = 0

    def crc32(self, data: bytes, value: int = 0) -> int:
        self.bytes += len(data)
        return zlib.crc32(data, value)


def torn(size: int) -> tuple[memoryview, int]:
    """An intact record, followed by an incomplete one with forged headers. Also returns the position of the
    latter.
    """
    good = encode_frame(b"x" * 100, offset=0, synced=0, salt=SALT)
    end = len(good)
    tail = bytearray(encode_frame(forged(size, end), offset=end, synced=end, salt=SALT))
    tail[FRAME_BYTES + 4] ^= 1
    return memoryview(good + bytes(tail)), end


def work(size: int, monkeypatch: pytest.MonkeyPatch) -> int:
    data, end = torn(size)
    summed = Summed()
    with monkeypatch.context() as patch:
        patch.setattr(record, "zlib", summed)
        assert (
            count_torn_tail_bytes("f", data, end, synced=end, salt=SALT, sealed=False)
            == len(bytes(data).rstrip(b"\0")) - end
        )
    return summed.bytes


def test_the_cost_of_forged_headers_is_proportional_to_the_size_of_the_incomplete_record(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A client can put as many of them into a value as fit, and each one alone would need a checksum of the
    whole value.
    """
    small, large = work(16_000, monkeypatch), work(64_000, monkeypatch)
    assert large < 5 * small


@pytest.mark.parametrize("size", [0, 10, 1000, 5000, 100_000])
def test_an_intact_record_among_forged_headers_is_found(size: int) -> None:
    data, end = torn(800)
    rng = random.Random(size)
    at = len(data)
    sound = encode_frame(rng.randbytes(size), offset=at, synced=end + 1, salt=SALT)
    whole = memoryview(bytes(data) + sound + forged(400, end))
    with pytest.raises(DamagedFileError, match=f"at offset {end}: .* an intact one follows at offset {at}$"):
        count_torn_tail_bytes("f", whole, end, synced=end, salt=SALT, sealed=False)


@pytest.mark.parametrize(
    "synced",
    [
        pytest.param(0, id="nothing"),
        pytest.param(116, id="what is before it"),
        pytest.param(10**9, id="what is behind it"),
    ],
)
def test_a_record_from_before_the_sync_of_the_damaged_bytes_proves_no_damage(synced: int) -> None:
    data, end = torn(1000)
    assert end == 116
    whole = memoryview(bytes(data) + encode_frame(b"later", offset=len(data), synced=synced, salt=SALT))
    assert count_torn_tail_bytes("f", whole, end, synced=end, salt=SALT, sealed=False) == len(whole) - end
