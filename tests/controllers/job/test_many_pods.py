"""A Job with many pods, in virtual time."""

import asyncio

import pytest

from kube import Cluster
from kube.api.types.batch_v1 import Job, JobSpec
from kube.api.types.core_v1 import Container, PodSpec, PodTemplateSpec
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.base.clock import LoopClock
from kube.simulation import loop

PODS = 200


@pytest.mark.long
def test_pods_that_end_one_after_the_other_are_counted_together():
    """Each look at the Job goes through all of its pods."""
    template = PodTemplateSpec(
        metadata=ObjectMeta(annotations={"sim.kube-actors.dev/run-time": "60s..70s"}),
        spec=PodSpec(containers=(Container(name="main", image="work"),), restart_policy="Never"),
    )
    job = Job(
        metadata=ObjectMeta(name="work"),
        spec=JobSpec(template=template, parallelism=PODS, completions=PODS),
    )

    async def run():
        async with Cluster(nodes=3, clock=LoopClock(1_767_225_600.0)) as cluster:
            await cluster.client.create(job)
            await asyncio.sleep(100)
            status = (await cluster.client.get(Job, "work", namespace="default")).status
            return status, cluster.system.metrics.render().decode()

    status, metrics = loop.run(run())
    assert status.succeeded == PODS
    assert status.completion_time is not None
    syncs = [
        float(line.rpartition(" ")[2])
        for line in metrics.splitlines()
        if line.startswith("job_controller_job_syncs_total")
    ]
    assert 0 < sum(syncs) < PODS / 2
