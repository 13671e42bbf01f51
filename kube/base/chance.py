"""Random numbers from an explicit source, so that the same seed gives the same run."""

import hashlib
import os
import random
from collections.abc import Callable
from typing import Self

SAFE_ALPHABET = "bcdfghjklmnpqrstvwxz2456789"
"""Kubernetes' alphabet for generated names (apimachinery util/rand). It omits vowels and the vowel-like
digits 0, 1 and 3.
"""

_UID_MASK = ~((0xF << 76) | (0x3 << 62))
_UID_BITS = (0x4 << 76) | (0x2 << 62)


class SeededRandom(random.Random):
    """A seeded random number generator. Each instance should have a single owner.

    Use `token` for secrets. The other methods use a Mersenne Twister, whose output can be predicted from
    enough generated names and UIDs.
    """

    def __init__(self, seed: int, entropy: Callable[[int], bytes] | None = None) -> None:
        super().__init__(seed)
        self._key = hashlib.blake2b(repr(seed).encode(), person=b"chance").digest()
        self._tokens = 0
        self._entropy = entropy

    @classmethod
    def system(cls) -> Self:
        """Returns a randomly seeded generator whose tokens come from the operating system."""
        return cls(int.from_bytes(os.urandom(32), "big"), os.urandom)

    def fork(self, name: str) -> SeededRandom:
        """Returns an independent generator that depends only on this generator's seed and `name`.

        With one fork per component, an extra draw in one component does not change the numbers that the other
        components get.
        """
        seed = int.from_bytes(hashlib.blake2b(name.encode(), key=self._key).digest(), "big")
        return SeededRandom(seed, self._entropy)

    def uid(self) -> str:
        """Returns a random version 4 UUID (RFC 4122) as a string."""
        digits = ((self.getrandbits(128) & _UID_MASK) | _UID_BITS).to_bytes(16).hex()
        return f"{digits[:8]}-{digits[8:12]}-{digits[12:16]}-{digits[16:20]}-{digits[20:]}"

    def suffix(self, n: int = 5) -> str:
        """Returns `n` random characters, like the suffix that generateName appends."""
        random, letters = self.random, len(SAFE_ALPHABET)
        return "".join([SAFE_ALPHABET[int(random() * letters)] for _ in range(n)])  # faster than `choices`

    def token(self, nbytes: int = 32) -> bytes:
        """Returns secret bytes that cannot be predicted from the generator's other output."""
        if self._entropy is not None:
            return self._entropy(nbytes)
        self._tokens += 1
        stream = hashlib.shake_256(self._key + self._tokens.to_bytes(8, "big"))
        return stream.digest(nbytes)
