"""A set of keys, built from single keys and key ranges.

This module is used to validate txns. etcd uses an interval tree instead (``checkIntervals``).
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from itertools import repeat

from kube.store.kv import ALL_KEYS_END


class KeyRanges:
    """A set of keys and key ranges. Insertions and lookups take one binary search."""

    def __init__(self) -> None:
        self._keys: dict[bytes, None] = {}
        self._starts: list[bytes] = []
        """The sorted start keys of the ranges. Ranges never overlap or touch."""
        self._ends: list[bytes] = []
        self._tail: bytes | None = None
        """The start of the unbounded range, or None if the set has no unbounded range."""

    def __len__(self) -> int:
        return len(self._keys) + len(self._starts) + (self._tail is not None)

    def __contains__(self, key: bytes) -> bool:
        if key in self._keys or (self._tail is not None and key >= self._tail):
            return True
        at = bisect_right(self._starts, key)
        return at > 0 and key < self._ends[at - 1]

    def add(self, key: bytes, range_end: bytes) -> None:
        """Adds [key, range_end). An empty ``range_end`` adds only ``key``, and ``ALL_KEYS_END`` adds every
        key from ``key`` on.
        """
        if not range_end:
            self._keys[key] = None
        elif range_end == ALL_KEYS_END:
            self._tail = key if self._tail is None else min(self._tail, key)
        elif key < range_end:
            self._add_range(key, range_end)

    def _add_range(self, start: bytes, end: bytes) -> None:
        first, last = bisect_left(self._ends, start), bisect_right(self._starts, end)
        if first < last:
            start, end = min(start, self._starts[first]), max(end, self._ends[last - 1])
        self._starts[first:last] = [start]
        self._ends[first:last] = [end]

    def union(self, other: KeyRanges) -> KeyRanges:
        """Merges the smaller set into the larger set and returns the larger. Only the returned set may be
        used afterwards.
        """
        if len(self) < len(other):
            return other.union(self)
        for key, range_end in other.iter_ranges():
            self.add(key, range_end)
        return self

    def iter_ranges(self) -> Iterator[tuple[bytes, bytes]]:
        """Yields the (key, range_end) pairs that make up the set."""
        yield from zip(self._keys, repeat(b""))
        yield from zip(self._starts, self._ends, strict=True)
        if self._tail is not None:
            yield self._tail, ALL_KEYS_END
