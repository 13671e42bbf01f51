"""Gangs in a whole cluster: their pods start together, and their PodGroup stays as long as they run."""

import pytest
from msgspec.structs import replace

from kube import Cluster
from kube.api.types.core_v1 import (
    Container,
    Event,
    Node,
    Pod,
    PodSchedulingGroup,
    PodSpec,
    ResourceRequirements,
)
from kube.api.types.scheduling_v1 import PriorityClass
from kube.api.types.scheduling_v1beta1 import (
    AllDisruptionMode,
    DisruptionMode,
    GangSchedulingPolicy,
    PodGroup,
    PodGroupSchedulingPolicy,
    PodGroupSpec,
    PodGroupTemplate,
    Workload,
    WorkloadReference,
    WorkloadSpec,
)
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.quantity import NANO, Quantity, parse_quantity
from kube.controllers.podgroup_protection import FINALIZER


def group(name="gang", *, of=None, mode=None, **policy):
    spec = PodGroupSpec(scheduling_policy=PodGroupSchedulingPolicy(**policy), disruption_mode=mode)
    return PodGroup(
        metadata=ObjectMeta(name=name, namespace="default"), spec=replace(spec, priority_class_name=of or "")
    )


def member(name, cpu="1", group="gang", **more):
    container = Container(
        name="main", image="app", resources=ResourceRequirements(requests={"cpu": Quantity(cpu)})
    )
    in_group = PodSchedulingGroup(pod_group_name=group)
    spec = PodSpec(containers=(container,), scheduling_group=in_group, **more)
    return Pod(metadata=ObjectMeta(name=name, namespace="default"), spec=spec)


def states(of):
    return [
        (each.status, each.reason)
        for each in of.status.conditions
        if each.type == "PodGroupInitiallyScheduled"
    ]


async def test_a_gang_starts_together_and_keeps_its_group():
    async with Cluster(nodes=1, runtime_config={"scheduling.k8s.io/v1beta1": True}) as cluster:
        client = cluster.client
        made = await client.create(group(gang=GangSchedulingPolicy(min_count=2)))
        assert made.metadata.finalizers == (FINALIZER,)
        await client.create(member("a"))
        await client.create(member("b", cpu="1k"))
        await client.wait_for(PodGroup, "gang", lambda it: states(it) == [("False", "Unschedulable")])
        assert not (await client.get(Pod, "a")).spec.node_name
        await client.create(member("c"))
        for name in ("a", "c"):
            await client.wait_for(Pod, name, lambda it: it.status.phase == "Running")
        await client.wait_for(PodGroup, "gang", lambda it: states(it) == [("True", "Scheduled")])
        await client.delete(PodGroup, "gang")
        assert (await client.get(PodGroup, "gang")).metadata.finalizers == (FINALIZER,)
        for name in ("a", "b", "c"):
            await client.delete(Pod, name, grace_period_seconds=0)
        await client.wait_for_deletion(PodGroup, "gang")


async def test_a_higher_priority_gang_preempts_a_whole_gang():
    async with Cluster(nodes=2, runtime_config={"scheduling.k8s.io/v1beta1": True}) as cluster:
        client = cluster.client
        whole = float(parse_quantity((await client.get(Node, "node-0")).status.allocatable["cpu"])) / NANO
        most = f"{int(whole * 600)}m"
        gang = GangSchedulingPolicy(min_count=2)
        together = DisruptionMode(all=AllDisruptionMode())
        await client.create(group("low", mode=together, gang=gang))
        for name in ("a", "b"):
            await client.create(member(name, most, "low", termination_grace_period_seconds=0))
        for name in ("a", "b"):
            await client.wait_for(Pod, name, lambda it: it.status.phase == "Running")
        await client.create(PriorityClass(metadata=ObjectMeta(name="high"), value=1000))
        with pytest.raises(ApiError, match="no PriorityClass with name highest was found"):
            await client.create(group("high", of="highest", gang=gang))
        high = await client.create(group("high", of="high", gang=GangSchedulingPolicy(min_count=1)))
        assert (high.spec.priority, high.spec.disruption_mode.single is not None) == (1000, True)
        await client.create(member("new", most, "high", priority_class_name="high"))
        for name in ("a", "b"):
            await client.wait_for_deletion(Pod, name)
        await client.wait_for(Pod, "new", lambda it: it.status.phase == "Running")
        texts = {each.message for each in (await client.list(Event)).items if each.reason == "Preempted"}
        assert texts == {f"Preempted by podgroup {high.metadata.uid} on node cluster"}


async def test_a_group_has_the_workload_that_it_names():
    async with Cluster(nodes=0, runtime_config={"scheduling.k8s.io/v1beta1": True}) as cluster:
        made = group(gang=GangSchedulingPolicy(min_count=2))
        reference = WorkloadReference(workload_name="training", template_name="workers")
        named = replace(made, spec=replace(made.spec, workload_ref=reference))
        with pytest.raises(ApiError, match='PodGroup rejected: Workload "training" not found'):
            await cluster.client.create(named)
        template = PodGroupTemplate(name="workers", scheduling_policy=made.spec.scheduling_policy)
        metadata = ObjectMeta(name="training", namespace="default")
        spec = WorkloadSpec(pod_group_templates=(template,))
        await cluster.client.create(Workload(metadata=metadata, spec=spec))
        assert (await cluster.client.create(named)).spec.workload_ref == reference


async def test_without_the_api_the_name_of_a_group_is_dropped():
    async with Cluster(nodes=0) as cluster:
        assert (await cluster.client.create(member("a"))).spec.scheduling_group is None
        with pytest.raises(LookupError):
            await cluster.client.create(group(gang=GangSchedulingPolicy(min_count=1)))


def test_runtime_config_names_versions_that_exist():
    with pytest.raises(ValueError, match=r"no API version or resource 'apps/v2'"):
        Cluster(runtime_config={"apps/v2": True})
