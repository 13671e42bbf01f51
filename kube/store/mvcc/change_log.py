"""An ordered log of keyspace changes. Snapshots share its older segments, so taking a snapshot copies little data."""

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from itertools import chain
from operator import attrgetter

from kube.store.kv import KeyValue

_BLOCK = 1024
"""The maximum number of change log entries that are copied at a time during iteration."""

_mod_revision: Callable[[KeyValue], int] = attrgetter("mod_revision")


def _last_mod_revision(part: Sequence[KeyValue]) -> int:
    return part[-1].mod_revision


class FrozenChangeLog(Collection[KeyValue]):
    """An immutable collection that is stored as several segments."""

    def __init__(self, parts: Iterable[tuple[KeyValue, ...]]) -> None:
        self._parts = tuple(parts)

    def __len__(self) -> int:
        return sum(map(len, self._parts))

    def __iter__(self) -> Iterator[KeyValue]:
        return chain.from_iterable(self._parts)

    def __contains__(self, item: object) -> bool:
        return any(item in part for part in self._parts)

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, (FrozenChangeLog, tuple, list)):
            return NotImplemented
        return len(self) == len(other) and all(map(KeyValue.__eq__, self, other))

    __hash__ = None  # type: ignore[assignment]  # unhashable, since it compares equal to lists


class ChangeLog:
    """An append-only log of changes. Positions are counted from the first change ever made, so
    ``drop_changes_before`` doesn't shift them.
    """

    def __init__(self, changes: Iterable[KeyValue] = ()) -> None:
        self.tail: list[KeyValue] = list(changes)
        """The newest changes. The list is only modified in place, so writers can keep a reference and append to it."""
        self._parts: list[tuple[KeyValue, ...]] = []
        self._offsets: list[int] = []
        """For each segment in ``_parts``, the log position of its first change."""
        self._tail_offset = 0

    def __len__(self) -> int:
        return self.end_position - (self._offsets[0] if self._offsets else self._tail_offset)

    def __iter__(self) -> Iterator[KeyValue]:
        return chain(chain.from_iterable(self._parts), self.tail)

    @property
    def end_position(self) -> int:
        """The index in the log that the next appended change will get."""
        return self._tail_offset + len(self.tail)

    def position_of_revision(self, revision: int) -> int:
        """Returns the position of the first change at or after ``revision``."""
        which = bisect_left(self._parts, revision, key=_last_mod_revision)
        if which < len(self._parts):
            return self._offsets[which] + bisect_left(self._parts[which], revision, key=_mod_revision)
        return self._tail_offset + bisect_left(self.tail, revision, key=_mod_revision)

    def iter_range(self, first: int, last: int) -> Iterator[KeyValue]:
        """Yields the changes at positions [first, last). The caller must not remove them from the log while
        iterating.
        """
        while first < last:
            if first >= self._tail_offset:
                part: Sequence[KeyValue] = self.tail
                begin = first - self._tail_offset
            else:
                which = bisect_right(self._offsets, first) - 1
                part, begin = self._parts[which], first - self._offsets[which]
            block = part[begin : begin + min(_BLOCK, last - first)]
            yield from block
            first += len(block)

    def drop_changes_before(self, position: int) -> None:
        whole = 0
        while whole < len(self._parts) and self._offsets[whole] + len(self._parts[whole]) <= position:
            whole += 1
        del self._parts[:whole], self._offsets[:whole]
        if self._parts:
            if self._offsets[0] < position:
                self._parts[0] = self._parts[0][position - self._offsets[0] :]
                self._offsets[0] = position
        elif position > self._tail_offset:
            del self.tail[: position - self._tail_offset]
            self._tail_offset = position

    def immutable_view(self) -> FrozenChangeLog:
        """Returns an immutable view of all current changes."""
        if self.tail:
            self._parts.append(tuple(self.tail))
            self._offsets.append(self._tail_offset)
            self._tail_offset += len(self.tail)
            self.tail.clear()
        return FrozenChangeLog(self._parts)
