"""Finished jobs are deleted after their time to live."""

from msgspec.structs import replace
from objects import meta, template
from running import gone, held

from kube.api.types.batch_v1 import Job, JobCondition, JobSpec
from kube.apimachinery.time import time_from_unix_seconds


async def test_a_finished_job_goes_in_time(cluster):
    cluster.run("ttl-after-finished", "garbagecollector")
    pods = replace(template(), spec=replace(template().spec, restart_policy="Never"))
    for name, ttl in (("now", 0), ("later", 100), ("never", None)):
        job = Job(metadata=meta(name), spec=JobSpec(template=pods, ttl_seconds_after_finished=ttl))
        job = await cluster.client.create(job)
        now = time_from_unix_seconds(cluster.clock.now())
        done = tuple(
            JobCondition(type=each, status="True", last_transition_time=now)
            for each in ("FailureTarget", "Failed")
        )
        await cluster.client.update_status(
            replace(job, status=replace(job.status, start_time=now, conditions=done))
        )
    await cluster.until(gone(cluster, Job, "now"))
    assert await held(cluster, Job, "later")()
    cluster.clock.ahead += 101
    await cluster.client.patch(Job, "later", {"metadata": {"labels": {"seen": "yes"}}}, namespace="default")
    await cluster.until(gone(cluster, Job, "later"))
    assert await held(cluster, Job, "never")()
