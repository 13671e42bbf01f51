"""Counts each finished pod exactly once (KEP-2307). The pod's UID is first written to the status, then its
finalizer is removed, and then the counter is incremented. Modelled on trackJobStatusAndRemoveFinalizers in
pkg/controller/job/job_controller.go.
"""

from collections.abc import Collection
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kube.api.helpers.pods import SUCCEEDED as POD_SUCCEEDED
from kube.api.types.batch_v1 import Job, JobCondition, JobStatus, UncountedTerminatedPods
from kube.api.types.core_v1 import Pod
from kube.controllers.job.conditions import (
    COMPLETE,
    FINAL_CONDITION_BY_INTERIM,
    SUCCESS_CRITERIA_MET,
    ensure_condition,
    new_job_condition,
)
from kube.controllers.job.indexes import get_valid_completion_index, is_indexed_job
from kube.controllers.job.observation import ObservedJobState, has_tracking_finalizer, is_pod_failed
from kube.controllers.job.policies import match_pod_failure_policy

MAX_UNCOUNTED_PODS: Final = 500
"""The maximum number of pods that one reconcile counts, so that their UIDs fit into the status."""


class FinishedPodAccountingPlan(Struct, frozen=True):
    """A plan for counting a Job's finished pods.

    - ``status``: the Job status, which must be written first.
    - ``remove``: the pods whose tracking finalizer to remove afterwards.
    - ``finalizers``: the UIDs of all pods that have that finalizer.
    - ``complete``: False if some finished pods are left for the next reconcile.
    """

    status: JobStatus
    remove: tuple[Pod, ...]
    finalizers: frozenset[str]
    complete: bool


def plan_finished_pod_accounting(
    seen: ObservedJobState, status: JobStatus, verdict: JobCondition | None
) -> FinishedPodAccountingPlan:
    """Plans how to count the finished pods. ``status`` must already contain the new number of active pods.
    ``verdict`` is the Job's SuccessCriteriaMet or FailureTarget condition, or None if it has neither.
    """
    job = seen.job
    tracked = [pod for pod in seen.pods if has_tracking_finalizer(pod)]
    finalizers = frozenset(pod.metadata.uid for pod in tracked)
    status = move_uncounted_pods_to_counters(status, finalizers)
    uncounted = status.uncounted_terminated_pods or UncountedTerminatedPods()
    succeeded, failed = list(uncounted.succeeded), list(uncounted.failed)
    new_indexes: list[int] = []
    remove: list[Pod] = []
    ended = frozenset(uncounted.failed)
    counted = frozenset(uncounted.succeeded)
    lost = verdict is not None and verdict.type != SUCCESS_CRITERIA_MET
    if is_indexed_job(job):
        tracked.sort(key=lambda pod: _index_sort_key(get_valid_completion_index(job, pod)))
    complete = True
    for pod in tracked:
        if not _can_remove_finalizer(seen, pod, verdict):
            continue
        remove.append(pod)
        uid = pod.metadata.uid
        index = get_valid_completion_index(job, pod)
        if pod.status.phase == POD_SUCCEEDED and uid not in ended:
            if is_indexed_job(job):
                if index is not None and index not in seen.known_indexes:
                    new_indexes.append(index)
            elif uid not in counted:
                succeeded.append(uid)
        elif (
            (lost or is_pod_failed(job, pod))
            and uid not in ended
            and (not is_indexed_job(job) or index is not None)
            and match_pod_failure_policy(job, pod).counts_as_failure
        ):
            failed.append(uid)
        if len(new_indexes) + len(succeeded) + len(failed) >= MAX_UNCOUNTED_PODS:
            complete = False
            break
    status = replace(
        status,
        uncounted_terminated_pods=UncountedTerminatedPods(succeeded=tuple(succeeded), failed=tuple(failed)),
    )
    status = _with_completed_and_failed_indexes(seen, status, new_indexes)
    if verdict is not None:
        status = replace(status, conditions=ensure_condition(status.conditions, verdict))
    return FinishedPodAccountingPlan(status, tuple(remove), finalizers, complete)


def _index_sort_key(index: int | None) -> int:
    return 2**31 if index is None else index


def _can_remove_finalizer(seen: ObservedJobState, pod: Pod, verdict: JobCondition | None) -> bool:
    """Returns whether the pod or its Job has finished, so that the tracking finalizer can be removed."""
    job = seen.job
    if (
        job.metadata.deletion_timestamp is not None
        or verdict is not None
        or pod.status.phase == POD_SUCCEEDED
    ):
        return True
    if not is_pod_failed(job, pod):
        return False
    # In an Indexed Job, a failed pod keeps the finalizer while it waits to be replaced.
    index = get_valid_completion_index(job, pod)
    waiting = None if index is None else seen.replaced.get(index)
    return waiting is None or waiting.metadata.uid != pod.metadata.uid


def _with_completed_and_failed_indexes(
    seen: ObservedJobState, status: JobStatus, new: list[int]
) -> JobStatus:
    if not is_indexed_job(seen.job):
        return status
    succeeded = seen.known_indexes.with_indexes(new)
    failed = None if seen.failed_indexes is None else str(seen.failed_indexes)
    return replace(status, succeeded=len(succeeded), completed_indexes=str(succeeded), failed_indexes=failed)


def move_uncounted_pods_to_counters(status: JobStatus, finalizers: Collection[str]) -> JobStatus:
    """Moves the pods that no longer have the tracking finalizer from ``uncountedTerminatedPods`` to the
    succeeded or failed count. Returns the new status.
    """
    uncounted = status.uncounted_terminated_pods or UncountedTerminatedPods()
    succeeded = tuple(uid for uid in uncounted.succeeded if uid in finalizers)
    failed = tuple(uid for uid in uncounted.failed if uid in finalizers)
    more = len(uncounted.succeeded) - len(succeeded), len(uncounted.failed) - len(failed)
    if more == (0, 0):
        return status
    return replace(
        status,
        succeeded=status.succeeded + more[0],
        failed=status.failed + more[1],
        uncounted_terminated_pods=UncountedTerminatedPods(succeeded=succeeded, failed=failed),
    )


def build_final_status(job: Job, verdict: JobCondition, now: float) -> JobStatus | None:
    """Returns the status with the final condition, or None while any pods are uncounted or terminating."""
    status = job.status
    uncounted = status.uncounted_terminated_pods
    if uncounted is not None and (uncounted.succeeded or uncounted.failed):
        return None
    if status.terminating:
        return None
    last = new_job_condition(FINAL_CONDITION_BY_INTERIM[verdict.type], verdict.reason, verdict.message, now)
    completion = last.last_transition_time if last.type == COMPLETE else status.completion_time
    return replace(status, conditions=ensure_condition(status.conditions, last), completion_time=completion)
