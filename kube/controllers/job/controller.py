"""Runs a Job's pods to completion. Modelled on pkg/controller/job/job_controller.go."""

from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.jobs import get_external_controller_name
from kube.api.helpers.pods import is_pod_terminal
from kube.api.types.batch_v1 import Job, JobCondition, JobStatus
from kube.api.types.core_v1 import Pod
from kube.apimachinery.errors import ApiError, is_not_found
from kube.apimachinery.meta.accessor import controller_of
from kube.apimachinery.time import time_from_unix_seconds
from kube.client.cache.by_selector import SELECTOR_INDEX
from kube.client.events import NORMAL, WARNING
from kube.client.keys import meta_namespace_key
from kube.controllers.framework.dependents import OwnerKeyMapper
from kube.controllers.framework.interface import Environment, Result, Watch, describe_keys_missing_from_cache
from kube.controllers.framework.ownership import (
    INDEXES,
    ControllerRefManager,
    list_controlled,
    parse_owner_selector,
    resolve_controller_ref,
    validate_owner_selector,
)
from kube.controllers.framework.pacing import ReconcileThrottle
from kube.controllers.framework.pod_control import BURST, PodControl, SlowStartBatchResult
from kube.controllers.framework.replacement import shortest_delay
from kube.controllers.job.backoff import BackoffRecord
from kube.controllers.job.conditions import (
    COMPLETE,
    SUCCESS_CRITERIA_MET,
    SUCCESS_POLICY,
    SUSPENDED,
    ensure_condition,
    find_true_condition,
    is_finished,
    new_job_condition,
)
from kube.controllers.job.decision import JobActions, decide_pod_actions, desired_active_pod_count
from kube.controllers.job.metrics import JobMetrics, SyncOutcome
from kube.controllers.job.observation import FINALIZER, ObservedJobState, has_tracking_finalizer, observe_job
from kube.controllers.job.tracking import (
    FinishedPodAccountingPlan,
    build_final_status,
    move_uncounted_pods_to_counters,
    plan_finished_pod_accounting,
)

ORPHAN_KEY_PREFIX: Final = "~"
"""The work queue key prefix for orphaned pods that still have the Job tracking finalizer."""

REMOVE_FINALIZER_PATCH: Final = {"$deleteFromPrimitiveList/finalizers": [FINALIZER]}
ADD_FINALIZER_PATCH: Final = {"finalizers": [FINALIZER]}

DELAY_PER_POD: Final = 1e-3
"""The delay between a Job's reconciles, in seconds per pod. It is higher than in other controllers, to handle
finished pods in batches.
"""
MAX_SYNC_DELAY: Final = 1.0
"""The maximum reconcile delay, which matches upstream's SyncJobBatchPeriod."""


class JobController:
    """Reconciles Jobs. Work queue keys are either a Job's ``namespace/name`` or an orphan pod's ``~namespace/name``."""

    name = "job"
    workers = 5

    def __init__(self, environment: Environment) -> None:
        self._environment = environment
        self._jobs = environment.listers.lister(Job)
        self._pods = environment.listers.lister(Pod)
        self._control = PodControl(environment)
        self._refs = ControllerRefManager(environment.client, environment.gather, (FINALIZER,))
        self._pacing = ReconcileThrottle(environment.monotonic, pace=DELAY_PER_POD, longest=MAX_SYNC_DELAY)
        self._metrics = JobMetrics(environment.metrics)
        self._backoff: dict[str, BackoffRecord] = {}
        self._observer = OwnerKeyMapper("Job", "batch", self._jobs, parse_owner_selector)

    def watches(self) -> Sequence[Watch[Any]]:
        return (
            Watch(Job, self._queue_keys_for_job_change, SELECTOR_INDEX),
            Watch(Pod, self._queue_keys_for_pod_change, INDEXES),
        )

    # Mapping changes to keys

    def _queue_keys_for_job_change(self, old: Job | None, new: Job | None) -> Iterable[str]:
        job = old if new is None else new
        assert job is not None
        if old is None and get_external_controller_name(job):
            self._metrics.count_externally_managed_job(job)
        keys = [meta_namespace_key(job)]
        if new is None or is_finished(new):
            pods = list_controlled(self._pods, job.metadata.namespace, job.metadata.uid)
            keys += [
                f"{ORPHAN_KEY_PREFIX}{meta_namespace_key(pod)}" for pod in pods if has_tracking_finalizer(pod)
            ]
        return keys

    def _queue_keys_for_pod_change(self, old: Pod | None, new: Pod | None) -> Iterable[str]:
        was, has = (
            each is not None and is_pod_terminal(each) and has_tracking_finalizer(each) for each in (old, new)
        )
        if was != has:
            self._metrics.count_finalizer_event("add" if has else "delete")
        keys = self._observer(old, new)
        if new is None or not has_tracking_finalizer(new) or not self._is_orphan(new):
            return keys
        return (*keys, f"{ORPHAN_KEY_PREFIX}{meta_namespace_key(new)}")

    def _is_orphan(self, pod: Pod) -> bool:
        """Returns whether the pod has no Job that will count it and remove its tracking finalizer."""
        reference = controller_of(pod.metadata)
        if reference is None:
            return True
        if reference.kind != "Job":
            return False
        job = resolve_controller_ref(pod, "Job", "batch", self._jobs)
        return job is None or (not get_external_controller_name(job) and is_finished(job))

    def differences(self) -> Iterable[str]:
        return describe_keys_missing_from_cache((*self._pacing, *self._backoff), self._jobs)

    # Reconciling

    async def reconcile(self, key: str) -> Result:
        if key.startswith(ORPHAN_KEY_PREFIX):
            await self._remove_orphan_finalizer(self._pods.get_by_key(key.removeprefix(ORPHAN_KEY_PREFIX)))
            return Result()
        job = self._jobs.get_by_key(key)
        if job is None or is_finished(job):
            self._backoff.pop(key, None)
            self._pacing.forget(key)
            return Result()
        if get_external_controller_name(job):
            return Result()
        if (early := self._pacing.defer_if_throttled(key, job.metadata.generation)) is not None:
            return early
        since, sync = self._environment.monotonic(), SyncOutcome()
        try:
            return Result(await self._sync_job(key, job, sync))
        except Exception as error:
            sync.failed = True
            if _is_invalid_status_error(error):
                # The Job's status can't be saved, so its pods would keep their finalizer forever.
                # Release the terminating pods now, or they would block namespace deletion.
                controlled = list_controlled(self._pods, job.metadata.namespace, job.metadata.uid)
                pods = filter(has_tracking_finalizer, controlled)
                await self._patch_pods(
                    [pod for pod in pods if pod.metadata.deletion_timestamp], REMOVE_FINALIZER_PATCH
                )
            raise
        finally:
            self._metrics.record_sync(job, sync, self._environment.monotonic() - since)

    async def _remove_orphan_finalizer(self, pod: Pod | None) -> None:
        if pod is not None and has_tracking_finalizer(pod) and self._is_orphan(pod):
            _, error = await self._patch_pods([pod], REMOVE_FINALIZER_PATCH)
            if error is not None:
                raise error

    async def _sync_job(self, key: str, job: Job, sync: SyncOutcome) -> float | None:
        """Syncs one Job, and returns the seconds until it is requeued."""
        selector = parse_owner_selector(job)
        validate_owner_selector(job, selector, may_be_empty=True)
        pods = await self._refs.claim(job, selector, self._pods, Pod)
        now = self._environment.now()
        seen = observe_job(job, pods, self._backoff.get(key, BackoffRecord()), now)
        if seen.verdict is not None:
            job = await self._persist_success_condition(job, seen)
            status, verdict, error = await self._delete_active_pods(seen)
            status = replace(status, conditions=job.status.conditions)
            wait, more = None, False
        else:
            status, verdict, error, wait = await self._manage_job_pods(seen, sync)
            more = abs(desired_active_pod_count(seen) - len(seen.active)) > BURST
        tracking = plan_finished_pod_accounting(seen, status, verdict)
        more |= not tracking.complete
        self._pacing.throttle_by_pod_count(key, job.metadata.generation, len(pods), more=more)
        await self._track_finished_pods(key, job, tracking, verdict, seen.backoff)
        if error is not None:
            raise error
        return wait

    async def _persist_success_condition(self, job: Job, seen: ObservedJobState) -> Job:
        """If the success policy is met, writes the SuccessCriteriaMet condition before the remaining pods are
        deleted.

        Otherwise, a later reconcile would not know why the pods were deleted, and could count them as failed.
        """
        if seen.verdict is None or seen.verdict.reason != SUCCESS_POLICY:
            return job
        conditions = ensure_condition(job.status.conditions, seen.verdict)
        if conditions is job.status.conditions:
            return job
        status = replace(seen.job.status, conditions=conditions)
        return await self._environment.client.update_status(replace(job, status=status))

    async def _delete_active_pods(
        self, seen: ObservedJobState
    ) -> tuple[JobStatus, JobCondition | None, Exception | None]:
        """Deletes the active pods of a Job that has finished."""
        outcome = await self._control.delete(seen.job, seen.active)
        verdict = seen.verdict if outcome.done == len(seen.active) else None
        return self._status_with_pod_counts(seen, -outcome.done, deleted=outcome), verdict, outcome.error

    async def _manage_job_pods(
        self, seen: ObservedJobState, sync: SyncOutcome
    ) -> tuple[JobStatus, JobCondition | None, Exception | None, float | None]:
        """Creates or deletes pods until the desired number is active, and checks whether enough have succeeded."""
        job, now = seen.job, self._environment.now()
        managed = job.metadata.deletion_timestamp is None
        decision = JobActions()
        if managed:
            decision = decide_pod_actions(seen, now)
            sync.action = decision.action
        status, error = await self._apply_pod_actions(seen, decision)
        enough = 1 if job.spec.completions is None else job.spec.completions
        if seen.succeeded >= enough and status.active == 0:
            message = "Reached expected number of succeeded pods"
            verdict = new_job_condition(SUCCESS_CRITERIA_MET, "CompletionsReached", message, now)
            return status, verdict, error, None
        if managed:
            status = self._update_suspended_condition(job, status, now)
        return status, None, error, shortest_delay(decision.wait, seen.deadline)

    async def _apply_pod_actions(
        self, seen: ObservedJobState, decision: JobActions
    ) -> tuple[JobStatus, Exception | None]:
        job = seen.job
        if decision.delete:
            pods = decision.delete
            _, error = await self._patch_pods(pods, REMOVE_FINALIZER_PATCH)
            if error is not None:
                return self._status_with_pod_counts(seen, 0), error
            outcome = await self._control.delete(job, pods)
            return self._status_with_pod_counts(seen, -outcome.done, deleted=outcome), outcome.error
        _, error = await self._patch_pods(decision.track, ADD_FINALIZER_PATCH)
        if error is not None:
            return self._status_with_pod_counts(seen, 0), error
        if decision.create:
            outcome = await self._control.create(job, decision.create)
            self._metrics.count_created_pods(seen, outcome)
            return self._status_with_pod_counts(seen, outcome.done), outcome.error
        return self._status_with_pod_counts(seen, 0), None

    @staticmethod
    def _status_with_pod_counts(
        seen: ObservedJobState, change: int, *, deleted: SlowStartBatchResult | None = None
    ) -> JobStatus:
        """Returns the status with ``change`` added to the number of active pods."""
        active = len(seen.active) + change
        return replace(
            seen.job.status,
            active=active,
            ready=min(seen.ready, active),
            terminating=seen.terminating + (0 if deleted is None else deleted.done),
        )

    def _update_suspended_condition(self, job: Job, status: JobStatus, now: float) -> JobStatus:
        if job.spec.suspend:
            new = new_job_condition(SUSPENDED, "JobSuspended", "Job suspended", now)
        else:
            new = new_job_condition(SUSPENDED, "JobResumed", "Job resumed", now, status="False")
        conditions = ensure_condition(status.conditions, new)
        if conditions is status.conditions:
            return status
        reason = "Suspended" if job.spec.suspend else "Resumed"
        self._environment.recorder.event(job, NORMAL, reason, new.message)
        start = None if job.spec.suspend else time_from_unix_seconds(now)
        return replace(status, conditions=conditions, start_time=start)

    async def _track_finished_pods(
        self,
        key: str,
        job: Job,
        tracking: FinishedPodAccountingPlan,
        verdict: JobCondition | None,
        backoff: BackoffRecord,
    ) -> None:
        """Adds finished pods to status.uncountedTerminatedPods, removes their finalizers, and then moves them
        to the ``succeeded`` and ``failed`` counters.

        When no pods remain, the Job gets its final condition.
        """
        client, before = self._environment.client, job.status
        if tracking.status != before:
            job = await client.update_status(replace(job, status=tracking.status))
            self._backoff[key] = backoff
        self._metrics.count_failure_policy_matches(job, tracking.remove)
        freed, error = await self._patch_pods(tracking.remove, REMOVE_FINALIZER_PATCH)
        job_after = replace(
            job, status=move_uncounted_pods_to_counters(job.status, tracking.finalizers - freed)
        )
        status = None
        if verdict is not None and tracking.complete and error is None:
            status = build_final_status(job_after, verdict, self._environment.now())
        if status is not None:
            job_after = replace(job_after, status=status)
        if job_after.status != job.status:
            await client.update_status(job_after)
        self._metrics.count_finished_pods(job_after, before)
        if status is not None:
            self._metrics.count_finished_job(job_after)
            self._record_finished_events(job_after)
        if error is not None:
            raise error

    async def _patch_pods(
        self, pods: Sequence[Pod], patch: Mapping[str, Any]
    ) -> tuple[frozenset[str], Exception | None]:
        """Patches the pods' metadata. Returns the UIDs of the pods that were patched or already deleted, and
        the first error.
        """
        if not pods:
            return frozenset(), None
        patch_one = partial(self._environment.client.patch, Pod, patch={"metadata": patch}, type="strategic")
        results = await self._environment.gather(
            [partial(patch_one, pod.metadata.name, namespace=pod.metadata.namespace) for pod in pods]
        )
        done, first = [], None
        for pod, result in zip(pods, results, strict=True):
            if isinstance(result, Exception) and not is_not_found(result):
                first = first or result
                continue
            done.append(pod.metadata.uid)
        return frozenset(done), first

    def _record_finished_events(self, job: Job) -> None:
        recorder = self._environment.recorder
        if find_true_condition(job, COMPLETE) is not None:
            wanted = job.spec.completions
            if wanted is not None and job.status.succeeded > wanted:
                message = "Too many succeeded pods running after completion count reached"
                recorder.event(job, WARNING, "TooManySucceededPods", message)
            recorder.event(job, NORMAL, "Completed", "Job completed")
            return
        last = find_true_condition(job, "Failed")
        assert last is not None
        recorder.event(job, WARNING, last.reason, last.message)


def _is_invalid_status_error(error: Exception) -> bool:
    """Returns whether the API server rejected the Job's status as invalid. This can happen if the Job was
    restored from a dump.
    """
    return isinstance(error, ApiError) and any(cause.field.startswith("status.") for cause in error.causes)
