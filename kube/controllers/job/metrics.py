"""Records upstream's Job metrics (pkg/controller/job/metrics)."""

from collections.abc import Iterable

from msgspec import Struct

from kube.api.types.batch_v1 import Job, JobStatus
from kube.api.types.core_v1 import Pod
from kube.base.metrics import Metrics
from kube.controllers.framework.metrics import ControllerMetrics
from kube.controllers.framework.pod_control import SlowStartBatchResult
from kube.controllers.job.conditions import COMPLETE, FAILED, find_true_condition
from kube.controllers.job.indexes import IndexSet, is_indexed_job
from kube.controllers.job.observation import ObservedJobState
from kube.controllers.job.policies import match_pod_failure_policy


class SyncOutcome(Struct):
    """The outcome of one Job sync, for the metrics."""

    action: str = "reconciling"
    failed: bool = False


def _completion_mode(job: Job) -> str:
    return job.spec.completion_mode or "NonIndexed"


class JobMetrics:
    def __init__(self, metrics: Metrics) -> None:
        self._meter = ControllerMetrics(metrics, "job_controller")

    def record_sync(self, job: Job, sync: SyncOutcome, seconds: float) -> None:
        labels = (_completion_mode(job), "error" if sync.failed else "success", sync.action)
        self._meter.record_timed_operation("job_syncs_total", "job_sync_duration_seconds", seconds, *labels)

    def count_created_pods(self, seen: ObservedJobState, outcome: SlowStartBatchResult) -> None:
        reason = "new"
        if seen.job.spec.pod_replacement_policy == "Failed" and seen.failed:
            reason = "recreate_failed"
        elif seen.failed or seen.terminating:
            reason = "recreate_terminating_or_failed"
        for status, number in (("succeeded", outcome.done), ("failed", int(outcome.error is not None))):
            if number:
                self._meter.inc("job_pods_creation_total", reason, status, by=number)

    def count_externally_managed_job(self, job: Job) -> None:
        self._meter.inc("jobs_by_external_controller_total", job.spec.managed_by or "")

    def count_finalizer_event(self, event: str) -> None:
        """Increments the metric for tracking finalizers on terminated pods. ``event`` is ``add`` when such a
        pod is first seen, and ``delete`` when its finalizer is removed.
        """
        self._meter.inc("terminated_pods_tracking_finalizer_total", event)

    def count_finished_job(self, job: Job) -> None:
        """Counts a Job that has just received its final condition."""
        last = find_true_condition(job, COMPLETE, FAILED)
        assert last is not None
        result = "succeeded" if last.type == COMPLETE else "failed"
        self._meter.inc("jobs_finished_total", _completion_mode(job), result, last.reason)

    def count_failure_policy_matches(self, job: Job, pods: Iterable[Pod]) -> None:
        """Counts the failed pods that match a pod failure policy rule."""
        if job.spec.pod_failure_policy is None:
            return
        for pod in pods:
            if pod.status.phase != "Succeeded" and (action := match_pod_failure_policy(job, pod).action):
                self._meter.inc("pod_failures_handled_by_failure_policy_total", action)

    def count_finished_pods(self, job: Job, before: JobStatus) -> None:
        """Counts the pods and indexes that have finished since the status ``before``."""
        for result in ("succeeded", "failed"):
            more = getattr(job.status, result) - getattr(before, result)
            if more > 0:
                self._meter.inc("job_pods_finished_total", _completion_mode(job), result, by=more)
        if is_indexed_job(job):
            limit = "global" if job.spec.backoff_limit_per_index is None else "perIndex"
            for result, name in (("succeeded", "completed_indexes"), ("failed", "failed_indexes")):
                now, then = (
                    len(IndexSet.parse(getattr(status, name) or "", job.spec.completions or 0))
                    for status in (job.status, before)
                )
                if now > then:
                    self._meter.inc("job_finished_indexes_total", result, limit, by=now - then)
