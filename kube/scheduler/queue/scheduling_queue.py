"""The scheduling queue with three parts: active pods, pods that back off, and unschedulable pods.

The back-off grows with each failed attempt, by default from 1 s to 10 s. An idle scheduler retries a pod
before its back-off ends, unless an error caused the back-off (KEP-5142). Unschedulable pods wait for an event
that may help them (KEP-4247), for at most 5 minutes.

``now`` arguments are in seconds on a monotonic clock. Semantics: pkg/scheduler/backend/queue.
"""

from collections import Counter, deque
from collections.abc import Callable, Iterator, Mapping
from itertools import count, islice
from typing import Any, Final

from kube.api.types.core_v1 import Pod
from kube.base.cache import estimate_size_bytes
from kube.scheduler.framework.events import ClusterEvent
from kube.scheduler.framework.status import Status
from kube.scheduler.queue.backoff_pods import BackoffQueue
from kube.scheduler.queue.hints import Hints, QueueingHints
from kube.scheduler.queue.pod_heap import PodHeap
from kube.scheduler.queue.queued_pod import (
    ACTIVE,
    BACKOFF,
    GATED,
    IN_FLIGHT,
    UNSCHEDULABLE,
    QueuedPod,
    SubQueueName,
)
from kube.scheduler.queue.unschedulable_pods import UnschedulablePods

INITIAL_BACKOFF: Final = 1.0
MAX_BACKOFF: Final = 10.0
MAX_UNSCHEDULABLE_SECONDS: Final = 300.0
MAX_EARLY_REJECTIONS: Final = 100
"""After this many rejections since the last cluster event, an idle scheduler stops retrying pods early."""
_MAX_EVENTS: Final = 256
"""The number of recent cluster events to keep. If more events arrive during one scheduling attempt, the pod
skips the queueing hints and goes straight to back-off.
"""
_MAX_EVENT_BYTES: Final = 64 << 10
"""To save memory, a cluster event is not kept if its old object is larger than this."""

_SUBQUEUES_WAITING_FOR_EVENTS: Final = (UNSCHEDULABLE, GATED)
"""The parts of the queue in which pods wait for events."""

SortKey = Callable[[Pod, float], Any]
PreEnqueue = Callable[[Pod], Status]


class SchedulingQueue:
    """The scheduling queue. Each pod is in exactly one part of it."""

    def __init__(
        self,
        sort_key: SortKey,
        pre_enqueue: PreEnqueue,
        hints: Mapping[str, Hints],
        *,
        initial_backoff: float = INITIAL_BACKOFF,
        max_backoff: float = MAX_BACKOFF,
    ) -> None:
        """``hints`` maps each profile name to its queueing hints. The back-off times are in seconds."""
        self._sort_key = sort_key
        self._pre_enqueue = pre_enqueue
        self.hints = QueueingHints(hints)
        self._pods: dict[str, QueuedPod] = {}
        self._active = PodHeap(self._pods)
        self._failed = PodHeap(self._pods)
        """Active pods for which a plugin raised an error. They may have no sort key, so they need their own
        heap.
        """
        self._backoff = BackoffQueue(self._pods, initial_backoff, max_backoff)
        self._unschedulable = UnschedulablePods(self.hints)
        self._tickets = count(1)
        self._events = 0
        self._recent: deque[tuple[ClusterEvent, Any, Any]] = deque(maxlen=_MAX_EVENTS)
        """The most recent cluster events that arrived while a pod was being scheduled."""
        self._rejections = 0
        """The number of scheduling attempts that plugins have rejected since the last cluster event."""
        self.counts = dict.fromkeys(SubQueueName, 0)
        self.incoming = Counter[tuple[str, str]]()
        """Counts the pods that entered each part of the queue, by (queue, event)."""

    def __len__(self) -> int:
        return len(self._pods)

    def __contains__(self, uid: str) -> bool:
        return uid in self._pods

    def __iter__(self) -> Iterator[QueuedPod]:
        return iter(tuple(self._pods.values()))

    def get(self, uid: str) -> QueuedPod | None:
        return self._pods.get(uid)

    @property
    def has_unschedulable_pods(self) -> bool:
        """Whether any pod is unschedulable and waiting for a change in the cluster."""
        return bool(self._unschedulable)

    # Updates from the API

    def add(self, pod: Pod, now: float) -> None:
        known = self._pods.get(pod.metadata.uid)
        if known is not None:
            self._replace_pod(known, pod)
            return
        queued = self._pods[pod.metadata.uid] = QueuedPod(pod, now, now)
        self.counts[IN_FLIGHT] += 1
        self._enqueue(queued, "UnschedulablePodAdd")

    def update(self, pod: Pod, events: tuple[ClusterEvent, ...], now: float) -> None:
        """Handles an update to a queued pod. ``events`` describe the changes."""
        queued = self._pods[pod.metadata.uid]
        old = queued.pod
        self._replace_pod(queued, pod)
        if queued.place is ACTIVE and (old.spec.priority or 0) != (pod.spec.priority or 0):
            self._enqueue(queued, "UnschedulablePodUpdate")
        elif queued.place is IN_FLIGHT:
            self.update_in_flight_pod(pod, may_help=bool(events))
        elif queued.place in _SUBQUEUES_WAITING_FOR_EVENTS and any(
            self.hints.should_requeue(pod, queued.rejectors, event, old, pod) for event in events
        ):
            self._requeue(queued, "UnschedulablePodUpdate", now)

    def update_in_flight_pod(self, pod: Pod, *, may_help: bool) -> None:
        """Updates a pod while it is being scheduled, so that a retry uses the new version. If ``may_help`` is
        true, a failed attempt is retried without waiting for a cluster event.
        """
        queued = self._pods.get(pod.metadata.uid)
        if queued is not None:
            self._replace_pod(queued, pod)
            if may_help:
                queued.events = -_MAX_EVENTS

    def _replace_pod(self, queued: QueuedPod, pod: Pod) -> None:
        if queued.place in _SUBQUEUES_WAITING_FOR_EVENTS:
            self._unschedulable.replace(queued, pod)
        else:
            queued.pod = pod

    def delete(self, uid: str) -> None:
        """Removes a pod that was deleted or assigned. Unknown pods are ignored."""
        queued = self._pods.pop(uid, None)
        if queued is not None:
            self._move_pod_to_subqueue(queued, None)

    # Scheduling

    def pop(self, now: float) -> QueuedPod | None:
        """Returns the next pod to schedule. The pod stays in flight until it is deleted or requeued."""
        if self.counts[BACKOFF]:
            self.flush_backoff(now)
        queued = self._failed.pop() or self._active.pop()
        # An idle scheduler retries pods before their back-off ends. Without a limit, each event would retry
        # all waiting pods, which takes quadratic time.
        if queued is None and self._rejections < MAX_EARLY_REJECTIONS:
            queued = self._backoff.pop_pod_still_backing_off()
        return None if queued is None else self._start_scheduling_attempt(queued)

    def pop_by_uid(self, uid: str) -> QueuedPod | None:
        """Pops a specific pod, regardless of its position. Returns None if it is gated or already in flight."""
        queued = self._pods.get(uid)
        if queued is None or queued.place in (GATED, IN_FLIGHT) or queued.binding is not None:
            return None
        return self._start_scheduling_attempt(queued)

    def _start_scheduling_attempt(self, queued: QueuedPod) -> QueuedPod:
        self._move_pod_to_subqueue(queued, IN_FLIGHT)
        queued.attempts += 1
        queued.events = self._events
        return queued

    def add_unschedulable(
        self,
        queued: QueuedPod,
        rejectors: frozenset[str],
        now: float,
        *,
        pending: frozenset[str] = frozenset(),
    ) -> None:
        """Requeues a pod after a failed attempt. ``rejectors`` names the plugins that rejected the pod, and
        is empty if the attempt failed with an error.

        The pod backs off if the attempt failed with an error, or if an event that may help the pod arrived
        during the attempt. Otherwise, the pod waits as unschedulable. A deleted pod is ignored.
        """
        if self._pods.get(queued.pod.metadata.uid) is not queued:
            return
        queued.timestamp = now
        queued.was_flushed = False
        queued.rejectors, queued.pending = rejectors, pending
        if rejectors:
            queued.rejections += 1
            queued.errors = 0
            self._rejections += 1
        else:
            queued.errors += 1
        if rejectors and not self._missed_requeue_event_in_flight(queued):
            self._move_pod_to_subqueue(queued, UNSCHEDULABLE)
            self._record_incoming_pod_metric(UNSCHEDULABLE, "ScheduleAttemptFailure")
        else:
            self._move_to_backoff(queued, "ScheduleAttemptFailure")

    def _missed_requeue_event_in_flight(self, queued: QueuedPod) -> bool:
        missed = self._events - queued.events
        if missed > len(self._recent):
            return True
        helps, pod, rejectors = self.hints.should_requeue, queued.pod, queued.rejectors
        return any(helps(pod, rejectors, *each) for each in islice(reversed(self._recent), missed))

    def back_off(self, queued: QueuedPod, now: float) -> None:
        """Makes the pod back off as it would after an error. Called when asynchronous work from its last
        attempt, such as preemption, has failed.

        Nothing happens if the next attempt has already begun.
        """
        if (
            queued.place in (*_SUBQUEUES_WAITING_FOR_EVENTS, BACKOFF)
            and queued.pod.metadata.uid in self._pods
        ):
            queued.timestamp = now
            queued.errors += 1
            self._move_to_backoff(queued, "ForceActivate")

    def retry_gated_pod(self, uid: str, now: float) -> None:
        """Runs PreEnqueue again for a gated pod, because its gate may have been lifted."""
        queued = self._pods.get(uid)
        if queued is not None and queued.place is GATED:
            self._requeue(queued, "AssignedPodDelete", now)

    # Moving pods between parts of the queue

    def requeue_pods_for_event(
        self,
        event: ClusterEvent,
        old: Any,
        new: Any,
        now: float,
        *,
        only: Callable[[Pod], bool] | None = None,
    ) -> int:
        """Requeues the pods that an event may help and that pass the ``only`` filter. Returns their number."""
        self._rejections = 0
        self._events += 1
        if self.counts[IN_FLIGHT] and (old is None or estimate_size_bytes(old) <= _MAX_EVENT_BYTES):
            self._recent.append((event, old, new))
        else:
            # Pods that are being scheduled miss this event. If they fail, they go straight to back-off.
            self._recent.clear()
        if not self._unschedulable:
            return 0
        moved = 0
        for queued in self._unschedulable.pods_to_requeue(event, old, new):
            if only is None or only(queued.pod):
                pending = queued.pending
                at_once = bool(pending) and self.hints.should_requeue(queued.pod, pending, event, old, new)
                self._requeue(queued, event.label, now, at_once=at_once)
                moved += 1
        return moved

    def flush_backoff(self, now: float) -> int:
        """Activates the pods whose back-off has expired."""
        moved = 0
        for queued in self._backoff.pop_expired(now):
            self._enqueue(queued, "BackoffComplete")
            moved += 1
        return moved

    def flush_unschedulable(self, now: float) -> int:
        """Requeues the pods that have been unschedulable for too long."""
        found = self._unschedulable.older_than(now - MAX_UNSCHEDULABLE_SECONDS)
        for queued in found:
            queued.was_flushed = True
            self._requeue(queued, "UnschedulableTimeout", now)
        return len(found)

    def next_deadline(self) -> float | None:
        """Returns the time at which the next back-off or unschedulable timeout expires."""
        end, oldest = self._backoff.next_expiry(), self._unschedulable.oldest()
        if oldest is None:
            return end
        flush = oldest.timestamp + MAX_UNSCHEDULABLE_SECONDS
        return flush if end is None else min(end, flush)

    def _requeue(self, queued: QueuedPod, why: str, now: float, *, at_once: bool = False) -> None:
        if not queued.attempts:
            queued.began = now
        if not at_once and self._backoff.backoff_expiry(queued) > now:
            self._move_to_backoff(queued, why)
        else:
            self._enqueue(queued, why)

    def _move_to_backoff(self, queued: QueuedPod, why: str) -> None:
        if self._mark_gated_if_pre_enqueue_fails(queued, why):
            return
        self._move_pod_to_subqueue(queued, BACKOFF)
        self._backoff.add(queued)
        self._record_incoming_pod_metric(BACKOFF, why)

    def _enqueue(self, queued: QueuedPod, why: str) -> None:
        if not self._mark_gated_if_pre_enqueue_fails(queued, why):
            self._move_to_active_queue(queued, why)

    def _mark_gated_if_pre_enqueue_fails(self, queued: QueuedPod, why: str) -> bool:
        """Runs the PreEnqueue plugins. If one of them rejects the pod, marks the pod as gated and returns True."""
        queued.error = None
        try:
            status = self._pre_enqueue(queued.pod)
        except Exception as error:  # noqa: BLE001  # plugins can raise anything
            queued.error = error
            return False
        if status.is_success:
            return False
        self._move_pod_to_subqueue(queued, GATED, status.plugin)
        self._record_incoming_pod_metric(UNSCHEDULABLE, why)
        return True

    def _move_to_active_queue(self, queued: QueuedPod, why: str) -> None:
        key = None
        if queued.error is None:
            try:
                key = self._sort_key(queued.pod, queued.timestamp)
            except Exception as error:  # noqa: BLE001  # plugins can raise anything
                queued.error = error
        self._move_pod_to_subqueue(queued, ACTIVE)
        if queued.error is not None:
            self._failed.push(0, queued)
        else:
            self._active.push(key, queued)
        self._record_incoming_pod_metric(ACTIVE, why)

    def _move_pod_to_subqueue(self, queued: QueuedPod, place: SubQueueName | None, gate: str = "") -> None:
        self.counts[queued.place] -= 1
        if queued.place in _SUBQUEUES_WAITING_FOR_EVENTS:
            self._unschedulable.remove(queued)
        queued.ticket = next(self._tickets)
        if place is None:
            return
        self.counts[place] += 1
        queued.place = place
        queued.gate = gate
        if gate:
            queued.rejectors |= {gate}
        if place in _SUBQUEUES_WAITING_FOR_EVENTS:
            self._unschedulable.add(queued)

    def _record_incoming_pod_metric(self, queue: str, event: str) -> None:
        self.incoming[queue, event] += 1
