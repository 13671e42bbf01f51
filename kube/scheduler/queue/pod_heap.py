"""A heap of pods, the one with the smallest key first."""

import heapq
from collections.abc import Iterator, Mapping
from typing import Any

from kube.scheduler.queue.queued_pod import QueuedPod


class PodHeap:
    """A heap of pods with lazy deletion. Moving a pod within the scheduling queue gives it a new ``ticket``
    number. Heap entries with an old number are dropped when they reach the top.
    """

    def __init__(self, pods: Mapping[str, QueuedPod]) -> None:
        """``pods`` holds all pods in the queue, by UID."""
        self._pods = pods
        self._entries: list[tuple[Any, int, str]] = []

    def push(self, key: Any, queued: QueuedPod) -> None:
        heapq.heappush(self._entries, (key, queued.ticket, queued.pod.metadata.uid))

    def peek_sort_key(self) -> Any:
        """Returns the smallest key, or None if the heap is empty."""
        entries = self._entries
        while entries:
            key, ticket, uid = entries[0]
            queued = self._pods.get(uid)
            if queued is not None and queued.ticket == ticket:
                return key
            heapq.heappop(entries)
        return None

    def pop(self) -> QueuedPod | None:
        while self._entries:
            _, ticket, uid = heapq.heappop(self._entries)
            queued = self._pods.get(uid)
            if queued is not None and queued.ticket == ticket:
                return queued
        return None

    def tickets(self) -> Iterator[int]:
        """Returns the ``ticket`` number of each heap entry, including outdated entries that have not been
        dropped yet.
        """
        return (ticket for _, ticket, _ in self._entries)
