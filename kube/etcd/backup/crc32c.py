"""CRC-32C, which etcd uses as the hash of a backup. The standard library has only CRC-32.

A CRC is the remainder of a polynomial division over GF(2). Here the polynomials are Python's integers, whose
shifts and XORs are several times as fast as a table lookup for each byte.
"""

from collections.abc import Iterable
from functools import cache
from typing import Final

_POLYNOMIAL: Final = 0x1_1EDC_6F41
_ALL_ONES: Final = 0xFFFF_FFFF
_BATCH_BYTES: Final = 64 * 1024
_REVERSED_BITS: Final = bytes(int(f"{byte:08b}"[::-1], 2) for byte in range(256))


class Crc32c:
    def __init__(self) -> None:
        self._remainder = _ALL_ONES
        self._pending = bytearray()

    def update(self, data: bytes | memoryview) -> None:
        self._pending += data
        if len(self._pending) >= _BATCH_BYTES:
            self._flush()

    def finish(self) -> int:
        self._flush()
        return int(f"{self._remainder ^ _ALL_ONES:032b}"[::-1], 2)

    def _flush(self) -> None:
        message = int.from_bytes(self._pending.translate(_REVERSED_BITS))
        self._remainder = _reduce((self._remainder << 8 * len(self._pending)) ^ (message << 32))
        self._pending.clear()


def _reduce(value: int) -> int:
    """Divides by the polynomial. Each step folds the bits above a power of two into those below it."""
    while value.bit_length() > 64:
        split = 1 << ((value.bit_length() - 1).bit_length() - 1)
        high = value >> split
        value ^= high << split
        for exponent in _reduce_power(split):
            value ^= high << exponent
    while value.bit_length() > 32:
        value ^= _POLYNOMIAL << (value.bit_length() - 33)
    return value


@cache
def _reduce_power(exponent: int) -> Iterable[int]:
    """Returns the exponents in the remainder of x to the given power."""
    remainder = _reduce(_reduce(1 << (exponent - 1)) << 1)
    return tuple(bit for bit in range(32) if remainder >> bit & 1)
