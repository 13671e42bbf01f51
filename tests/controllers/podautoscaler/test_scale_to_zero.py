"""An autoscaler with a metric from outside removes the last pod, and brings one back. Minutes pass in virtual time."""

import pytest

from kube import Cluster
from kube.api.types.apps_v1 import Deployment
from kube.api.types.autoscaling_v2 import HorizontalPodAutoscaler
from kube.api.types.external_metrics_v1beta1 import ExternalMetricValue
from kube.apimachinery.meta.accessor import find_condition, has_condition
from kube.base.clock import LoopClock
from kube.client.interface import ObjectList
from kube.cluster.plan import ClusterExtensions
from kube.simulation.loop import run

OBJECTS = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: %d
  selector: {matchLabels: {app: web}}
  template: {metadata: {labels: {app: web}}, spec: {containers: [{name: main, image: a}]}}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: web}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
  minReplicas: 0
  maxReplicas: 2
  metrics: [{type: External, external: {metric: {name: queue}, target: {type: Value, value: 10}}}]
"""


class Metered:
    """A component's transport, with a server of external metrics."""

    def __init__(self, inner, cluster):
        self._inner, self._cluster = inner, cluster

    async def call(self, request):
        if request.resource.group == "external.metrics.k8s.io":
            return ObjectList((ExternalMetricValue(value=self._cluster.queue),), "")
        return await self._inner.call(request)

    def __getattr__(self, name):
        return getattr(self._inner, name)


class QueueCluster(Cluster):
    queue = "0"

    def __init__(self, **settings):
        extensions = ClusterExtensions(wrap_transport=lambda _component, _user, inner: Metered(inner, self))
        super().__init__(**settings, extensions=extensions)


def play(replicas, scenario):
    async def main():
        async with QueueCluster(nodes=1, replicas=1, seed=1, clock=LoopClock(1.7e9)) as cluster:
            await cluster.client.create_from_manifest(OBJECTS % replicas)
            await scenario(cluster)

    run(main())


async def autoscaler(cluster, condition):
    return await cluster.client.wait_for(HorizontalPodAutoscaler, "web", condition, timeout=900)


@pytest.mark.parametrize(("queue", "least"), [("20", 0), ("0", 2)], ids=["by the metric", "by a new minimum"])
def test_a_workload_scales_up_from_zero(queue, least):
    async def scenario(cluster):
        await autoscaler(cluster, lambda found: has_condition(found.status.conditions, "ScaledToZero"))
        await cluster.client.wait_for(Deployment, "web", lambda found: not found.status.replicas)
        cluster.queue = queue
        await cluster.client.patch(HorizontalPodAutoscaler, "web", {"spec": {"minReplicas": least}})
        found = await autoscaler(cluster, lambda found: found.status.desired_replicas == 2)
        assert find_condition(found.status.conditions, "ScaledToZero").reason == "NotScaledToZero"
        assert (await cluster.client.get(Deployment, "web")).spec.replicas == 2

    play(1, scenario)


def test_scaling_to_zero_by_hand_disables_the_autoscaler():
    async def scenario(cluster):
        found = await autoscaler(cluster, lambda found: found.status.conditions)
        assert find_condition(found.status.conditions, "ScalingActive").reason == "ScalingDisabled"

    play(0, scenario)


def test_the_status_has_the_observed_generation():
    async def scenario(cluster):
        found = await autoscaler(cluster, lambda found: found.status.observed_generation == 1)
        assert found.metadata.generation == 1
        for patch, generation in (
            ({"metadata": {"labels": {"a": "b"}}}, 1),
            ({"spec": {"maxReplicas": 3}}, 2),
        ):
            changed = await cluster.client.patch(HorizontalPodAutoscaler, "web", patch)
            assert changed.metadata.generation == generation
        await cluster.client.wait_for(
            HorizontalPodAutoscaler, "web", lambda found: found.status.observed_generation == 2, timeout=1
        )

    play(1, scenario)
