"""The seats (concurrency slots) of API Priority and Fairness, which all priority levels share."""

import math
from collections.abc import Iterable, Mapping
from typing import Final

from msgspec import Struct

from kube.api.types.flowcontrol_v1 import PriorityLevelConfiguration
from kube.apiserver.flowcontrol.fair_queue import FairQueue, QueuedRequest
from kube.apiserver.tuning import DEFAULT_TUNING

SERVER_SEATS: Final = DEFAULT_TUNING.total_inflight_limit


class SeatLimits(Struct, frozen=True):
    """A priority level's seat limits: its nominal share, the seats it never lends (`lower`), and its maximum
    with borrowing (`upper`).
    """

    nominal: int
    lower: int
    upper: int


def compute_seat_limits(
    levels: Iterable[PriorityLevelConfiguration], seats: int = SERVER_SEATS
) -> dict[str, SeatLimits]:
    """Computes each level's limits from its share of the server's seats, keyed by level name."""
    parts = {level.metadata.name: level.spec.limited or level.spec.exempt for level in levels}
    shares = {name: (part and part.nominal_concurrency_shares) or 0 for name, part in parts.items()}
    total = sum(shares.values()) or 1
    found = {}
    for name, part in parts.items():
        nominal = -(-seats * shares[name] // total)
        lendable = _percent_of(nominal, (part and part.lendable_percent) or 0)
        borrowing = getattr(part, "borrowing_limit_percent", None)
        most = nominal + (seats if borrowing is None else _percent_of(nominal, borrowing))
        found[name] = SeatLimits(nominal, nominal - lendable, most)
    return found


def _percent_of(seats: int, part: int) -> int:
    return int(seats * part / 100 + 0.5)


class PriorityLevel:
    """The runtime state of a priority level."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.uid = ""
        self.exempt = False
        self.limits = SeatLimits(0, 0, 0)
        self.in_use = 0
        self.rejects = False
        """Whether requests are rejected instead of queued when no seat is free."""
        self.queue = FairQueue()
        self.last_wait = -math.inf
        """The monotonic time at which a request last had to wait."""
        self.crowded_since = 0.0
        """The ``time.process_time()`` at which requests started to queue."""


class SeatAllocator:
    """Allocates seats to priority levels. Each level is guaranteed its lower limit and may borrow unused seats."""

    def __init__(self, steps_per_turn: float = math.inf, seats: int = SERVER_SEATS) -> None:
        """``steps_per_turn`` limits how many requests and response chunks each priority level may handle per
        event loop iteration. Further requests wait for the next iteration, even if seats are free.
        """
        self._steps_per_turn = steps_per_turn
        self._seats = seats
        self._levels: dict[str, PriorityLevel] = {}
        self._size = 0
        self._committed = 0
        """The number of seats that cannot be lent out: the sum of max(seats in use, guaranteed seats) over
        all priority levels.
        """
        self._is_crowded = False
        """Whether any priority level may have queued requests."""
        self.steps: dict[PriorityLevel, int] = {}
        """The work in this event loop iteration: requests started, and chunks of long responses."""
        self.pieces: dict[PriorityLevel, int] = {}
        """The response chunks sent in this event loop iteration. They count toward the next one's ``steps``."""

    def configure(self, configs: Iterable[PriorityLevelConfiguration]) -> Mapping[str, PriorityLevel]:
        """Applies the configurations and returns the levels by name. Running and queued requests are kept,
        even if their level was deleted.
        """
        configs = tuple(configs)
        found = compute_seat_limits(configs, self._seats)
        for config in configs:
            name = config.metadata.name
            level = self._levels.setdefault(name, PriorityLevel(name))
            level.uid, level.limits = config.metadata.uid, found[name]
            level.exempt = config.spec.type == "Exempt"
            queuing = config.spec.limited and config.spec.limited.limit_response.queuing
            level.rejects = not queuing
            if queuing:
                level.queue.shape = (queuing.queues, queuing.hand_size, queuing.queue_length_limit)
        for name in self._levels.keys() - found.keys():
            if not self._levels[name].in_use and not self._levels[name].queue.waiting:
                del self._levels[name]
        self._size = sum(limit.nominal for limit in found.values())
        self._committed = sum(max(level.in_use, level.limits.lower) for level in self._levels.values())
        self._grant_seats_to_waiters()
        return {name: self._levels[name] for name in found}

    def try_acquire(self, level: PriorityLevel) -> bool:
        """Takes a seat if one is free and no request of this level is queued. Returns whether it succeeded."""
        if level.queue.waiting or not self._has_capacity(level):
            return False
        self._occupy_concurrency_seat(level)
        return True

    def enqueue(self, level: PriorityLevel, flow: str) -> QueuedRequest | None:
        """Queues a request at this level. Returns None if the queue is full."""
        self._is_crowded = True
        return level.queue.add(flow)

    def release_seat(self, level: PriorityLevel) -> None:
        """Releases a seat, which may immediately be given to a queued request."""
        level.in_use -= 1
        if level.in_use >= level.limits.lower:
            self._committed -= 1
        if self._is_crowded:
            self._grant_seats_to_waiters()

    def reset_work_and_admit_waiters(self) -> bool:
        """Resets the work counters for a new event loop iteration, and admits queued requests.

        If the result is True, call this method again in the next iteration.
        """
        self.steps, self.pieces = self.pieces, {}
        if self._is_crowded:
            self._grant_seats_to_waiters()
        return bool(self.steps)

    def _has_capacity(self, level: PriorityLevel) -> bool:
        if self.steps.get(level, 0) >= self._steps_per_turn:
            return False
        if level.exempt or level.in_use < level.limits.lower:
            return True
        return level.in_use < level.limits.upper and self._committed < self._size

    def _occupy_concurrency_seat(self, level: PriorityLevel) -> None:
        if level.in_use >= level.limits.lower:
            self._committed += 1
        level.in_use += 1
        if not level.exempt:
            self.steps[level] = self.steps.get(level, 0) + 1

    def _grant_seats_to_waiters(self) -> None:
        for level in self._levels.values():
            while level.queue.waiting and self._has_capacity(level):
                waiter: QueuedRequest = level.queue.pop_next()
                if not waiter.future.cancelled():  # the request may have just timed out
                    self._occupy_concurrency_seat(level)
                    waiter.future.set_result(None)
        self._is_crowded = any(level.queue.waiting for level in self._levels.values())
