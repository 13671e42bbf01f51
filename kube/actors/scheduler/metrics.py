"""The scheduler's metrics, named as in kube-scheduler. Plugins register their own metrics through
``FrameworkHandle.metrics``.
"""

from collections import Counter as Tally
from typing import Final

from kube.base.metrics import MAX_BUFFERED_OBSERVATIONS, Histogram, Metrics
from kube.scheduler.framework.status import Code
from kube.scheduler.nominations import is_nomination_placeholder
from kube.scheduler.queue.queued_pod import QueuedPod, SubQueueName
from kube.scheduler.scheduler import Scheduler

_BUCKETS: Final = tuple(0.001 * 2**i for i in range(15))
"""kube-scheduler's histogram buckets for attempt latency: 1 ms to 16 s."""

_VICTIM_COUNT_BUCKETS: Final = (1, 2, 4, 8, 16, 32, 64)
_SLI_BUCKETS: Final = tuple(0.01 * 2**i for i in range(20))
_MAX_ATTEMPTS_LABEL: Final = 15
"""The largest value of the ``attempts`` metric label. Higher counts are grouped with it."""


class SchedulerMetrics:
    def __init__(self, metrics: Metrics, core: Scheduler) -> None:
        self._core, queue = core, core.queue
        self._durations = durations = metrics.histogram(
            "scheduler_scheduling_attempt_duration_seconds",
            "Scheduling attempt latency in seconds, the binding included.",
            ("result", "profile"),
            _BUCKETS,
        )
        metrics.register_callback(
            "scheduler_schedule_attempts_total",
            "Attempts to schedule pods, by the result.",
            lambda: [(labels, attempts.count) for labels, attempts in durations.children()],
            labels=("result", "profile"),
            kind="counter",
        )
        self.algorithm: Histogram = metrics.histogram(
            "scheduler_scheduling_algorithm_duration_seconds", "Scheduling algorithm latency.", (), _BUCKETS
        ).get_or_create_series()
        self._pod_attempts: Histogram = metrics.histogram(
            "scheduler_pod_scheduling_attempts",
            "Attempts that it took to schedule a pod.",
            (),
            (1, 2, 4, 8, 16),
        ).get_or_create_series()
        self._sli = metrics.histogram(
            "scheduler_pod_scheduling_sli_duration_seconds",
            "Time from a pod's first scheduling attempt to its binding, by the number of attempts.",
            ("attempts",),
            _SLI_BUCKETS,
        )
        self._after_flush = metrics.counter(
            "scheduler_pod_scheduled_after_flush_total",
            "Pods that were scheduled after a long wait, although no event seemed to help them.",
        ).get_or_create_series()
        self._permits = metrics.histogram(
            "scheduler_permit_wait_duration_seconds",
            "How long pods wait for Permit plugins.",
            ("result",),
            _BUCKETS,
        )
        self._preemptions = metrics.counter(
            "scheduler_preemption_goroutines_execution_total",
            "Preemptions whose victims were deleted in the background.",
            ("result",),
        )
        self._preemption_seconds = metrics.histogram(
            "scheduler_preemption_goroutines_duration_seconds",
            "How long it takes to delete the victims of a preemption.",
            ("result",),
            _SLI_BUCKETS,
        )
        parts = (SubQueueName.ACTIVE, SubQueueName.BACKOFF, SubQueueName.UNSCHEDULABLE, SubQueueName.GATED)
        self.victims: Histogram = metrics.histogram(
            "scheduler_preemption_victims",
            "Number of selected preemption victims.",
            (),
            _VICTIM_COUNT_BUCKETS,
        ).get_or_create_series()
        metrics.register_callback(
            "scheduler_pending_pods",
            "Pending pods, by queue.",
            lambda: [((part.value,), queue.counts[part]) for part in parts],
            labels=("queue",),
        )
        metrics.register_callback(
            "scheduler_queue_incoming_pods_total",
            "Pods added to a scheduling queue, by queue and event.",
            lambda: list(queue.incoming.items()),
            labels=("queue", "event"),
            kind="counter",
        )
        metrics.register_callback(
            "scheduler_cache_size",
            "Nodes, pods and assumed pods in the scheduler's cache.",
            self._read_cache_size_samples,
            labels=("type",),
        )
        metrics.register_callback(
            "scheduler_unschedulable_pods",
            "Pods that a plugin has rejected. A pod counts for each of these plugins.",
            lambda: list(self._count_unschedulable_pods().items()),
            labels=("plugin", "profile"),
        )

    def _read_cache_size_samples(self) -> list[tuple[tuple[str], float]]:
        cache = self._core.cache
        pods = [each for each in cache if not is_nomination_placeholder(each.pod)]
        assumed = sum(each.assumed for each in pods)
        sizes = {"assumed_pods": assumed, "nodes": cache.columns.count, "pods": len(pods)}
        return [((name,), size) for name, size in sizes.items()]

    def _count_unschedulable_pods(self) -> dict[tuple[str, str], int]:
        return Tally(
            (plugin, queued.pod.spec.scheduler_name)
            for queued in self._core.queue
            if queued.place in (SubQueueName.UNSCHEDULABLE, SubQueueName.GATED)
            for plugin in queued.rejectors
        )

    def record_pod_scheduled(self, queued: QueuedPod, profile: str, seconds: float, now: float) -> None:
        """Records the metrics for a successful scheduling attempt."""
        self.observe_attempt("scheduled", profile, seconds)
        attempts = queued.attempts
        self._pod_attempts.recent.append(attempts)
        label = str(attempts) if attempts < _MAX_ATTEMPTS_LABEL else f"{_MAX_ATTEMPTS_LABEL}+"
        self._sli.get_or_create_series(label).observe(now - queued.began)
        if queued.was_flushed:
            self._after_flush.inc()

    def record_permit_wait_duration(self, result: Code, seconds: float) -> None:
        self._permits.get_or_create_series(result.name.title().replace("_", "")).observe(seconds)

    def observe_preemption(self, result: str, seconds: float) -> None:
        self._preemptions.get_or_create_series(result).inc()
        self._preemption_seconds.get_or_create_series(result).observe(seconds)

    def observe_attempt(self, result: str, profile: str, seconds: float) -> None:
        """Records the result and duration of a scheduling attempt."""
        self._durations.get_or_create_series(result, profile).observe(seconds)

    def flush_observations(self) -> None:
        """Flushes buffered per-pod observations into their histograms once enough have accumulated."""
        if len(self.algorithm.recent) >= MAX_BUFFERED_OBSERVATIONS:
            self.algorithm.flush()
            self._pod_attempts.flush()
