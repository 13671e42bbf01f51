"""Detects mutations of shared objects in tests.

Modelled on client-go's ``cache.MutationDetector``. API objects are frozen, but their maps are plain dicts,
which a buggy caller can modify.
"""

from hashlib import blake2b
from typing import Any, Final

from kube.apimachinery import serializer

DEFAULT_CAPACITY: Final = 100_000


class CacheMutatedError(AssertionError):
    """A shared object was mutated. ``after`` is its JSON after the mutation."""

    def __init__(self, obj: Any, after: bytes) -> None:
        metadata = obj.metadata
        super().__init__(
            f"{obj.kind} {metadata.namespace}/{metadata.name} at version {metadata.resource_version} was mutated"
            f" in the cache; it is now {after.decode()}"
        )
        self.obj = obj
        self.after = after


class MutationDetector:
    """Detects changes to cached objects, which are shared and must not be modified.

    It remembers each object that enters a cache, together with a digest of its content.

    The detector holds at most ``capacity`` objects. When it is full, the oldest object is verified and
    evicted.
    """

    def __init__(self, capacity: int = DEFAULT_CAPACITY) -> None:
        if capacity < 1:
            raise ValueError(f"the capacity must be at least one object, not {capacity}")
        self._capacity = capacity
        self._seen: dict[int, tuple[Any, bytes]] = {}

    def __len__(self) -> int:
        return len(self._seen)

    def observe(self, obj: Any) -> None:
        """Records an object that enters a cache, or verifies it if it is already known. Raises CacheMutatedError."""
        known = self._seen.get(id(obj))
        if known is not None:
            self._check_digest(*known)
            return
        if len(self._seen) >= self._capacity:
            oldest = next(iter(self._seen))
            self._check_digest(*self._seen.pop(oldest))
        self._seen[id(obj)] = (obj, _digest(serializer.encode(obj)))

    def verify(self) -> None:
        """Raises CacheMutatedError for the first object that has changed."""
        for obj, digest in self._seen.values():
            self._check_digest(obj, digest)

    @staticmethod
    def _check_digest(obj: Any, digest: bytes) -> None:
        encoded = serializer.encode(obj)
        if _digest(encoded) != digest:
            raise CacheMutatedError(obj, encoded)


def _digest(encoded: bytes) -> bytes:
    return blake2b(encoded, digest_size=16).digest()
