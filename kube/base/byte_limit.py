"""Limits the total size of a watch event queue, because users control how large the events are."""

from collections import deque
from collections.abc import Callable, Iterable
from typing import Final

MAX_BYTES: Final = 32 << 20
UNMEASURED_QUEUE_LENGTH: Final = 16
"""The byte limit applies only to queues with more items than this."""


class QueueByteLimitTracker[T]:
    """Enforces a byte limit on a FIFO queue. Callers need not report removed items, because the tracker
    infers them from the queue's length.
    """

    __slots__ = ("_bytes", "_size_of", "_sizes")

    def __init__(self, size_of: Callable[[T], int]) -> None:
        self._size_of = size_of
        self._sizes: deque[int] | None = None
        self._bytes = 0

    def add_items_and_check_over_limit(self, waiting: int, added: Iterable[T]) -> bool:
        """Records the ``added`` items and returns whether the limit is exceeded. ``waiting`` is the queue
        length before adding them.
        """
        # Not measuring a short queue saves time, and lets a watch's initial events have any size.
        if waiting <= UNMEASURED_QUEUE_LENGTH:
            self._sizes = None
            return False
        sizes = self._sizes
        if sizes is None:
            sizes = self._sizes = deque()
            self._bytes = 0
        for _ in range(len(sizes) - waiting):
            self._bytes -= sizes.popleft()
        new = list(map(self._size_of, added))
        sizes.extend(new)
        self._bytes += sum(new)
        return self._bytes > MAX_BYTES
