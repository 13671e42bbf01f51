"""Finished jobs are deleted after their time to live."""

import pytest
from msgspec.structs import replace
from objects import meta, template
from running import gone, held
from services import terminating
from stepping import Stepper, in_shop

from kube.api.types.batch_v1 import Job, JobCondition, JobSpec
from kube.apimachinery.time import time_from_unix_seconds
from tests.variants import vary


async def test_a_finished_job_is_deleted_after_its_ttl(cluster):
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


def finished(ttl, at="2023-11-14T22:13:20Z"):
    """By default, the Job finishes when a FakeClock starts."""
    conditions = (JobCondition(type="Complete", status="True", last_transition_time=at),)
    return vary(
        Job(metadata=meta()), spec={"ttl_seconds_after_finished": ttl}, status={"conditions": conditions}
    )


@pytest.mark.parametrize(
    ("cached", "stored", "actions"),
    [
        ([finished(0)], finished(0), "get jobs/web, delete jobs/web Foreground"),
        ([finished(0)], finished(60), "get jobs/web, requeue 60"),
        ([finished(0)], finished(None), "get jobs/web"),
        ([finished(60)], None, "requeue 60"),
        ([finished(0, at=None)], None, ""),
        ([vary(finished(0), status={"conditions": ()})], None, ""),
        ([terminating(finished(0))], None, ""),
        ([], None, ""),
    ],
)
async def test_a_job_goes_only_if_it_has_expired_in_the_cache_and_on_the_server(cached, stored, actions):
    stepper = Stepper("ttl-after-finished", *cached, responses={"get jobs/web": stored})
    assert await stepper.reconcile("default/web") == actions


async def test_only_the_job_that_was_read_in_its_namespace_is_deleted():
    stepper = Stepper("ttl-after-finished", finished(60), *in_shop(vary(finished(0), metadata={"uid": "7"})))
    await stepper.reconcile("shop/web")
    assert (stepper.namespaces, stepper.deleted_uids) == ({"shop"}, ["7"])
