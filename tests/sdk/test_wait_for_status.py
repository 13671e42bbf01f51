"""A wait takes the STATUS that ``kubectl get`` shows."""

import pytest

from kube import Cluster
from kube.simulation import LoopClock
from tests.cluster.harness import on_virtual_time
from tests.cri.programs.workloads import build_pod

ONCE = {"restartPolicy": "Never"}
SLOW_SETUP = {"initContainers": [{"name": "setup", "image": "setup", "command": ["sleep", "600"]}]}
RULES = {"images": [{"image": "absent", "exists": False}]}


@pytest.mark.parametrize(
    ("pod", "status"),
    [
        (build_pod(command=["false"]), "CrashLoopBackOff"),
        (build_pod(spec=ONCE, command=["false"]), "Error"),
        (build_pod(spec=ONCE, command=["true"]), "completed"),
        (build_pod(image="absent"), "ImagePullBackOff"),
        (build_pod(spec=SLOW_SETUP), "Init:0/1"),
        (build_pod(spec={"schedulingGates": [{"name": "a"}]}), "SchedulingGated"),
    ],
)
@on_virtual_time
async def test_a_wait_returns_only_for_the_pod_with_the_status(pod, status):
    manifests = [pod, build_pod("healthy")]
    async with Cluster(clock=LoopClock(1_800_000_000), simulation=RULES, manifests=manifests) as cluster:
        await cluster.client.wait_for("pod/web", status)
        with pytest.raises(TimeoutError):
            await cluster.client.wait_for("pod/healthy", status)


@on_virtual_time
async def test_each_part_of_a_nodes_status_counts():
    async with Cluster(clock=LoopClock(1_800_000_000), nodes=2) as cluster:
        await cluster.drain("node-0")
        await cluster.kill_node("node-0")
        for status in ("SchedulingDisabled", "NotReady", "NotReady,SchedulingDisabled"):
            await cluster.client.wait_for("node/node-0", status, timeout="2m")
            with pytest.raises(TimeoutError):
                await cluster.client.wait_for("node/node-1", status)


@on_virtual_time
async def test_a_pod_is_terminating_although_its_kubelet_has_not_seen_the_deletion():
    async with Cluster(clock=LoopClock(1_800_000_000), manifests=build_pod()) as cluster:
        await cluster.client.wait_for("pod/web")
        await cluster.kill_node("node-0")
        await cluster.client.patch("pod/web", {"spec": {"activeDeadlineSeconds": 600}})
        with pytest.raises(TimeoutError):  # the phase describes the previous generation
            await cluster.client.wait_for("pod/web", "Running")
        await cluster.client.delete("pod/web")
        await cluster.client.wait_for("pod/web", "Terminating")
