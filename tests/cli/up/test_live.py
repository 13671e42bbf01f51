"""The line that ``kube up`` shows on a terminal."""

from kube import Cluster
from kube.api.types.core_v1 import Container, Pod, PodSpec
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.cli.up.live import build_status_line


async def test_completed_pods_are_not_missing() -> None:
    async with Cluster() as cluster:
        for name, run_time in (("job", "0s"), ("web", "forever")):
            metadata = ObjectMeta(name=name, annotations={"sim.kube-actors.dev/run-time": run_time})
            spec = PodSpec(containers=(Container(name="main", image="main"),), restart_policy="Never")
            await cluster.client.create(Pod(metadata=metadata, spec=spec))
        await cluster.client.wait_for(Pod, "job", lambda pod: pod.status.phase == "Succeeded")
        await cluster.client.wait_for(Pod, "web", "Ready")
        assert "nodes 1/1 ready  pods 1/1 running  completed 1  " in (await build_status_line(cluster)).plain
