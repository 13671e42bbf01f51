"""Allocates unique numbers, such as node ports, from a range."""

from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from kube.base.chance import SeededRandom

RESERVATION_TTL_SECONDS: Final = 120.0
"""How long a reservation lasts: enough for the request to finish and its object to appear in the watch."""
RANGE_FULL_MESSAGE: Final = "range is full"


class AllocationError(Exception):
    """A value cannot be allocated. The message matches upstream's."""


class NumberRange(NamedTuple):
    """The numbers from ``first`` to ``last``, inclusive. ``static`` is how many of the lowest numbers are set
    aside for explicit requests. Those are assigned automatically only as a last resort.
    """

    first: int
    last: int
    static: int

    def iter_candidates(self, rng: SeededRandom) -> Iterator[int]:
        """Yields every number in the range, in the order in which to try allocating them."""
        dynamic = self.first + self.static
        # The lowest `static` numbers come last, to keep them free for users who ask for a specific number.
        for first, size in ((dynamic, self.last + 1 - dynamic), (self.first, self.static)):
            if size > 0:
                start = rng.randrange(size)
                yield from range(first + start, first + size)
                yield from range(first, first + start)


class NumberAllocator:
    def __init__(self, span: NumberRange) -> None:
        self.span = span
        self.held: Mapping[int, int] = {}
        """Maps each number in use to the count of stored objects that hold it."""
        self._reserved: dict[int, float] = {}
        """Maps each number reserved for an object that is not stored yet to the reservation's expiry time."""

    def __contains__(self, number: int) -> bool:
        return self.span.first <= number <= self.span.last

    def is_free(self, number: int, now: float) -> bool:
        return number not in self.held and self._reserved.get(number, now) <= now

    def reserve(self, number: int, now: float) -> bool:
        """Reserves a number. Returns False if it is in use. ``now`` is a Unix timestamp."""
        is_free = self.is_free(number, now)
        if is_free:
            self._reserved[number] = now + RESERVATION_TTL_SECONDS
        return is_free

    def reserve_next(self, rng: SeededRandom, now: float) -> int:
        """Reserves a random free number. Raises AllocationError if the range is full."""
        for number in self.span.iter_candidates(rng):
            if self.reserve(number, now):
                return number
        raise AllocationError(RANGE_FULL_MESSAGE)

    def unreserve(self, number: int) -> None:
        self._reserved.pop(number, None)
