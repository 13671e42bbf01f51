"""An autoscaler follows what simulated pods use, with nothing installed. Minutes pass in virtual time."""

from typing import Any

import msgspec

from kube import Client, Cluster
from kube.api.types.apps_v1 import Deployment
from kube.api.types.autoscaling_v2 import HorizontalPodAutoscaler
from kube.base.clock import LoopClock
from kube.simulation.loop import run

POD = {
    "metadata": {"labels": {"app": "web"}, "annotations": {"sim.kube-actors.dev/cpu-usage": "400m"}},
    "spec": {"containers": [{"name": "main", "image": "a", "resources": {"requests": {"cpu": "100m"}}}]},
}


def make(kind: type, **spec: Any) -> Any:
    return msgspec.convert({"metadata": {"name": "web", "namespace": "default"}, "spec": spec}, kind)


async def scale(client: Client) -> None:
    await client.create(make(Deployment, replicas=1, selector={"matchLabels": {"app": "web"}}, template=POD))
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    await client.create(make(HorizontalPodAutoscaler, scaleTargetRef=target, maxReplicas=5))
    await client.wait_for(Deployment, "web", lambda found: found.status.ready_replicas == 5, timeout=120)
    idle = {"metadata": {"annotations": {"sim.kube-actors.dev/cpu-usage": "1m"}}}
    await client.patch(Deployment, "web", {"spec": {"template": idle}})
    await client.wait_for(Deployment, "web", lambda found: found.status.replicas == 1, timeout=900)


def test_busy_pods_scale_up_and_idle_ones_scale_down() -> None:
    async def main() -> None:
        async with Cluster(nodes=1, replicas=1, seed=1, clock=LoopClock(1.7e9)) as cluster:
            await scale(cluster.client)

    run(main())
