"""Summarizes the state of a Job and its pods (syncJob in pkg/controller/job/job_controller.go)."""

from collections.abc import Mapping, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kube.api.helpers.pods import FAILED as POD_FAILED
from kube.api.helpers.pods import SUCCEEDED as POD_SUCCEEDED
from kube.api.helpers.pods import active_pods, is_pod_ready, is_pod_terminating
from kube.api.types.batch_v1 import Job, JobCondition, UncountedTerminatedPods
from kube.api.types.core_v1 import Pod
from kube.apimachinery.time import time_from_unix_seconds, to_seconds
from kube.controllers.job.backoff import BackoffRecord, pod_finish_time
from kube.controllers.job.conditions import (
    FAILURE_TARGET,
    SUCCESS_CRITERIA_MET,
    SUCCESS_POLICY,
    find_true_condition,
    new_job_condition,
)
from kube.controllers.job.indexes import (
    IndexSet,
    get_completion_indexes,
    get_valid_completion_index,
    index_failure_count,
    index_ignored_failure_count,
    is_indexed_job,
)
from kube.controllers.job.policies import (
    get_job_failure_message,
    match_pod_failure_policy,
    match_success_policy,
)

FINALIZER: Final = "batch.kubernetes.io/job-tracking"


def has_tracking_finalizer(pod: Pod) -> bool:
    """Returns whether the pod has the Job tracking finalizer, which blocks deletion until the Job's status
    has counted the pod.
    """
    return FINALIZER in pod.metadata.finalizers


def waits_for_pod_termination(job: Job) -> bool:
    """Returns whether the Job waits for a deleted pod to terminate before replacing it (KEP-3939)."""
    return job.spec.pod_replacement_policy == "Failed" or job.spec.pod_failure_policy is not None


def is_success_policy_met(job: Job) -> bool:
    """Returns whether the success policy was met, in which case the remaining pods are deleted."""
    met = find_true_condition(job, SUCCESS_CRITERIA_MET)
    return met is not None and met.reason == SUCCESS_POLICY


def is_pod_failed(job: Job, pod: Pod) -> bool:
    """Returns whether the pod counts as failed.

    A pod that is being deleted counts as failed, unless the Job waits for such pods to terminate. It never
    counts once the Job has met its success policy (KEP-3998).
    """
    if pod.metadata.deletion_timestamp is not None and is_success_policy_met(job):
        return False
    if pod.status.phase == POD_FAILED:
        return True
    if waits_for_pod_termination(job):
        return False
    return pod.metadata.deletion_timestamp is not None and pod.status.phase != POD_SUCCEEDED


class ObservedJobState(Struct, frozen=True, kw_only=True):
    """A summary of a Job and its pods.

    - ``job`` always has startTime and uncountedTerminatedPods initialized in its status.
    - ``succeeded`` and ``failed`` include pods that the status has not counted yet.
    - ``verdict`` is the SuccessCriteriaMet or FailureTarget condition, once the outcome is decided.
    - ``failed_indexes`` is None unless backoffLimitPerIndex is set.
    - ``replaced`` holds the last failed pod of each index that needs a retry.
    - ``deadline`` is the seconds until the Job exceeds its deadline.
    """

    job: Job
    pods: tuple[Pod, ...]
    active: tuple[Pod, ...]
    terminating: int
    ready: int
    succeeded: int
    failed: int
    backoff: BackoffRecord
    verdict: JobCondition | None
    known_indexes: IndexSet
    succeeded_indexes: IndexSet
    failed_indexes: IndexSet | None
    replaced: Mapping[int, Pod]
    deadline: float | None


def initialize_status(job: Job, now: float) -> Job:
    """Returns the Job with its start time and uncounted pod list initialized."""
    status = job.status
    if status.uncounted_terminated_pods is None:
        status = replace(status, uncounted_terminated_pods=UncountedTerminatedPods())
    if status.start_time is None and not job.spec.suspend:
        status = replace(status, start_time=time_from_unix_seconds(now))
    return job if status is job.status else replace(job, status=status)


def observe_job(job: Job, pods: Sequence[Pod], backoff: BackoffRecord, now: float) -> ObservedJobState:
    job = initialize_status(job, now)
    active = tuple(active_pods(pods))
    uncounted = job.status.uncounted_terminated_pods or UncountedTerminatedPods()
    fresh = [pod for pod in pods if _is_pod_uncounted(job, pod)]
    new_succeeded = [
        pod
        for pod in fresh
        if pod.status.phase == POD_SUCCEEDED and pod.metadata.uid not in uncounted.succeeded
    ]
    new_failed = [
        pod for pod in fresh if is_pod_failed(job, pod) and pod.metadata.uid not in uncounted.failed
    ]
    known, succeeded_indexes, failed_indexes = _succeeded_and_failed_indexes(job, pods)
    succeeded = job.status.succeeded + len(new_succeeded) + len(uncounted.succeeded)
    if is_indexed_job(job):
        succeeded = len(succeeded_indexes)
    failed = (
        job.status.failed
        + sum(1 for pod in new_failed if match_pod_failure_policy(job, pod).counts_as_failure)
        + len(uncounted.failed)
    )
    replaced = {}
    if failed_indexes is not None:
        replaced = _last_failed_pod_per_index(
            job,
            [pod for pod in fresh if is_pod_failed(job, pod)],
            active,
            succeeded_indexes.union(failed_indexes),
        )
    deadline = _seconds_until_deadline(job, now)
    verdict = (
        find_true_condition(job, SUCCESS_CRITERIA_MET, FAILURE_TARGET)
        or _find_failure_condition(job, pods, failed, deadline, now)
        or _condition_for_failed_indexes(job, succeeded_indexes, failed_indexes, now)
    )
    return ObservedJobState(
        job=job,
        pods=tuple(pods),
        active=active,
        terminating=sum(1 for pod in pods if is_pod_terminating(pod)),
        ready=sum(1 for pod in active if is_pod_ready(pod)),
        succeeded=succeeded,
        failed=failed,
        backoff=backoff.with_finished_pods(new_succeeded, new_failed),
        verdict=verdict,
        known_indexes=known,
        succeeded_indexes=succeeded_indexes,
        failed_indexes=failed_indexes,
        replaced=replaced,
        deadline=deadline,
    )


def _is_pod_uncounted(job: Job, pod: Pod) -> bool:
    """Returns whether the pod still has to be counted once it terminates."""
    return has_tracking_finalizer(pod) and (
        not is_indexed_job(job) or get_valid_completion_index(job, pod) is not None
    )


def _succeeded_and_failed_indexes(
    job: Job, pods: Sequence[Pod]
) -> tuple[IndexSet, IndexSet, IndexSet | None]:
    """Returns three sets of completion indexes: the succeeded ones in the Job's status, the succeeded ones
    including new results from ``pods``, and the failed ones.
    """
    if not is_indexed_job(job):
        return IndexSet(), IndexSet(), None
    completions = job.spec.completions or 0
    known = IndexSet.parse(job.status.completed_indexes, completions)
    indexed = [
        (index, pod)
        for pod in pods
        if has_tracking_finalizer(pod) and (index := get_valid_completion_index(job, pod)) is not None
    ]
    succeeded = known.with_indexes(index for index, pod in indexed if pod.status.phase == POD_SUCCEEDED)
    if job.spec.backoff_limit_per_index is None:
        return known, succeeded, None
    failed = IndexSet.parse(job.status.failed_indexes or "", completions)
    return known, succeeded, failed.with_indexes(i for i, pod in indexed if _is_index_failed(job, pod))


def _is_index_failed(job: Job, pod: Pod) -> bool:
    if not is_pod_failed(job, pod):
        return False
    verdict = match_pod_failure_policy(job, pod)
    if verdict.action == "FailIndex":
        return True
    return verdict.counts_as_failure and index_failure_count(pod) >= (job.spec.backoff_limit_per_index or 0)


def _last_failed_pod_per_index(
    job: Job, failed: Sequence[Pod], active: Sequence[Pod], over: IndexSet
) -> dict[int, Pod]:
    """Returns the last failed pod of each completion index that needs a retry.

    Each such pod must be kept until its replacement exists, because its annotation holds the index's failure
    count.
    """
    busy = over.with_indexes(get_completion_indexes(active))
    last: dict[int, Pod] = {}
    for pod in failed:
        index = get_valid_completion_index(job, pod)
        if index is None or index in busy:
            continue
        known = last.get(index)
        if known is None or _failure_sort_key(known) <= _failure_sort_key(pod):
            last[index] = pod
    return last


def _failure_sort_key(pod: Pod) -> tuple[int, float]:
    return index_failure_count(pod) + index_ignored_failure_count(pod), pod_finish_time(pod)


def _seconds_until_deadline(job: Job, now: float) -> float | None:
    seconds, since = job.spec.active_deadline_seconds, job.status.start_time
    if seconds is None or since is None or job.spec.suspend:
        return None
    return to_seconds(since) + seconds - now


def _find_failure_condition(
    job: Job, pods: Sequence[Pod], failed: int, deadline: float | None, now: float
) -> JobCondition | None:
    message = get_job_failure_message(job, [pod for pod in pods if is_pod_failed(job, pod)])
    if message:
        return new_job_condition(FAILURE_TARGET, "PodFailurePolicy", message, now)
    limit = 6 if job.spec.backoff_limit is None else job.spec.backoff_limit
    if failed > limit or _is_past_restart_limit(job, pods, limit):
        return new_job_condition(
            FAILURE_TARGET, "BackoffLimitExceeded", "Job has reached the specified backoff limit", now
        )
    if deadline is not None and deadline <= 0:
        return new_job_condition(
            FAILURE_TARGET, "DeadlineExceeded", "Job was active longer than specified deadline", now
        )
    return None


def _is_past_restart_limit(job: Job, pods: Sequence[Pod], limit: int) -> bool:
    """Returns whether container restarts have reached the backoff limit, which applies with restartPolicy OnFailure."""
    if job.spec.template.spec.restart_policy != "OnFailure":
        return False
    count = sum(
        each.restart_count
        for pod in pods
        if pod.status.phase in ("Running", "Pending")
        for each in (*pod.status.init_container_statuses, *pod.status.container_statuses)
    )
    return count > 0 if limit == 0 else count >= limit


def _condition_for_failed_indexes(
    job: Job, succeeded: IndexSet, failed: IndexSet | None, now: float
) -> JobCondition | None:
    if failed is not None:
        limit = job.spec.max_failed_indexes
        if limit is not None and len(failed) > limit:
            message = "Job has exceeded the specified maximal number of failed indexes"
            return new_job_condition(FAILURE_TARGET, "MaxFailedIndexesExceeded", message, now)
        if len(failed) and len(failed) + len(succeeded) >= (job.spec.completions or 0):
            return new_job_condition(FAILURE_TARGET, "FailedIndexes", "Job has failed indexes", now)
    message = match_success_policy(job, succeeded)
    return new_job_condition(SUCCESS_CRITERIA_MET, SUCCESS_POLICY, message, now) if message else None
