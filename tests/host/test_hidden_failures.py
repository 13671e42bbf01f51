"""No result of the Python API looks like a success after a failure."""

import asyncio
import logging

import pytest

import kube
from kube import ApiError, Cluster, CustomResource, Model
from kube.actors import Actor, ActorError, ActorSystem, Supervision
from kube.simulation import run
from tests.store.waiting import until

HOURLY = """{apiVersion: batch/v1, kind: CronJob, metadata: {name: a}, spec: {schedule: "@hourly", jobTemplate: {spec:
  {template: {spec: {restartPolicy: Never, containers: [{name: a, image: a, command: ["true"]}]}}}}}}"""


class Writer(Actor[str]):
    def receive(self, message):
        raise OSError(message)


async def fail_system(system):
    (await system.start(Writer, name="writer")).tell("no database")
    await until(lambda: system.failure is not None)


async def test_leaving_the_block_of_a_failed_actor_system_raises_unless_wait_has():
    with pytest.raises(ActorError, match="no database"):
        async with ActorSystem(supervision=Supervision(max_restarts=0)) as system:
            await fail_system(system)
    async with ActorSystem(supervision=Supervision(max_restarts=0)) as system:
        await fail_system(system)
        with pytest.raises(ActorError, match="no database"):
            await system.wait()


def test_a_cluster_on_virtual_time_follows_that_time():
    async def main():
        async with Cluster(manifests=HOURLY) as cluster:
            await asyncio.sleep(2.5 * 3600)
            snapshot = await cluster.snapshot()
            return len(await cluster.client.list("jobs")), snapshot

    async def restore():
        async with Cluster(snapshot=snapshot) as copy:
            return copy.system.clock.now()

    jobs, snapshot = run(main())
    assert jobs == 2
    assert run(restore()) >= snapshot.time


def test_a_cluster_that_was_created_on_real_time_does_not_start_on_virtual_time():
    with pytest.raises(RuntimeError, match="created outside of virtual time"):
        run(Cluster().start())


class Spec(Model):
    days: int = 1


class WholeSpec(Spec):
    bucket: str = ""


class Whole(CustomResource, group="example.com", kind="Backup"):
    spec: WholeSpec


class Part(CustomResource, group="example.com", kind="Backup"):
    spec: Spec


async def test_a_class_that_lacks_a_field_replaces_the_crd_only_with_force():
    async with Cluster(nodes=0, controllers=(), manifests=[Part]) as cluster:
        await cluster.client.apply(Whole)
        with pytest.raises(ApiError, match=r"lacks spec\.bucket.*force=True"):
            await cluster.client.apply(Part)
        await cluster.client.apply(Part, force=True)


async def test_a_class_that_lacks_a_field_does_not_replace_a_crd_among_the_same_manifests():
    with pytest.raises(ApiError, match=r"lacks spec\.bucket"):
        await Cluster(nodes=0, controllers=(), manifests=[kube.build_crd(Whole), Part]).start()


def test_a_job_that_waits_for_quota_is_no_failure_of_its_controller(caplog):
    quota = "{apiVersion: v1, kind: ResourceQuota, metadata: {name: a}, spec: {hard: {pods: '0'}}}"

    async def main():
        async with Cluster(manifests=[quota, HOURLY]) as cluster:
            await asyncio.sleep(1.5 * 3600)
            return [each.message for each in await cluster.client.list("events")]

    with caplog.at_level(logging.WARNING):
        assert any("exceeded quota" in each for each in run(main()))
    assert "reconcile failed" not in caplog.text
