"""Autoscalers change the scale of others, and say why."""

from functools import partial

import pytest
from msgspec.structs import replace
from objects import meta, selector, template

from kube.actors.controller_manager import ControllerManager, WaitSynced
from kube.api.types.apps_v1 import Deployment, DeploymentSpec
from kube.api.types.autoscaling_v2 import (
    CrossVersionObjectReference,
    HorizontalPodAutoscaler,
    HorizontalPodAutoscalerSpec,
)
from kube.api.types.core_v1 import Container, PodSpec, ResourceRequirements
from kube.api.types.metrics_v1beta1 import ContainerMetrics, PodMetrics
from kube.apimachinery.errors import generic_server_response
from kube.apimachinery.meta.accessor import find_condition
from kube.apimachinery.quantity import Quantity
from kube.apimachinery.time import time_from_unix_seconds
from kube.client.interface import ObjectList
from kube.controllers.initializers import INITIALIZERS
from kube.controllers.podautoscaler import controller

NAME = "horizontalpodautoscaling"
TARGET = CrossVersionObjectReference(api_version="apps/v1", kind="Deployment", name="web")


class Metered:
    """A transport behind which every pod uses the same; with None, there are no metrics."""

    def __init__(self, cluster, cpu=None):
        self.cluster = cluster
        self.cpu = cpu
        self.asked = 0

    async def call(self, request):
        if request.resource.group != "metrics.k8s.io":
            return await self.cluster.transport.call(request)
        self.asked += 1
        if self.cpu is None:
            raise generic_server_response(404, "")
        pods = await self.cluster.pods(request.options.label_selector)
        used = (ContainerMetrics(name="main", usage={"cpu": Quantity(self.cpu)}),)
        time = time_from_unix_seconds(self.cluster.clock.now() + 120)
        return ObjectList(
            tuple(PodMetrics(metadata=pod.metadata, timestamp=time, containers=used) for pod in pods), ""
        )

    async def watch(self, request, sink):
        return await self.cluster.transport.watch(request, sink)


async def start(cluster, cpu=None):
    transport = Metered(cluster, cpu)
    make = partial(ControllerManager, transport, INITIALIZERS, controllers=(NAME, "deployment", "replicaset"))
    manager = await cluster.system.start(make, name="controllers")
    cluster.managers.append(manager)
    await manager.ask(WaitSynced(), timeout=10)
    return transport


async def deployment(cluster, replicas):
    requests = ResourceRequirements(requests={"cpu": Quantity("1")})
    pods = replace(
        template(), spec=PodSpec(containers=(Container(name="main", image="a", resources=requests),))
    )
    spec = DeploymentSpec(replicas=replicas, selector=selector(), template=pods)
    await cluster.client.create(Deployment(metadata=meta(), spec=spec))


async def autoscaler(cluster, name="web", target=TARGET, **spec):
    made = HorizontalPodAutoscalerSpec(scale_target_ref=target, **{"max_replicas": 5, **spec})
    await cluster.client.create(HorizontalPodAutoscaler(metadata=meta(name), spec=made))


async def condition(cluster, type_, reason, name="web"):
    async def it():
        held = await cluster.client.get(HorizontalPodAutoscaler, name, namespace="default")
        found = find_condition(held.status.conditions, type_)
        return held if found is not None and found.reason == reason else None

    return await cluster.until(it, f"{type_} {reason}")


BOUNDS = {
    "below": (1, 2, "New size: 2; reason: Current number of replicas below Spec.MinReplicas"),
    "above": (7, 5, "New size: 5; reason: Current number of replicas above Spec.MaxReplicas"),
}


@pytest.mark.parametrize(("before", "after", "message"), BOUNDS.values(), ids=BOUNDS)
async def test_replica_bounds_apply_without_metrics(cluster, before, after, message):
    await start(cluster)
    await deployment(cluster, before)
    await autoscaler(cluster, min_replicas=2)
    await cluster.pods_become(after)
    held = await condition(cluster, "AbleToScale", "SucceededRescale")
    assert (held.status.current_replicas, held.status.desired_replicas) == (before, after)
    assert held.status.last_scale_time
    await cluster.said("SuccessfulRescale", message)


async def test_high_usage_scales_up(cluster):
    metered = await start(cluster, "800m")
    await deployment(cluster, 2)
    for pod in await cluster.pods_become(2):
        await cluster.ready(pod)
        await cluster.set_pod(pod, start_time=time_from_unix_seconds(cluster.clock.now()))
    await autoscaler(cluster, max_replicas=3)
    held = await condition(cluster, "ScalingActive", "ValidMetricFound")
    (metric,) = held.status.current_metrics
    assert (metric.resource.current.average_utilization, metric.resource.current.average_value) == (
        80,
        "800m",
    )
    assert held.status.desired_replicas == 2, "that is the default target"
    metered.cpu = "1600m"
    await cluster.client.patch(
        HorizontalPodAutoscaler, "web", {"spec": {"minReplicas": 2}}, namespace="default"
    )
    await cluster.pods_become(3)
    await condition(cluster, "ScalingLimited", "TooManyReplicas")
    text = "New size: 3; reason: cpu resource utilization (percentage of request) above target"
    await cluster.said("SuccessfulRescale", text)


async def test_without_metrics_nothing_changes(cluster):
    await start(cluster)
    await deployment(cluster, 2)
    await autoscaler(cluster)
    held = await condition(cluster, "ScalingActive", "FailedGetResourceMetric")
    why = (
        "failed to get cpu utilization: unable to get metrics for resource cpu: unable to fetch metrics from resource "
        "metrics API: the server could not find the requested resource (get pods.metrics.k8s.io)"
    )
    found = find_condition(held.status.conditions, "ScalingActive")
    assert found.message == f"the HPA was unable to compute the replica count: {why}"
    await cluster.said("FailedGetResourceMetric", why)
    text = f"invalid metrics (1 invalid out of 1), first error is: failed to get cpu resource metric value: {why}"
    await cluster.said("FailedComputeMetricsReplicas", text)


async def test_a_sync_without_changes_writes_nothing(cluster, monkeypatch):
    monkeypatch.setattr(controller, "PERIOD", 0.001)
    metered = await start(cluster)
    await deployment(cluster, 2)
    await autoscaler(cluster)
    held = await condition(cluster, "ScalingActive", "FailedGetResourceMetric")
    before = metered.asked

    async def asked_again():
        return metered.asked > before + 3

    await cluster.until(asked_again)
    now = await cluster.client.get(HorizontalPodAutoscaler, "web", namespace="default")
    assert now.metadata.resource_version == held.metadata.resource_version
    reasons = [reason for _, reason, _ in await cluster.events()]
    assert reasons.count("FailedGetResourceMetric") == 1


async def test_two_autoscalers_do_not_fight(cluster):
    await start(cluster, "1")
    await deployment(cluster, 2)
    await cluster.pods_become(2)
    await autoscaler(cluster)
    await condition(cluster, "ScalingActive", "FailedGetResourceMetric")
    await autoscaler(cluster, "other")
    await condition(cluster, "ScalingActive", "AmbiguousSelector", "other")
    text = "pods by selector app=web are controlled by multiple HPAs: [default/web default/other]"
    await cluster.said("AmbiguousSelector", text)


async def test_a_deployment_without_pods_is_left_alone(cluster):
    await start(cluster, "1")
    await deployment(cluster, 0)
    await autoscaler(cluster, min_replicas=2)
    await condition(cluster, "ScalingActive", "ScalingDisabled")
    await cluster.client.delete(HorizontalPodAutoscaler, "web", namespace="default")


NO_SCALES = {
    "no such object": (replace(TARGET, name="other"), 'deployments.apps "other" not found'),
    "no such kind": (replace(TARGET, kind="Robot"), 'no matches for kind "Robot" in group "apps"'),
    "no scale": (
        CrossVersionObjectReference(api_version="batch/v1", kind="Job", name="web"),
        "the server could not find the requested resource",
    ),
}


@pytest.mark.parametrize(("target", "message"), NO_SCALES.values(), ids=NO_SCALES)
async def test_a_target_without_a_scale_subresource_is_reported(cluster, target, message):
    await start(cluster)
    await autoscaler(cluster, target=target)
    await condition(cluster, "AbleToScale", "FailedGetScale")
    await cluster.said("FailedGetScale", message)
