"""Fair queuing for the requests of one priority level that are waiting for a seat.

Shuffle sharding assigns each flow a few queues (its hand), so that a busy flow delays few other flows. A
request joins the shortest queue of its flow. The queue whose requests have run for the least time is served
first (start-time fair queuing).
"""

from collections import deque
from hashlib import sha256
from typing import Final

from kube.base.unpatched import asyncio

_ESTIMATED_REQUEST_SECONDS: Final = 0.003
"""The estimated duration of a request that has not finished yet."""


class _RequestQueue:
    __slots__ = ("requests", "service")

    def __init__(self, service: float) -> None:
        self.requests: deque[QueuedRequest] = deque()
        self.service = service
        """The total seconds that this queue's requests have run."""


class QueuedRequest:
    """A request in a queue. `future` is set when the request gets a seat."""

    __slots__ = ("future", "queue")

    def __init__(self, queue: _RequestQueue) -> None:
        self.future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self.queue = queue

    def record_duration(self, seconds: float) -> None:
        """Charges the request's actual duration to its queue, in place of the earlier estimate."""
        self.queue.service += seconds - _ESTIMATED_REQUEST_SECONDS


class FairQueue:
    def __init__(self, queues: int = 1, hand: int = 1, length: int = 0) -> None:
        self.shape = (queues, hand, length)
        """(number of queues, hand size, queue length limit)."""
        self.waiting = 0
        self._queues: dict[int, _RequestQueue] = {}
        self._served = 0.0

    def add(self, flow: str) -> QueuedRequest | None:
        """Adds a request to the flow's shortest queue. Returns None if that queue is full."""
        queues, hand, length = self.shape
        lengths = {number: self._queue_length(number) for number in shuffle_shard(flow, queues, hand)}
        number = min(lengths, key=lengths.__getitem__)
        if lengths[number] >= length:
            return None
        # A new queue starts with the run time of the queue served last. Zero would put it ahead of all
        # others.
        queue = self._queues.setdefault(number, _RequestQueue(self._served))
        waiter = QueuedRequest(queue)
        queue.requests.append(waiter)
        self.waiting += 1
        return waiter

    def _queue_length(self, number: int) -> int:
        queue = self._queues.get(number)
        return 0 if queue is None else len(queue.requests)

    def pop_next(self) -> QueuedRequest:
        """Removes and returns the request that gets the next seat. At least one request must be waiting."""
        queue = min(self._queues.values(), key=lambda queue: queue.service)
        waiter = queue.requests[0]
        self._served = queue.service
        queue.service += _ESTIMATED_REQUEST_SECONDS
        self.remove(waiter)
        return waiter

    def remove(self, waiter: QueuedRequest) -> None:
        """Removes a request if it is still queued."""
        if waiter not in waiter.queue.requests:
            return
        waiter.queue.requests.remove(waiter)
        self.waiting -= 1
        if not waiter.queue.requests:
            self._queues = {number: queue for number, queue in self._queues.items() if queue.requests}


def shuffle_shard(flow: str, queues: int, hand: int) -> list[int]:
    """Returns the queue numbers assigned to a flow by shuffle sharding on its hash."""
    rng = int.from_bytes(sha256(flow.encode()).digest()[:8], "little")
    deck = list(range(queues))
    found = []
    for _ in range(min(hand, queues)):
        rng, card = divmod(rng, len(deck))
        found.append(deck.pop(card))
    return found
