"""Watches are slower than the answers to writes, each by its own delay. A controller must nevertheless create
no object twice.
"""

import asyncio

import pytest
from msgspec.structs import replace
from objects import meta, selector, template
from running import start

from kube.api.types.apps_v1 import (
    DaemonSet,
    DaemonSetSpec,
    Deployment,
    DeploymentSpec,
)
from kube.api.types.batch_v1 import Job, JobSpec
from kube.api.types.core_v1 import Pod, PodTemplateSpec, ReplicationController, ReplicationControllerSpec
from kube.controllers.initializers import INITIALIZERS

LAGS = [
    pytest.param({"pods": 0.08}, id="pods"),
    pytest.param({"jobs": 0.08, "replicasets": 0.08, "daemonsets": 0.08, "deployments": 0.08}, id="owners"),
    pytest.param({"pods": 0.03, "jobs": 0.08, "replicasets": 0.05}, id="owners more than pods"),
    pytest.param({"pods": 0.08, "jobs": 0.03, "deployments": 0.05}, id="pods more than owners"),
]


def created(writes, plural):
    return [each for each in writes.of(plural) if each.verb == "create"]


@pytest.mark.parametrize("lag", LAGS)
async def test_a_job_creates_as_many_pods_as_it_has_completions(cluster, lag):
    writes = await start(cluster, lag, job=INITIALIZERS["job"])
    work = template()
    work = PodTemplateSpec(spec=replace(work.spec, restart_policy="Never"))
    await cluster.client.create(
        Job(metadata=meta(), spec=JobSpec(template=work, completions=7, parallelism=3))
    )

    async def complete():
        for pod in await cluster.pods():
            if pod.status.phase == "Pending":
                await cluster.set_pod(pod, phase="Succeeded")
        return (await cluster.client.get(Job, "web")).status.completion_time is not None

    await cluster.until(complete, "completion")
    job = await cluster.client.get(Job, "web")
    assert (len(created(writes, "pods")), job.status.succeeded, job.status.failed) == (7, 7, 0)


@pytest.mark.parametrize("lag", LAGS)
async def test_other_controllers_create_each_object_once(cluster, lag):
    names = ("deployment", "replicaset", "replicationcontroller", "daemonset")
    writes = await start(cluster, lag, **{name: INITIALIZERS[name] for name in names})
    client = cluster.client
    for name in ("a", "b"):
        await cluster.node(name)
    labels = {name: {"app": name} for name in names}
    of = {name: template(**labels[name]) for name in names}
    await client.create(
        Deployment(
            metadata=meta("deployment"),
            spec=DeploymentSpec(replicas=3, selector=selector(app="deployment"), template=of["deployment"]),
        )
    )
    await client.create(
        ReplicationController(
            metadata=meta("controller"),
            spec=ReplicationControllerSpec(
                replicas=3, selector=labels["replicationcontroller"], template=of["replicationcontroller"]
            ),
        )
    )
    await client.create(
        DaemonSet(
            metadata=meta("daemons"),
            spec=DaemonSetSpec(selector=selector(app="daemonset"), template=of["daemonset"]),
        )
    )

    async def all_ready():
        await cluster.all_ready()
        deployment = await client.get(Deployment, "deployment")
        daemons = await client.get(DaemonSet, "daemons")
        controller = await client.get(ReplicationController, "controller")
        counts = (
            deployment.status.available_replicas,
            controller.status.ready_replicas,
            daemons.status.number_available,
        )
        return counts == (3, 3, 2)

    await cluster.until(all_ready, "readiness")
    for pod in await cluster.pods("app=deployment"):
        await client.delete(Pod, pod.metadata.name)
    await cluster.pods_become(3, "app=deployment")
    await cluster.until(all_ready, "readiness again")
    await asyncio.sleep(max(lag.values()))
    assert len(created(writes, "replicasets")) == 1
    assert len(created(writes, "pods")) == 3 + 3 + 2 + 3
