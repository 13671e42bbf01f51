"""The pods that are backing off after failed attempts. The back-off grows with the number of attempts."""

from collections.abc import Iterator, Mapping

from kube.scheduler.queue.pod_heap import PodHeap
from kube.scheduler.queue.queued_pod import QueuedPod


class BackoffQueue:
    """The back-off part of the scheduling queue."""

    def __init__(self, pods: Mapping[str, QueuedPod], first: float, longest: float) -> None:
        """``pods`` holds all pods in the queue, by UID. ``first`` and ``longest`` are the initial and maximum
        back-off in seconds.
        """
        self._first = first
        self._longest = longest
        self._rejected = PodHeap(pods)
        """Rejected pods, ordered by back-off expiry. An idle scheduler may pop them early."""
        self._after_error = PodHeap(pods)
        """Pods whose attempt failed with an error, ordered by back-off expiry. They always wait for the full
        back-off.
        """

    def backoff_expiry(self, queued: QueuedPod) -> float:
        count = queued.errors or queued.rejections
        if not count:
            return queued.timestamp
        return queued.timestamp + min(self._first * float(2 ** min(count - 1, 30)), self._longest)

    def add(self, queued: QueuedPod) -> None:
        heap = self._after_error if queued.errors else self._rejected
        heap.push(self.backoff_expiry(queued), queued)

    def pop_pod_still_backing_off(self) -> QueuedPod | None:
        return self._rejected.pop()

    def pop_expired(self, now: float) -> Iterator[QueuedPod]:
        """Pops and yields the pods whose back-off has expired."""
        for heap in (self._rejected, self._after_error):
            while (end := heap.peek_sort_key()) is not None and end <= now:
                queued = heap.pop()
                assert queued is not None
                yield queued

    def next_expiry(self) -> float | None:
        ends = (self._rejected.peek_sort_key(), self._after_error.peek_sort_key())
        return min((end for end in ends if end is not None), default=None)

    def tickets(self) -> Iterator[int]:
        yield from self._rejected.tickets()
        yield from self._after_error.tickets()
