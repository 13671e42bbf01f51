"""Runs a Job's pods to completion. Modelled on pkg/controller/job/job_controller.go."""

from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.jobs import external_manager
from kube.api.helpers.pods import is_pod_terminal
from kube.api.types.batch_v1 import Job, JobCondition, JobStatus
from kube.api.types.core_v1 import Pod
from kube.apimachinery.errors import ApiError, is_not_found
from kube.apimachinery.meta.accessor import controller_of
from kube.apimachinery.time import from_seconds
from kube.client.events import NORMAL, WARNING
from kube.client.keys import meta_namespace_key
from kube.controllers.framework.dependents import OWNER_INDEXES, DependentObserver
from kube.controllers.framework.interface import Environment, Result, Watch, left_behind
from kube.controllers.framework.ownership import (
    BY_CONTROLLER,
    INDEXES,
    RefManager,
    check_selector,
    owner_of,
    selector_of,
)
from kube.controllers.framework.pacing import Pacing
from kube.controllers.framework.pod_control import BURST, Outcome, PodControl
from kube.controllers.framework.replacement import soonest
from kube.controllers.job.backoff import BackoffRecord
from kube.controllers.job.conditions import (
    COMPLETE,
    SUCCESS_CRITERIA_MET,
    SUCCESS_POLICY,
    SUSPENDED,
    ensured,
    is_finished,
    job_condition,
    true_condition,
)
from kube.controllers.job.decision import Decision, decide, wanted_active
from kube.controllers.job.metrics import JobMetrics, Sync
from kube.controllers.job.observation import FINALIZER, Observation, is_tracked, observe
from kube.controllers.job.tracking import Tracking, finished, settled, track

ORPHAN: Final = "~"
"""The work queue key prefix for pods that have the tracking finalizer but no Job that would remove it."""

REMOVAL: Final = {"$deleteFromPrimitiveList/finalizers": [FINALIZER]}
ADDITION: Final = {"finalizers": [FINALIZER]}

PACE: Final = 1e-3
"""The reconcile delay per pod, in seconds. A Job's pods finish one by one, so a shorter delay would batch few
changes.
"""
LONGEST_DELAY: Final = 1.0
"""The maximum reconcile delay, which matches upstream's SyncJobBatchPeriod."""


class JobController:
    """Work queue keys are either a Job's ``namespace/name`` or an orphan pod's ``~namespace/name``."""

    name = "job"
    workers = 5

    def __init__(self, environment: Environment) -> None:
        self._environment = environment
        self._jobs = environment.listers.lister(Job)
        self._pods = environment.listers.lister(Pod)
        self._control = PodControl(environment)
        self._refs = RefManager(environment.client, environment.gather, (FINALIZER,))
        self._pacing = Pacing(environment.monotonic, pace=PACE, longest=LONGEST_DELAY)
        self._metrics = JobMetrics(environment.metrics)
        self._backoff: dict[str, BackoffRecord] = {}
        self._observer = DependentObserver("Job", "batch", self._jobs, selector_of)

    def watches(self) -> Sequence[Watch[Any]]:
        return (
            Watch(Job, self._job_keys, OWNER_INDEXES),
            Watch(Pod, self._pod_keys, INDEXES),
        )

    # Mapping changes to keys

    def _job_keys(self, old: Job | None, new: Job | None) -> Iterable[str]:
        job = old if new is None else new
        assert job is not None
        if old is None and external_manager(job):
            self._metrics.count_foreign(job)
        keys = [meta_namespace_key(job)]
        if new is None or is_finished(new):
            pods = self._pods.by_index(BY_CONTROLLER, job.metadata.uid)
            keys += [f"{ORPHAN}{meta_namespace_key(pod)}" for pod in pods if is_tracked(pod)]
        return keys

    def _pod_keys(self, old: Pod | None, new: Pod | None) -> Iterable[str]:
        was, has = (each is not None and is_pod_terminal(each) and is_tracked(each) for each in (old, new))
        if was != has:
            self._metrics.count_finalizer("add" if has else "delete")
        keys = self._observer(old, new)
        if new is None or not is_tracked(new) or not self._is_orphan(new):
            return keys
        return (*keys, f"{ORPHAN}{meta_namespace_key(new)}")

    def _is_orphan(self, pod: Pod) -> bool:
        """Returns whether no Job will ever count the pod."""
        reference = controller_of(pod.metadata)
        if reference is None:
            return True
        if reference.kind != "Job":
            return False
        job = owner_of(pod, "Job", "batch", self._jobs)
        return job is None or (not external_manager(job) and is_finished(job))

    def differences(self) -> Iterable[str]:
        return left_behind((*self._pacing, *self._backoff), self._jobs)

    # Reconciling

    async def reconcile(self, key: str) -> Result:
        if key.startswith(ORPHAN):
            await self._free(self._pods.get_by_key(key.removeprefix(ORPHAN)))
            return Result()
        job = self._jobs.get_by_key(key)
        if job is None or is_finished(job):
            self._backoff.pop(key, None)
            self._pacing.forget(key)
            return Result()
        if external_manager(job):
            return Result()
        if (early := self._pacing.pause(key, job.metadata.generation)) is not None:
            return early
        since, sync = self._environment.monotonic(), Sync()
        try:
            return Result(await self._sync(key, job, sync))
        except Exception as error:
            sync.failed = True
            if _is_status_invalid(error):
                # The status cannot be updated, so release deleted pods, whose finalizers would otherwise
                # block namespace deletion forever.
                pods = filter(is_tracked, self._pods.by_index(BY_CONTROLLER, job.metadata.uid))
                await self._patch_all([pod for pod in pods if pod.metadata.deletion_timestamp], REMOVAL)
            raise
        finally:
            self._metrics.count_sync(job, sync, self._environment.monotonic() - since)

    async def _free(self, pod: Pod | None) -> None:
        if pod is not None and is_tracked(pod) and self._is_orphan(pod):
            _, error = await self._patch_all([pod], REMOVAL)
            if error is not None:
                raise error

    async def _sync(self, key: str, job: Job, sync: Sync) -> float | None:
        """Returns the seconds until the Job is requeued."""
        selector = selector_of(job)
        check_selector(job, selector, may_be_empty=True)
        pods = await self._refs.claim(job, selector, self._pods, Pod)
        now = self._environment.now()
        seen = observe(job, pods, self._backoff.get(key, BackoffRecord()), now)
        if seen.verdict is not None:
            job = await self._announced(job, seen)
            status, verdict, error = await self._stop(seen)
            status = replace(status, conditions=job.status.conditions)
            wait, more = None, False
        else:
            status, verdict, error, wait = await self._manage(seen, sync)
            more = abs(wanted_active(seen) - len(seen.active)) > BURST
        tracking = track(seen, status, verdict)
        more |= not tracking.complete
        self._pacing.walked(key, job.metadata.generation, len(pods), more=more)
        await self._track(key, job, tracking, verdict, seen.backoff)
        if error is not None:
            raise error
        return wait

    async def _announced(self, job: Job, seen: Observation) -> Job:
        """Writes the SuccessCriteriaMet condition for a met success policy before any pods are deleted.

        If this reconcile fails afterwards, the next one will not count the deleted pods as failed.
        """
        if seen.verdict is None or seen.verdict.reason != SUCCESS_POLICY:
            return job
        conditions = ensured(job.status.conditions, seen.verdict)
        if conditions is job.status.conditions:
            return job
        status = replace(seen.job.status, conditions=conditions)
        return await self._environment.client.update_status(replace(job, status=status))

    async def _stop(self, seen: Observation) -> tuple[JobStatus, JobCondition | None, Exception | None]:
        """Deletes the active pods of a Job that has finished."""
        outcome = await self._control.delete(seen.job, seen.active)
        verdict = seen.verdict if outcome.done == len(seen.active) else None
        return self._status(seen, -outcome.done, deleted=outcome), verdict, outcome.error

    async def _manage(
        self, seen: Observation, sync: Sync
    ) -> tuple[JobStatus, JobCondition | None, Exception | None, float | None]:
        """Creates or deletes pods until the desired number is active, and checks whether enough have succeeded."""
        job, now = seen.job, self._environment.now()
        managed = job.metadata.deletion_timestamp is None
        decision = Decision()
        if managed:
            decision = decide(seen, now)
            sync.action = decision.action
        status, error = await self._carry_out(seen, decision)
        enough = 1 if job.spec.completions is None else job.spec.completions
        if seen.succeeded >= enough and status.active == 0:
            message = "Reached expected number of succeeded pods"
            verdict = job_condition(SUCCESS_CRITERIA_MET, "CompletionsReached", message, now)
            return status, verdict, error, None
        if managed:
            status = self._suspended(job, status, now)
        return status, None, error, soonest(decision.wait, seen.deadline)

    async def _carry_out(self, seen: Observation, decision: Decision) -> tuple[JobStatus, Exception | None]:
        job = seen.job
        if decision.delete:
            pods = decision.delete
            _, error = await self._patch_all(pods, REMOVAL)
            if error is not None:
                return self._status(seen, 0), error
            outcome = await self._control.delete(job, pods)
            return self._status(seen, -outcome.done, deleted=outcome), outcome.error
        _, error = await self._patch_all(decision.track, ADDITION)
        if error is not None:
            return self._status(seen, 0), error
        if decision.create:
            outcome = await self._control.create(job, decision.create)
            self._metrics.count_created(seen, outcome)
            return self._status(seen, outcome.done), outcome.error
        return self._status(seen, 0), None

    @staticmethod
    def _status(seen: Observation, change: int, *, deleted: Outcome | None = None) -> JobStatus:
        """Returns the status with ``change`` added to the number of active pods."""
        active = len(seen.active) + change
        return replace(
            seen.job.status,
            active=active,
            ready=min(seen.ready, active),
            terminating=seen.terminating + (0 if deleted is None else deleted.done),
        )

    def _suspended(self, job: Job, status: JobStatus, now: float) -> JobStatus:
        if job.spec.suspend:
            new = job_condition(SUSPENDED, "JobSuspended", "Job suspended", now)
        else:
            new = job_condition(SUSPENDED, "JobResumed", "Job resumed", now, status="False")
        conditions = ensured(status.conditions, new)
        if conditions is status.conditions:
            return status
        reason = "Suspended" if job.spec.suspend else "Resumed"
        self._environment.recorder.event(job, NORMAL, reason, new.message)
        start = None if job.spec.suspend else from_seconds(now)
        return replace(status, conditions=conditions, start_time=start)

    async def _track(
        self, key: str, job: Job, tracking: Tracking, verdict: JobCondition | None, backoff: BackoffRecord
    ) -> None:
        """Records finished pods in the status, removes their finalizers, and then counts them.

        When no pods remain, the Job gets its final condition.
        """
        client, before = self._environment.client, job.status
        if tracking.status != before:
            job = await client.update_status(replace(job, status=tracking.status))
            self._backoff[key] = backoff
        self._metrics.count_failures(job, tracking.remove)
        freed, error = await self._patch_all(tracking.remove, REMOVAL)
        job_after = replace(job, status=settled(job.status, tracking.finalizers - freed))
        status = None
        if verdict is not None and tracking.complete and error is None:
            status = finished(job_after, verdict, self._environment.now())
        if status is not None:
            job_after = replace(job_after, status=status)
        if job_after.status != job.status:
            await client.update_status(job_after)
        self._metrics.count_pods(job_after, before)
        if status is not None:
            self._metrics.count_job(job_after)
            self._say_finished(job_after)
        if error is not None:
            raise error

    async def _patch_all(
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

    def _say_finished(self, job: Job) -> None:
        recorder = self._environment.recorder
        if true_condition(job, COMPLETE) is not None:
            wanted = job.spec.completions
            if wanted is not None and job.status.succeeded > wanted:
                message = "Too many succeeded pods running after completion count reached"
                recorder.event(job, WARNING, "TooManySucceededPods", message)
            recorder.event(job, NORMAL, "Completed", "Job completed")
            return
        last = true_condition(job, "Failed")
        assert last is not None
        recorder.event(job, WARNING, last.reason, last.message)


def _is_status_invalid(error: Exception) -> bool:
    """Returns whether validation rejected the status, which happens for a Job restored from a dump with an
    invalid status.
    """
    return isinstance(error, ApiError) and any(cause.field.startswith("status.") for cause in error.causes)
