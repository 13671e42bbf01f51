"""Starts the Jobs of CronJobs, and deletes old Jobs. Modelled on pkg/controller/cronjob/cronjob_controllerv2.go."""

from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from math import inf
from typing import Any

from msgspec.structs import replace

from kube.api.helpers.cron import CronError, Schedule, load_time_zone
from kube.api.types.batch_v1 import CronJob, Job
from kube.api.types.core_v1 import ObjectReference
from kube.apimachinery.errors import ApiError, ignoring_errors, is_already_exists, is_not_found
from kube.apimachinery.meta.accessor import is_controlled_by, owner_reference
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.time import elapsed_seconds, time_from_unix_seconds, to_seconds
from kube.client.events import NORMAL, WARNING, build_object_reference
from kube.controllers.cronjob.progress import SCHEDULED_AT, MutableCronJobStatus
from kube.controllers.cronjob.schedule import (
    MAX_MISSED_STARTS,
    has_inline_time_zone,
    most_recent_schedule_time,
    parse_schedule,
    seconds_until_next_run,
    to_datetime,
)
from kube.controllers.framework.dependents import OwnerKeyMapper
from kube.controllers.framework.interface import Environment, Result, Watch, delete, own_key
from kube.controllers.framework.metrics import ControllerMetrics
from kube.controllers.framework.ownership import INDEXES, list_controlled
from kube.controllers.framework.pod_control import is_namespace_terminating
from kube.controllers.job.conditions import COMPLETE, FAILED, find_true_condition


def _start_time_sort_key(job: Job) -> tuple[bool, str, str]:
    return job.status.start_time is None, job.status.start_time or "", job.metadata.name


class CronJobController:
    """Reconciles CronJobs. Work queue keys are ``namespace/name``."""

    name = "cronjob"
    workers = 5

    def __init__(self, environment: Environment) -> None:
        self._environment = environment
        self._client = environment.client
        self._meter = ControllerMetrics(environment.metrics, "cronjob_controller")
        self._cron_jobs = environment.listers.lister(CronJob)
        self._jobs = environment.listers.lister(Job)

    def watches(self) -> Sequence[Watch[Any]]:
        jobs = OwnerKeyMapper("CronJob", "batch", self._cron_jobs, None)
        return (Watch(CronJob, self._queue_keys_for_cron_job_change), Watch(Job, jobs, INDEXES))

    def _queue_keys_for_cron_job_change(self, old: CronJob | None, new: CronJob | None) -> Iterable[str]:
        """Returns the work queue keys to reconcile now after a CronJob change."""
        keys = own_key(old, new)
        if old is None or new is None:
            return keys
        before, after = (each.spec for each in (old, new))
        if (before.schedule, before.time_zone) == (after.schedule, after.time_zone):
            return keys
        # The schedule changed, so reconcile at the next start time instead of now.
        try:
            left = seconds_until_next_run(new, parse_schedule(new), self._current_datetime())
        except CronError:
            text = f"unparseable schedule for cronjob: {after.schedule}"
            self._record_event(new, WARNING, "UnParseableCronJobSchedule", text)
            return ()
        if left is not None:
            self._environment.enqueue_after(keys[0], left)
        return ()

    def _current_datetime(self) -> datetime:
        return to_datetime(self._environment.now())

    def _record_event(self, cron_job: CronJob, type_: str, reason: str, message: str) -> None:
        self._environment.recorder.event(cron_job, type_, reason, message)

    async def reconcile(self, key: str) -> Result:
        cron_job = self._cron_jobs.get_by_key(key)
        if cron_job is None:
            return Result()
        status = cron_job.status
        progress = MutableCronJobStatus.from_status(status)
        jobs = list_controlled(self._jobs, cron_job.metadata.namespace, cron_job.metadata.uid)
        progress.restore_status_from_existing_jobs(jobs, self._current_datetime())
        left, failure = None, None
        try:
            await self._delete_old_jobs(cron_job, jobs, progress)
            await self._sync_active_jobs(cron_job, jobs, progress)
            left = await self._start_job_if_due(cron_job, progress)
        except ApiError as error:
            failure = error
        new = progress.to_status()
        if new != status:
            await self._client.update_status(replace(cron_job, status=new))
        if failure is not None:
            raise failure
        return Result(left)

    # Existing jobs

    async def _delete_old_jobs(
        self, cron_job: CronJob, jobs: Sequence[Job], progress: MutableCronJobStatus
    ) -> None:
        """Deletes finished Jobs beyond the history limits, oldest first."""
        spec = cron_job.spec
        for type_, limit in (
            (COMPLETE, spec.successful_jobs_history_limit),
            (FAILED, spec.failed_jobs_history_limit),
        ):
            if limit is None:
                continue
            ended = sorted((job for job in jobs if find_true_condition(job, type_)), key=_start_time_sort_key)
            excess = max(len(ended) - limit, 0)
            for job in ended[:excess]:
                await self._delete_job(cron_job, job, progress)

    async def _delete_job(self, cron_job: CronJob, job: Job, progress: MutableCronJobStatus) -> bool:
        try:
            await delete(self._client, job, propagation_policy="Background")
        except ApiError as error:
            self._record_event(cron_job, WARNING, "FailedDelete", f"Deleted job: {error}")
            return False
        progress.active.pop(job.metadata.uid, None)
        self._record_event(cron_job, NORMAL, "SuccessfulDelete", f"Deleted job {job.metadata.name}")
        return True

    async def _sync_active_jobs(
        self, cron_job: CronJob, jobs: Sequence[Job], progress: MutableCronJobStatus
    ) -> None:
        """Removes finished and missing Jobs from the active list. Raises ApiError."""
        for job in jobs:
            name, uid = job.metadata.name, job.metadata.uid
            condition = find_true_condition(job, COMPLETE, FAILED)
            if condition is None:
                if uid not in progress.active:
                    text = f"Saw a job that the controller did not create or forgot: {name}"
                    self._record_event(cron_job, WARNING, "UnexpectedJob", text)
                continue
            if progress.active.pop(uid, None) is not None:
                text = f"Saw completed job: {name}, condition: {condition.type}"
                self._record_event(cron_job, NORMAL, "SawCompletedJob", text)
            ended = job.status.completion_time
            if condition.type == COMPLETE and ended is not None:
                progress.last_success = max(progress.last_success or ended, ended)
        known = {job.metadata.uid for job in jobs}
        for uid, reference in tuple(progress.active.items()):
            if uid not in known and await self._get_job(reference) is None:
                self._record_event(
                    cron_job, NORMAL, "MissingJob", f"Active job went missing: {reference.name}"
                )
                del progress.active[uid]

    async def _get_job(self, reference: ObjectReference) -> Job | None:
        if not reference.name:  # the name can be empty if a user edited the status
            return None
        with ignoring_errors(is_not_found):
            return await self._client.get(Job, reference.name, namespace=reference.namespace)
        return None

    # New jobs

    async def _start_job_if_due(self, cron_job: CronJob, progress: MutableCronJobStatus) -> float | None:
        """Starts a Job if one is due. Returns the seconds until the next scheduled time."""
        spec = cron_job.spec
        if cron_job.metadata.deletion_timestamp is not None:
            return None
        schedule = self._parse_schedule(cron_job)
        if schedule is None:
            return None
        now = self._current_datetime()
        last = progress.last_schedule
        if last is not None and elapsed_seconds(to_seconds(last), now.timestamp()) == inf:
            text = f"The clock was set back: the last job was scheduled for {last}. Start times count from now on."
            self._record_event(cron_job, WARNING, "ClockSetBack", text)
            progress.last_schedule = time_from_unix_seconds(now.timestamp())
        cron_job = replace(cron_job, status=progress.to_status())
        try:
            recent = most_recent_schedule_time(cron_job, schedule, now, with_deadline=True)
        except CronError as error:
            self._record_event(
                cron_job, WARNING, "InvalidSchedule", f"invalid schedule: {spec.schedule} : {error}"
            )
            return None
        if recent.time is not None and await self._try_start_job(
            cron_job, recent.time, recent.missed, progress
        ):
            progress.last_schedule = time_from_unix_seconds(recent.time.timestamp())
        return seconds_until_next_run(cron_job, schedule, now)

    def _parse_schedule(self, cron_job: CronJob) -> Schedule | None:
        """Returns the parsed schedule, or None if the CronJob is suspended or its schedule is invalid."""
        spec = cron_job.spec
        if spec.time_zone is not None:
            try:
                load_time_zone(spec.time_zone)
            except CronError as error:
                text = f'invalid timeZone: "{spec.time_zone}": {error}'
                self._record_event(cron_job, WARNING, "UnknownTimeZone", text)
                return None
        if spec.suspend:
            return None
        if has_inline_time_zone(cron_job):
            text = (
                f'CRON_TZ or TZ used in schedule "{spec.schedule}" is not officially supported, see '
                "https://kubernetes.io/docs/concepts/workloads/controllers/cron-jobs/ for more details"
            )
            self._record_event(cron_job, WARNING, "UnsupportedSchedule", text)
        try:
            return parse_schedule(cron_job)
        except CronError as error:
            text = f'unparseable schedule: "{spec.schedule}" : {error}'
            self._record_event(cron_job, WARNING, "UnparseableSchedule", text)
            return None

    async def _try_start_job(
        self, cron_job: CronJob, due: datetime, missed: int, progress: MutableCronJobStatus
    ) -> bool:
        """Starts the Job for ``due`` unless the concurrency policy or deadline forbids it, and returns
        whether it did. Raises ApiError.
        """
        spec, now = cron_job.spec, self._current_datetime()
        if missed > MAX_MISSED_STARTS:
            text = "too many missed start times. Set or decrease .spec.startingDeadlineSeconds or check clock skew"
            self._record_event(cron_job, WARNING, "TooManyMissedTimes", text)
        deadline = spec.starting_deadline_seconds
        if deadline is not None and due + timedelta(seconds=min(deadline, 10**9)) < now:
            text = f"Missed scheduled time to start a job: {due:%a, %d %b %Y %H:%M:%S +0000}"
            self._record_event(cron_job, WARNING, "MissSchedule", text)
            return False
        name = f"{cron_job.metadata.name}-{int(due.timestamp()) // 60}"
        if any(reference.name == name for reference in progress.active.values()):
            return False
        if spec.concurrency_policy == "Forbid" and progress.active:
            text = "Not starting job because prior execution is running and concurrency policy is Forbid"
            self._record_event(cron_job, NORMAL, "JobAlreadyActive", text)
            return False
        if spec.concurrency_policy == "Replace":
            for reference in tuple(progress.active.values()):
                job = await self._get_job(reference)
                if job is not None and not await self._delete_job(cron_job, job, progress):
                    return False
        return await self._create_job(cron_job, name, due, progress)

    async def _create_job(
        self, cron_job: CronJob, name: str, due: datetime, progress: MutableCronJobStatus
    ) -> bool:
        """Creates the Job, and returns whether it was newly added to the active list. Raises ApiError."""
        wanted = _build_job(cron_job, name, due)
        try:
            job = await self._client.create(wanted)
        except ApiError as error:
            if not is_already_exists(error):
                if not is_namespace_terminating(error):
                    self._record_event(cron_job, WARNING, "FailedCreate", f"Error creating job: {error}")
                raise
            job = await self._client.get(Job, name, namespace=cron_job.metadata.namespace)
            if not is_controlled_by(job, cron_job) or job.metadata.uid in progress.active:
                return False
        else:
            self._record_event(cron_job, NORMAL, "SuccessfulCreate", f"Created job {name}")
            self._meter.observe(
                "job_creation_skew_duration_seconds", (self._current_datetime() - due).total_seconds()
            )
        progress.active[job.metadata.uid] = build_object_reference(job)
        return True


def _build_job(cron_job: CronJob, name: str, due: datetime) -> Job:
    template = cron_job.spec.job_template
    local = due.astimezone(load_time_zone(cron_job.spec.time_zone or ""))
    at = local.isoformat(timespec="seconds").replace("+00:00", "Z")
    return Job(
        metadata=ObjectMeta(
            name=name,
            namespace=cron_job.metadata.namespace,
            labels=template.metadata.labels,
            annotations={**template.metadata.annotations, SCHEDULED_AT: at},
            owner_references=(owner_reference(cron_job),),
        ),
        spec=template.spec,
    )
