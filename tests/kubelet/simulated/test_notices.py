"""A simulated pod says when its outcome could mislead."""

import pytest

from kube import Cluster
from kube.cri.interface import RuntimeServiceError
from kube.simulation import LoopClock
from tests.cluster.harness import on_virtual_time
from tests.cri.programs.workloads import build_pod

SIM = "sim.kube-actors.dev/"


def annotate(pod, annotations):
    pod["metadata"]["annotations"] = {SIM + key: value for key, value in annotations.items()}
    return pod


async def list_events(cluster, pod, reason):
    return [(each.type, each.message) for each in await cluster.client.events(pod) if each.reason == reason]


@pytest.mark.parametrize("is_added_later", [False, True])
@pytest.mark.parametrize(
    ("annotations", "container", "needed"),
    [
        ({"exit-code": "1"}, {}, ["run-time"]),
        ({"log-interval.main": "1s"}, {}, ["logs"]),
        ({"exit-code": "1", "run-time": "forever"}, {}, []),
        ({"exit-code": "1"}, {"command": ["sleep", "60"]}, []),
    ],
)
@on_virtual_time
async def test_an_annotation_without_effect_names_the_missing_key(
    annotations, container, needed, is_added_later
):
    async with Cluster(clock=LoopClock(1_800_000_000)) as cluster:
        if is_added_later:
            await cluster.client.apply(build_pod(**container))
            await cluster.client.wait_for("pod/web")
        await cluster.client.apply(annotate(build_pod(**container), annotations))
        await cluster.advance(5)
        found = await list_events(cluster, "pod/web", "IneffectiveAnnotation")
        assert [message.rpartition(SIM)[2] for _, message in found] == needed


@pytest.mark.parametrize(("port", "image"), [(80, "nginx"), (9090, "exporter"), (1, "first")])
@on_virtual_time
async def test_the_hint_for_a_silent_port_names_the_container_that_declares_it(port, image):
    containers = [
        {"name": "first", "image": "first"},
        {"name": "web", "image": "nginx", "ports": [{"containerPort": 80}]},
        {"name": "metrics", "image": "exporter", "ports": [{"containerPort": 9090}]},
    ]
    spec = {"containers": containers, "initContainers": [{"name": "setup", "image": "setup"}]}
    async with Cluster(clock=LoopClock(1_800_000_000), manifests=build_pod(spec=spec)) as cluster:
        pod = await cluster.client.wait_for("pod/web")
        with pytest.raises(RuntimeServiceError, match=f"--program '{image}="):
            await cluster.nodes["node-0"].runtime.port_address(pod.metadata.uid, port)
