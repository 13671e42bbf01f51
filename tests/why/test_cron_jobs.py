"""Why a CronJob has no pods, on virtual time."""

import asyncio

import pytest
from msgspec.structs import replace

from kube import Cluster
from kube.api.types.batch_v1 import CronJob, CronJobSpec, JobSpec, JobTemplateSpec
from kube.api.types.core_v1 import Container, PodSpec, PodTemplateSpec, ResourceQuota, ResourceQuotaSpec
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.base.clock import LoopClock
from kube.simulation.loop import run
from kube.why.answer import why

START = 1_700_000_040
"""A whole minute, which is 22:14."""
NEVER = "0 0 30 2 *"


def cron_job(schedule="*/5 * * * *", **pod):
    spec = PodSpec(restart_policy="Never", containers=(Container(name="app", image="app:1"),), **pod)
    template = JobTemplateSpec(spec=JobSpec(template=PodTemplateSpec(spec=spec)))
    return CronJob(
        metadata=ObjectMeta(name="sums"), spec=CronJobSpec(schedule=schedule, job_template=template)
    )


NO_JOBS = ResourceQuota(
    metadata=ObjectMeta(name="few"), spec=ResourceQuotaSpec(hard={"count/jobs.batch": "0"})
)


async def leave(_):
    pass


async def raise_quota(client):
    await client.delete(ResourceQuota, "few")


async def mend_schedule(client):
    found = await client.get(CronJob, "sums")
    await client.update(replace(found, spec=replace(found.spec, schedule="0 0 28 2 *")))


CASES = {
    "its job is done": ([cron_job()], leave, "BetweenRuns", "*/5"),
    "its day does not exist": ([cron_job(NEVER)], leave, "InvalidSchedule", NEVER),
    "its schedule was mended": ([cron_job(NEVER)], mend_schedule, "BetweenRuns", "28 2"),
    "its job is refused": ([NO_JOBS, cron_job()], leave, "FailedCreate", "exceeded quota"),
    "its job was refused at first": ([NO_JOBS, cron_job()], raise_quota, "BetweenRuns", "*/5"),
    "its pod is refused": ([cron_job(priority_class_name="gone")], leave, "FailedCreate", "no PriorityClass"),
}


@pytest.mark.long
@pytest.mark.parametrize(("objects", "remedy", "reason", "words"), CASES.values(), ids=CASES)
def test_a_cron_job_without_a_running_pod_is_explained(objects, remedy, reason, words):
    async def findings():
        async with Cluster(nodes=1, seed=1, assume_success=True, clock=LoopClock(START)) as cluster:
            for each in objects:
                await cluster.client.create(each)
            await asyncio.sleep(70)
            await remedy(cluster.client)
            await asyncio.sleep(120)
            return (await why(cluster.client, "cronjob/sums", decide=False)).workload.findings

    (finding,) = run(findings())
    assert finding.reason == reason
    assert words in finding.text
