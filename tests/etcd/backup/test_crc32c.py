import random

import pytest

from kube.etcd.backup.crc32c import Crc32c


def compute_bit_by_bit(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def test_the_standard_check_value_is_reproduced():
    crc = Crc32c()
    crc.update(b"123456789")
    assert crc.finish() == 0xE3069283


@pytest.mark.parametrize("size", [0, 1, 4, 5, 12, 13, 1000, 70_000])
def test_data_in_pieces_has_the_checksum_of_the_whole(size):
    data = random.Random(size).randbytes(size)
    crc = Crc32c()
    for start in range(0, size, 777):
        crc.update(data[start : start + 777])
    assert crc.finish() == compute_bit_by_bit(data)
