"""Records which keys have changed since a given position, so that readers recompute only those keys."""

from collections.abc import Hashable, Iterator
from typing import Final

MAX_ENTRIES: Final = 100_000


class DeviceChangeLog[K: Hashable]:
    """A log that keeps only the latest change of each key. Beyond ``MAX_ENTRIES`` keys, the oldest are dropped."""

    def __init__(self) -> None:
        self.position = 0
        self._forgotten = 0
        """The position of the newest change that was dropped from the log because the log was full."""
        self._last: dict[K, int] = {}
        """Maps each key to the log position of its last change. The entries are ordered by position."""

    def record_changed_key(self, key: K) -> None:
        self.position += 1
        self._last.pop(key, None)
        self._last[key] = self.position
        if len(self._last) > MAX_ENTRIES:
            self._forgotten = self._last.pop(next(iter(self._last)))

    def has_all_changes_since(self, position: int) -> bool:
        """Returns whether the log still has every change after ``position``."""
        return self._forgotten <= position

    def keys_changed_since(self, position: int) -> Iterator[K]:
        for key, number in reversed(self._last.items()):
            if number <= position:
                return
            yield key
