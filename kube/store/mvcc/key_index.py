"""A key index that is sorted lazily, on range queries.

Writers report added and removed keys, and the next range query merges them in. A member that serves no range
queries never sorts. If no keys have changed, a query costs two binary searches plus the size of its result.
"""

from bisect import bisect_left, insort
from collections.abc import Mapping
from itertools import chain

from kube.store.kv import ALL_KEYS_END

_CHUNK = 512
"""The number of keys per chunk after a rebuild. A chunk is split when it exceeds twice this size."""


class KeyIndex:
    """A sorted index of the keys of the mapping ``present``. After adding a key to that mapping or removing
    one, the caller must call ``mark_dirty``.
    """

    def __init__(self, present: Mapping[bytes, object]) -> None:
        self._present = present
        self._chunks: list[list[bytes]] = []
        self._firsts: list[bytes] = []
        """The boundaries between chunks: keys of chunk i - 1 < ``_firsts[i]`` <= keys of chunk i."""
        self._dirty: dict[bytes, None] = {}
        self.stale = bool(present)
        """Whether the next query must rebuild the whole index. While this is true, ``mark_dirty`` does nothing."""
        self._size = 0

    def mark_dirty(self, key: bytes) -> None:
        """Tells the index that ``key`` was added to or removed from the mapping that it indexes."""
        if self.stale:
            return
        dirty = self._dirty
        dirty[key] = None
        if len(dirty) > 1024 and len(dirty) > self._size:
            self.stale = True
            dirty.clear()

    def keys_in_range(self, key: bytes, range_end: bytes) -> list[bytes]:
        """Returns the sorted keys in [key, range_end). ``range_end`` must not be empty."""
        first, last = self._locate_range(key, range_end)
        if first == last:
            return []
        chunks = self._chunks
        if first[0] == last[0]:
            return chunks[first[0]][first[1] : last[1]]
        keys = chunks[first[0]][first[1] :]
        keys.extend(chain.from_iterable(chunks[first[0] + 1 : last[0]]))
        if last[0] < len(chunks):
            keys.extend(chunks[last[0]][: last[1]])
        return keys

    def first_keys_in_range(self, key: bytes, range_end: bytes, limit: int) -> list[bytes]:
        """Returns the first ``limit`` keys in [key, range_end), without reading the rest."""
        (chunk, at), last = self._locate_range(key, range_end)
        keys: list[bytes] = []
        while len(keys) < limit and (chunk, at) < last:
            stop = last[1] if chunk == last[0] else len(self._chunks[chunk])
            keys.extend(self._chunks[chunk][at : min(stop, at + limit - len(keys))])
            chunk, at = chunk + 1, 0
        return keys

    def count_in_range(self, key: bytes, range_end: bytes) -> int:
        (chunk, at), (last_chunk, last_at) = self._locate_range(key, range_end)
        if chunk == last_chunk:
            return max(0, last_at - at)
        return sum(map(len, self._chunks[chunk:last_chunk])) - at + last_at

    # ---- finding keys in the chunks

    def _locate_range(self, key: bytes, range_end: bytes) -> tuple[tuple[int, int], tuple[int, int]]:
        if self._dirty or self.stale:
            self._merge_dirty_keys()
        first = self._find_chunk_and_offset(key)
        last = (len(self._chunks), 0) if range_end == ALL_KEYS_END else self._find_chunk_and_offset(range_end)
        return first, max(first, last)

    def _find_chunk_and_offset(self, key: bytes) -> tuple[int, int]:
        """Returns the (chunk, offset) position of the first key that is greater than or equal to ``key``."""
        chunk = self._find_chunk(key)
        if not self._chunks:
            return (0, 0)
        at = bisect_left(self._chunks[chunk], key)
        return (chunk, at) if at < len(self._chunks[chunk]) else (chunk + 1, 0)

    def _find_chunk(self, key: bytes) -> int:
        at = bisect_left(self._firsts, key)
        if at < len(self._firsts) and self._firsts[at] == key:
            return at
        return max(0, at - 1)

    # ---- sorting

    def _merge_dirty_keys(self) -> None:
        dirty = self._dirty
        if self.stale or len(dirty) > self._size // 8 + 64:
            self._rebuild_all_chunks()
        else:
            present = self._present
            for key in dirty:
                if key in present:
                    self._insert(key)
                else:
                    self._remove(key)
        dirty.clear()
        self._size = len(self._present)

    def _rebuild_all_chunks(self) -> None:
        """Rebuilds the whole index. Unless the index is ``stale``, it starts from the already sorted keys,
        which makes sorting fast.
        """
        present = self._present
        if self.stale:
            keys = list(present)
        else:
            keys = [key for key in chain.from_iterable(self._chunks) if key not in self._dirty]
            keys += sorted([key for key in self._dirty if key in present])
        keys.sort()
        self._chunks = [keys[at : at + _CHUNK] for at in range(0, len(keys), _CHUNK)]
        self._firsts = [chunk[0] for chunk in self._chunks]
        self.stale = False

    def _insert(self, key: bytes) -> None:
        if not self._chunks:
            self._chunks, self._firsts = [[key]], [key]
            return
        at = self._find_chunk(key)
        chunk = self._chunks[at]
        position = bisect_left(chunk, key)
        if position < len(chunk) and chunk[position] == key:
            return
        insort(chunk, key, position)
        self._firsts[at] = min(self._firsts[at], key)
        if len(chunk) > 2 * _CHUNK:
            tail = chunk[_CHUNK:]
            del chunk[_CHUNK:]
            self._chunks.insert(at + 1, tail)
            self._firsts.insert(at + 1, tail[0])

    def _remove(self, key: bytes) -> None:
        if not self._chunks:
            return
        at = self._find_chunk(key)
        chunk = self._chunks[at]
        position = bisect_left(chunk, key)
        if position < len(chunk) and chunk[position] == key:
            del chunk[position]
            if not chunk:
                del self._chunks[at]
                del self._firsts[at]
