"""Cron jobs start jobs, as far as their policies allow."""

import pytest
from msgspec.structs import replace
from objects import meta, template

from kube.api.types.batch_v1 import (
    CronJob,
    CronJobSpec,
    CronJobStatus,
    Job,
    JobCondition,
    JobSpec,
    JobTemplateSpec,
)
from kube.apimachinery.time import time_from_unix_seconds


def cron_job(**spec):
    pods = replace(template(), spec=replace(template().spec, restart_policy="Never"))
    jobs = JobTemplateSpec(spec=JobSpec(template=pods))
    return CronJob(metadata=meta("tick"), spec=CronJobSpec(schedule="* * * * *", job_template=jobs, **spec))


class Ticking:
    """A cluster with a cron job, whose clock the test moves."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.client = cluster.client
        self.minutes = 0

    async def pass_minute(self):
        """The change of the cron job has the controller look at the clock."""
        self.minutes += 1
        self.cluster.clock.ahead += 60
        patch = {"metadata": {"annotations": {"minute": str(self.minutes)}}}
        await self.client.patch(CronJob, "tick", patch, namespace="default")

    async def jobs(self):
        return (await self.client.list(Job, namespace="default")).items

    async def jobs_become(self, count):
        async def enough():
            found = await self.jobs()
            return len(found) == count and (found or True)

        return await self.cluster.until(enough, f"{count} jobs")

    async def end(self, job, type_="Complete"):
        now = time_from_unix_seconds(self.cluster.clock.now())
        conditions = [
            JobCondition(type=each, status="True", last_transition_time=now)
            for each in ("SuccessCriteriaMet" if type_ == "Complete" else "FailureTarget", type_)
        ]
        done = {"completion_time": now} if type_ == "Complete" else {}
        status = replace(job.status, start_time=now, conditions=tuple(conditions), **done)
        await self.client.update_status(replace(job, status=status))

    async def held(self):
        return await self.client.get(CronJob, "tick", namespace="default")


@pytest.fixture
async def ticking(cluster):
    cluster.run("cronjob")
    return Ticking(cluster)


async def test_a_job_starts_each_minute(ticking):
    await ticking.client.create(cron_job(successful_jobs_history_limit=1, failed_jobs_history_limit=0))
    await ticking.pass_minute()
    (first,) = await ticking.jobs_become(1)
    assert first.metadata.owner_references[0].kind == "CronJob"
    due = first.metadata.annotations["batch.kubernetes.io/cronjob-scheduled-timestamp"]
    assert due.endswith(":00Z")

    async def active():
        status = (await ticking.held()).status
        return status.last_schedule_time == due and [each.name for each in status.active]

    assert await ticking.cluster.until(active) == [first.metadata.name]
    await ticking.end(first)
    name = first.metadata.name
    await ticking.cluster.said("SawCompletedJob", f"Saw completed job: {name}, condition: Complete")
    await ticking.pass_minute()
    _, second = await ticking.jobs_become(2)
    await ticking.end(second)
    (left,) = await ticking.jobs_become(1)
    assert left.metadata.name == second.metadata.name
    await ticking.pass_minute()
    _, third = await ticking.jobs_become(2)
    await ticking.end(third, "Failed")
    await ticking.jobs_become(1)

    async def idle():
        status = (await ticking.held()).status
        return not status.active and status.last_successful_time

    await ticking.cluster.until(idle)


async def test_forbid_makes_jobs_wait_and_replace_deletes_them(ticking):
    await ticking.client.create(cron_job(concurrency_policy="Forbid"))
    await ticking.pass_minute()
    (first,) = await ticking.jobs_become(1)
    await ticking.pass_minute()
    await ticking.cluster.said(
        "JobAlreadyActive",
        "Not starting job because prior execution is running and concurrency policy is Forbid",
    )
    assert len(await ticking.jobs()) == 1
    await ticking.client.patch(
        CronJob, "tick", {"spec": {"concurrencyPolicy": "Replace"}}, namespace="default"
    )

    async def replaced():
        return [job.metadata.uid != first.metadata.uid for job in await ticking.jobs()] == [True]

    await ticking.cluster.until(replaced)


async def test_a_suspended_cron_job_starts_nothing_and_then_only_what_is_not_too_late(ticking):
    await ticking.client.create(cron_job(suspend=True, starting_deadline_seconds=200))
    for _ in range(3):
        await ticking.pass_minute()
    await ticking.cluster.remembers_what_is_there()
    assert not await ticking.jobs()
    await ticking.client.patch(CronJob, "tick", {"spec": {"suspend": False}}, namespace="default")
    await ticking.jobs_become(1)


async def test_a_lost_status_starts_no_second_job(ticking):
    await ticking.client.create(cron_job(concurrency_policy="Forbid"))
    await ticking.pass_minute()
    (first,) = await ticking.jobs_become(1)

    async def noted():
        return (await ticking.held()).status.active

    await ticking.cluster.until(noted)
    held = await ticking.held()
    await ticking.client.update_status(replace(held, status=CronJobStatus()))
    assert (await ticking.cluster.until(noted))[0].uid == first.metadata.uid
    assert (await ticking.held()).status.last_schedule_time == held.status.last_schedule_time
    await ticking.pass_minute()
    await ticking.cluster.said(
        "JobAlreadyActive",
        "Not starting job because prior execution is running and concurrency policy is Forbid",
    )
    assert len(await ticking.jobs()) == 1
