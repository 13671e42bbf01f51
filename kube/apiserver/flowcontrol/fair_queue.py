"""The requests of one priority level that wait for a seat, in queues that get equal time.

Each flow has a few of the queues, its hand, and a request goes into the shortest of them. So a flow with many requests
delays only the few flows that have the same hand. Start-time fair queuing serves the queues: first the one that has
received the least service.
"""

import asyncio
from collections import deque
from hashlib import sha256
from typing import Final

_ASSUMED_SECONDS: Final = 0.003
"""The time of a request that has not ended."""


class _Queue:
    __slots__ = ("requests", "service")

    def __init__(self, service: float) -> None:
        self.requests: deque[Waiter] = deque()
        self.service = service
        """Seconds of service so far. A new queue begins with those of the queue that was served last."""


class Waiter:
    """A request in a queue. `future` is set when the request gets a seat."""

    __slots__ = ("future", "queue")

    def __init__(self, queue: _Queue) -> None:
        self.future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self.queue = queue

    def took(self, seconds: float) -> None:
        """Count the real time of the request instead of the assumed one."""
        self.queue.service += seconds - _ASSUMED_SECONDS


class FairQueue:
    def __init__(self, queues: int = 1, hand: int = 1, length: int = 0) -> None:
        self.shape = (queues, hand, length)
        """The number of queues, the number of those that one flow uses, and the most requests in a queue."""
        self.waiting = 0
        self._queues: dict[int, _Queue] = {}
        self._served = 0.0

    def add(self, flow: str) -> Waiter | None:
        """A place in the flow's shortest queue; None if that is full."""
        queues, hand, length = self.shape
        lengths = {number: self._length(number) for number in deal(flow, queues, hand)}
        number = min(lengths, key=lengths.__getitem__)
        if lengths[number] >= length:
            return None
        queue = self._queues.setdefault(number, _Queue(self._served))
        waiter = Waiter(queue)
        queue.requests.append(waiter)
        self.waiting += 1
        return waiter

    def _length(self, number: int) -> int:
        queue = self._queues.get(number)
        return 0 if queue is None else len(queue.requests)

    def next(self) -> Waiter:
        """Take out the request that gets the next seat. There must be one."""
        queue = min(self._queues.values(), key=lambda queue: queue.service)
        waiter = queue.requests[0]
        self._served = queue.service
        queue.service += _ASSUMED_SECONDS
        self.remove(waiter)
        return waiter

    def remove(self, waiter: Waiter) -> None:
        """Take out a request, if it is still there."""
        if waiter not in waiter.queue.requests:
            return
        waiter.queue.requests.remove(waiter)
        self.waiting -= 1
        if not waiter.queue.requests:
            self._queues = {number: queue for number, queue in self._queues.items() if queue.requests}


def deal(flow: str, queues: int, hand: int) -> list[int]:
    """The queues of a flow, which its hash chooses."""
    chance = int.from_bytes(sha256(flow.encode()).digest()[:8], "little")
    deck = list(range(queues))
    found = []
    for _ in range(min(hand, queues)):
        chance, card = divmod(chance, len(deck))
        found.append(deck.pop(card))
    return found
