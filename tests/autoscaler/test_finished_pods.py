import asyncio

from kube import Cluster
from kube.simulation import LoopClock, run
from tests.cri.programs.workloads import build_deployment, build_pod

SCRIPT = {
    "nodes": [{"name": "a", "min": 1, "max": 5, "capacity": {"cpu": 4}}],
    "autoscaler": {"scale-down-unneeded-time": "1m", "scale-down-delay-after-add": "1m"},
}


def request(cpu):
    return {"resources": {"requests": {"cpu": cpu}}}


def test_the_room_of_a_finished_pod_lets_another_node_be_removed():
    async def count_nodes():
        pods = [build_pod("batch", **request("3")), build_pod("stays", **request("1"))]
        async with Cluster(simulation=SCRIPT, manifests=pods, seed=1, clock=LoopClock(1.7e9)) as cluster:
            await cluster.client.wait_for("pod/stays")
            await cluster.client.create(build_deployment(1, **request("1500m")))
            await cluster.client.wait_for("deployment/web", timeout=300)
            before = len(await cluster.client.list("nodes"))
            await cluster.client.patch("pod/batch", {"spec": {"activeDeadlineSeconds": 1}})
            await asyncio.sleep(300)
            return before, len(await cluster.client.list("nodes"))

    assert run(count_nodes()) == (2, 1)
