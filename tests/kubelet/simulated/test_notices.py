"""A simulated pod says when its outcome could mislead."""

import subprocess
import sys

import pytest

from kube import Cluster
from kube.cri.interface import RuntimeServiceError
from kube.simulation import LoopClock
from tests.cluster.harness import on_virtual_time
from tests.cri.programs.workloads import build_pod
from tests.e2e import harness

ONCE = {"restartPolicy": "Never"}
SIM = "sim.kube-actors.dev/"


def annotate(pod, annotations):
    pod["metadata"]["annotations"] = {SIM + key: value for key, value in annotations.items()}
    return pod


async def succeed(_pod):
    pass


async def list_events(cluster, pod, reason):
    return [(each.type, each.message) for each in await cluster.client.events(pod) if each.reason == reason]


@pytest.mark.parametrize(
    ("pod", "settings", "is_named"),
    [
        (build_pod(spec=ONCE, command=["wget", "web"]), {}, True),
        (build_pod(spec=ONCE), {"simulation": {"seed": 1, "pods": [{"image": "other"}]}}, True),
        (
            build_pod(spec=ONCE | {"initContainers": [{"name": "a", "image": "a"}]}, command=["true"]),
            {},
            True,
        ),
        (build_pod(spec=ONCE, command=["sh", "-c", "sleep 1"]), {}, False),
        (annotate(build_pod(spec=ONCE, command=["wget"]), {"run-time": "2s"}), {}, False),
        (build_pod(spec=ONCE, command=["wget"]), {"simulation": {"pods": [{"image": "web"}]}}, False),
        (build_pod(spec=ONCE), {"programs": {"web": succeed}}, False),
    ],
)
@on_virtual_time
async def test_only_a_success_that_nothing_defines_gets_an_event(pod, settings, is_named):
    async with Cluster(clock=LoopClock(1_800_000_000), **settings) as cluster:
        await cluster.client.apply(pod)
        await cluster.client.wait_for(pod, "Succeeded")
        found = await list_events(cluster, pod, "SimulatedSuccess")
        assert [type_ for type_, _ in found] == (["Normal"] if is_named else [])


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


JOBS = """
apiVersion: batch/v1
kind: Job
metadata: {name: backup}
spec:
  completions: 2
  parallelism: 2
  template: {spec: {restartPolicy: Never, containers: [{name: a, image: a, command: [backup]}]}}
---
apiVersion: v1
kind: Pod
metadata: {name: check, namespace: kube-public}
spec: {restartPolicy: Never, containers: [{name: a, image: a, command: [wget]}]}
"""
TESTS = """
import pytest

@pytest.mark.parametrize("turn", [1, 2])
@pytest.mark.kube_cluster(manifests="jobs.yaml")
def test_jobs(kube_server, turn):
    kube_server.advance(5)
"""


@pytest.mark.long
@pytest.mark.parametrize("options", [[], ["-n1"]])
def test_pytests_summary_names_each_pod_once(tmp_path, options):
    (tmp_path / "jobs.yaml").write_text(JOBS)
    (tmp_path / "test_it.py").write_text(TESTS)
    command = [sys.executable, "-m", "pytest", "-q", *options]
    printed = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True).stdout
    for text in ("job/backup (in test_it.py::test_jobs)", "pod/check -n kube-public", "strict: true"):
        assert printed.count(text) == 1


@pytest.mark.long
def test_kube_up_names_each_pod_once(tmp_path):
    (tmp_path / "jobs.yaml").write_text(JOBS)
    process = harness.kube(tmp_path, "up", "--port=0", "-f", str(tmp_path / "jobs.yaml"))
    try:
        lines = [harness.said(process, "only in simulation").string for _ in range(2)]
    finally:
        assert harness.interrupt(process) == 0
    for text in ("job/backup", "pod/check -n kube-public", "strict: true"):
        assert "".join(lines).count(text) == 1
