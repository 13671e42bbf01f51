"""The processor time of everyday calls of the Python API, in a small cluster and in a large one."""

import time
from argparse import Namespace
from collections.abc import Awaitable, Callable
from contextlib import suppress
from statistics import median
from typing import Any

from benchmarks.cluster.applications import manifest, pod_spec, workload
from benchmarks.harness import Parser, Report
from kube import Client, Cluster
from kube.simulation.loop import run as run_virtually

DESCRIPTION = (
    "An embedded cluster on virtual time has one Deployment behind a Service, with ten pods on each node. A sample is the median of "
    "five calls, each with the work that it causes until the cluster is idle. Checked: no call fails."
)
CALLS = 5
QUIET_SECONDS = 0.1
PODS_PER_NODE = 10


class Scene:
    """What a call works on. ``pod`` and ``node`` are others for each call, and ``number`` counts the calls."""

    def __init__(self, cluster: Cluster, replicas: int) -> None:
        self.cluster = cluster
        self.client: Client = cluster.client
        self.replicas = replicas
        self.number = 0
        self.pod = self.node = ""

    async def prepare_call(self) -> None:
        await self.client.wait_for("deployment/web", timeout=600)
        self.number += 1
        pods = await self.client.list("pods", label_selector="app=web")
        pod = pods[self.number % len(pods)]
        self.pod, self.node = pod.metadata.name, pod.spec.node_name
        await self.cluster.settled(QUIET_SECONDS)


async def drain_and_uncordon(scene: Scene) -> None:
    await scene.cluster.drain(scene.node)
    await scene.client.patch("nodes", scene.node, {"spec": {"unschedulable": False}})


async def time_out(scene: Scene) -> None:
    with suppress(TimeoutError):
        await scene.client.wait_for("deployment/web", lambda _: False, timeout=0.001)


async def open_watch(scene: Scene) -> None:
    async with scene.client.watch("pods", field_selector=f"metadata.name={scene.pod}") as events:
        await anext(events)


def build_job(number: int) -> dict[str, Any]:
    pod = pod_spec(command=["true"]) | {"restartPolicy": "Never"}
    return manifest("batch/v1", "Job", {"template": {"spec": pod}}, f"job-{number}")


async def run_job(scene: Scene) -> None:
    await scene.client.create(build_job(scene.number))
    await scene.client.wait_for(f"job/job-{scene.number}", "Complete")


async def replace_namespace(scene: Scene) -> None:
    name = f"team-{scene.number}"
    await scene.client.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
    await scene.client.delete("namespaces", name)
    await scene.client.wait_for_deletion("namespaces", name)


OPERATIONS: dict[str, Callable[[Scene], Awaitable[object]]] = {
    "get as another user": lambda it: it.client.as_user("ada", groups=["system:masters"]).get("pods", it.pod),
    "list all pods": lambda it: it.client.list("pods"),
    "list a node's pods": lambda it: it.client.list("pods", field_selector=f"spec.nodeName={it.node}"),
    "watch one pod": open_watch,
    "a pod's Events": lambda it: it.client.events("pods", it.pod),
    "a pod's log": lambda it: it.client.logs(it.pod),
    "exec": lambda it: it.client.exec(it.pod, ["true"]),
    "why a pod": lambda it: it.client.why("pods", it.pod),
    "why a Service": lambda it: it.client.why("service/web"),
    "a failed wait's report": time_out,
    "top pods": lambda it: it.client.list("pods.metrics.k8s.io"),
    "top nodes": lambda it: it.client.list("nodes.metrics.k8s.io"),
    "health": lambda it: it.cluster.health(),
    "snapshot": lambda it: it.cluster.snapshot(),
    "label a pod": lambda it: it.client.patch(
        "pods", it.pod, {"metadata": {"labels": {"n": str(it.number)}}}
    ),
    "evict a pod": lambda it: it.client.evict(it.pod),
    "scale by one": lambda it: it.client.scale("deployment/web", it.replicas + it.number % 2),
    "run a Job": run_job,
    "create and delete a namespace": replace_namespace,
    "drain a node": drain_and_uncordon,
    "skip a minute": lambda it: it.cluster.advance("1m"),
    "add a node": lambda it: it.cluster.add_node(f"added-{it.number}"),
}


async def measure(replicas: int) -> dict[str, float]:
    """Returns milliseconds by operation."""
    found = {}
    async with Cluster(nodes=2 + replicas // PODS_PER_NODE, seed=1) as cluster:
        scene = Scene(cluster, replicas)
        await scene.client.create(workload("Deployment", pod_spec(), replicas=replicas))
        service = {"selector": {"app": "web"}, "ports": [{"port": 80}]}
        await scene.client.create(manifest("v1", "Service", service))
        for name, operation in OPERATIONS.items():
            times = []
            for _ in range(CALLS):
                await scene.prepare_call()
                start = time.process_time()
                await operation(scene)
                await cluster.settled(QUIET_SECONDS)
                times.append((time.process_time() - start) * 1000)
            found[name] = median(times)
    return found


def add_options(parser: Parser) -> None:
    parser.runs(1)
    parser.option("--pods", [20, 2000], "the sizes of the cluster")


def run(report: Report, options: Namespace) -> None:
    for pods in options.pods:
        for _ in report.runs(options.runs, f"{pods:,} pods"):
            for name, milliseconds in run_virtually(measure(pods)).items():
                report.row(f"{pods:,} pods: {name}", "ms", chart=f"{pods:,} pods").samples.append(
                    milliseconds
                )
