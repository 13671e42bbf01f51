"""The work queue: keys that need to be reconciled, and the delays after failures.

Semantics: client-go's util/workqueue. A key that is added several times is handed out once. If it is added
while it is processed, it waits until `done`. Pure: the queue neither sleeps nor blocks. `get` returns None if
no key is due, and `next_ready` says when one will be; the actor `kube.actors.controller` has the workers and
the timer.
"""

import heapq
import itertools
from collections import deque
from collections.abc import Callable, Hashable
from typing import Final, Generic, Protocol, TypeVar

from msgspec import Struct

from kube.base.metrics import Counter, Family, Gauge, Histogram, Metrics

K = TypeVar("K", bound=Hashable)

_RESOLUTION: Final = 1e-6
"""An item can be handed out this many seconds early. Sums of times are rounded, so a timer can fire slightly
too soon, and under a simulated clock that stands still it would then fire forever. For the same reason a
delay is never shorter than twice this.
"""


class Result(Struct, frozen=True):
    """The result of a reconciliation: call again after ``requeue_after`` seconds, or only after a change.

    ``deferred``: nothing was tried, so earlier failures of the key still count.
    """

    requeue_after: float | None = None
    deferred: bool = False


class InvalidObjectError(ValueError):
    """A stored object has a value that validation would refuse. The log gets one line without a traceback."""


class NotYetError(Exception):
    """A reconciler has to wait for something that it cannot influence. The log gets one line without a traceback."""


class Reconciler(Protocol):
    """Brings the object with `key` (`namespace/name`, or `name`) closer to its spec. Idempotent.

    An exception is logged, and the key is tried again under the rate limit.
    """

    async def reconcile(self, key: str) -> Result: ...


class RateLimiter:
    """Decides how long a failed item waits: ``base_delay * 2**failures`` seconds, at most ``max_delay``. In
    addition, after the first ``burst`` failures, all items together get at most ``qps`` new attempts a
    second.

    The defaults are those of most of upstream's controllers. Times are seconds of a monotonic clock.
    """

    def __init__(
        self, base_delay: float = 0.005, max_delay: float = 1000.0, *, qps: float = 10.0, burst: float = 100.0
    ) -> None:
        self._base_delay = base_delay
        self._max_delay = max_delay
        self._qps = qps
        self._burst = burst
        self._tokens = burst
        """Below zero: tokens that are promised to waiting items."""
        self._last = 0.0
        self._failures: dict[Hashable, int] = {}

    def when(self, item: Hashable, now: float) -> float:
        """The seconds that ``item`` has to wait. This counts as one more failure."""
        failures = self._failures.get(item, 0)
        self._failures[item] = failures + 1
        self._tokens = min(self._burst, self._tokens + (now - self._last) * self._qps) - 1
        self._last = now
        return max(
            min(self._base_delay * 2.0 ** min(failures, 1000), self._max_delay), -self._tokens / self._qps
        )

    def forget(self, item: Hashable) -> None:
        """The item was processed successfully or given up: reset its failures."""
        self._failures.pop(item, None)

    def num_requeues(self, item: Hashable) -> int:
        """Failures since ``item`` was last forgotten."""
        return self._failures.get(item, 0)


class WorkQueue(Generic[K]):
    """The keys that need work, in the order in which they were added. None cannot be a key.

    `now` returns seconds of a monotonic clock. With a `name` and `metrics`, the queue has the metrics of
    upstream's named queues.
    """

    def __init__(
        self,
        now: Callable[[], float],
        *,
        name: str = "",
        rate_limiter: RateLimiter | None = None,
        metrics: Metrics | None = None,
    ) -> None:
        self._now = now
        self._limiter = rate_limiter or RateLimiter()
        # All items of the queue are dirty and not in process. An item in process can become dirty again.
        self._queue: deque[K] = deque()
        self._dirty: dict[K, float] = {}
        """The time since which each item waits."""
        self._processing: dict[K, float] = {}
        """The time since which each item is in process."""
        self._waiting: dict[K, float] = {}
        self._waiting_heap: list[tuple[float, int, K]] = []
        self._sequence = itertools.count()
        self._shutting_down = False
        self._metrics = _QueueMetrics(metrics if metrics is not None and name else Metrics(), name, self)

    # Adding

    def add(self, item: K) -> None:
        """Add an item. Ignored if it already waits, and after `shut_down`."""
        if self._shutting_down or item in self._dirty:
            return
        self._dirty[item] = self._now()
        self._metrics.adds.inc()
        if item not in self._processing:
            self._queue.append(item)

    def add_after(self, item: K, seconds: float) -> None:
        """Add `item` after a delay. The earliest of several such times counts."""
        if self._shutting_down:
            return
        self._metrics.retries.inc()
        if seconds <= 0:
            self.add(item)
            return
        ready = self._now() + max(seconds, 2 * _RESOLUTION)
        if item in self._waiting and self._waiting[item] <= ready:
            return
        self._waiting[item] = ready
        heapq.heappush(self._waiting_heap, (ready, next(self._sequence), item))

    def add_rate_limited(self, item: K) -> float:
        """Add `item` after the rate limiter's delay, which is returned."""
        seconds = self._limiter.when(item, self._now())
        self.add_after(item, seconds)
        return seconds

    def forget(self, item: K) -> None:
        """`item` no longer fails: reset its failures."""
        self._limiter.forget(item)

    def num_requeues(self, item: K) -> int:
        return self._limiter.num_requeues(item)

    # Working

    def get(self) -> K | None:
        """The next item to process, or None if none is due. Call `done` afterwards."""
        if self._waiting_heap:
            self.release()
        if not self._queue:
            return None
        item = self._queue.popleft()
        now = self._processing[item] = self._now()
        since = self._dirty.pop(item)
        self._metrics.queue_duration.observe(now - since)
        return item

    def done(self, item: K) -> None:
        """The item was processed. If it was added again meanwhile, it waits again. Raises KeyError if it was
        not in process.
        """
        since = self._processing.pop(item)
        self._metrics.work_duration.observe(self._now() - since)
        if item in self._dirty:
            self._queue.append(item)

    # Time

    def release(self) -> None:
        """Add the items whose delay has expired."""
        heap, waiting = self._waiting_heap, self._waiting
        due = self._now() + _RESOLUTION
        while heap and heap[0][0] <= due:
            ready, _, item = heapq.heappop(heap)
            if waiting.get(item) == ready:  # else an earlier time has replaced this one
                del waiting[item]
                self.add(item)

    def next_ready(self) -> float | None:
        """The seconds until `release` has an item to add (0 or less if it has one now); None if no item is delayed."""
        heap = self._waiting_heap
        while heap and self._waiting.get(heap[0][2]) != heap[0][0]:
            heapq.heappop(heap)
        return heap[0][0] - self._now() if heap else None

    # Ending

    def shut_down(self) -> None:
        """Ignore new items and drop delayed ones. Queued items are still handed out."""
        self._shutting_down = True
        self._waiting.clear()
        self._waiting_heap.clear()

    def close_metrics(self) -> None:
        """Remove the queue's metrics."""
        self._metrics.close()

    def __len__(self) -> int:
        """The number of items that can be handed out now."""
        return len(self._queue)

    @property
    def depth(self) -> int:
        """The number of items that need work, including items in process that were added again."""
        return len(self._dirty)

    def unfinished(self) -> tuple[float, float]:
        """The total and the longest time for which the current items have been in process."""
        now = self._now()
        ages = [now - since for since in self._processing.values()]
        return sum(ages), max(ages, default=0.0)


_LABELS: Final = ("name",)
_SECONDS: Final = tuple(10.0**exponent for exponent in range(-8, 2))


class _QueueMetrics:
    """client-go's metrics of one named queue; names, help and buckets are upstream's."""

    def __init__(self, metrics: Metrics, name: str, queue: WorkQueue[K]) -> None:
        def counter(what: str, text: str) -> Counter:
            return metrics.counter(f"workqueue_{what}_total", text, _LABELS).child(name)

        def histogram(what: str, text: str) -> Histogram:
            return metrics.histogram(f"workqueue_{what}_duration_seconds", text, _LABELS, _SECONDS).child(
                name
            )

        def gauge(what: str, text: str, read: Callable[[], float]) -> Family[Gauge]:
            family = metrics.gauge(f"workqueue_{what}", text, _LABELS)
            family.read_from(read, name)
            return family

        self.adds = counter("adds", "Total number of adds handled by workqueue")
        self.retries = counter("retries", "Total number of retries handled by workqueue")
        self.queue_duration = histogram(
            "queue", "How long in seconds an item stays in workqueue before being requested."
        )
        self.work_duration = histogram("work", "How long in seconds processing an item from workqueue takes.")
        self._name = name
        self._families = (
            gauge("depth", "Current depth of workqueue", lambda: queue.depth),
            gauge(
                "unfinished_work_seconds",
                "How many seconds of work has been done that is in progress and hasn't been observed by work_duration.",
                lambda: queue.unfinished()[0],
            ),
            gauge(
                "longest_running_processor_seconds",
                "How many seconds has the longest running processor for workqueue been running.",
                lambda: queue.unfinished()[1],
            ),
        )

    def close(self) -> None:
        """Stop reading from the queue; what was counted stays."""
        for family in self._families:
            family.remove(self._name)
