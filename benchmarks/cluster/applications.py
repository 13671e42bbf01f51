"""What applications do besides a new Deployment: probes, autoscaling, volume claims, updates and quotas."""

import asyncio
import gc
import time
from argparse import Namespace
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from benchmarks.harness import Parser, Report
from kube import Client, Cluster
from kube.base.clock import LoopClock
from kube.simulation.loop import run as run_virtually

DESCRIPTION = (
    "Measures the processor time of an embedded cluster, whose nodes exist before timing starts. The hour has 20 pods "
    "with readiness probes and an autoscaler on six nodes. The StatefulSet and the DaemonSet have 100 pods behind a "
    "Service and a PodDisruptionBudget. The quota counts 2,000 pods, and the new Service selects 500. Checked: the "
    "status of each workload, the autoscaler's metric, the quota's usage and the number of endpoints."
)

LABELS = {"app": "web"}
PODS = 100
TIMEOUT = 600


@contextmanager
def processor_time(into: list[float], divisor: int = 1) -> Iterator[None]:
    """Appends the block's processor time in milliseconds."""
    start = time.process_time()
    yield
    into.append((time.process_time() - start) * 1000 / divisor)


def manifest(api_version: str, kind: str, spec: dict[str, Any], name: str = "web") -> dict[str, Any]:
    return {
        "apiVersion": api_version,
        "kind": kind,
        "metadata": {"name": name, "labels": LABELS},
        "spec": spec,
    }


def pod_spec(**more: Any) -> dict[str, Any]:
    requests = {"cpu": "100m", "memory": "64Mi"}
    return {"containers": [{"name": "web", "image": "nginx:1", "resources": {"requests": requests}, **more}]}


def workload(kind: str, pod: dict[str, Any], **more: Any) -> dict[str, Any]:
    template = {"metadata": {"labels": LABELS}, "spec": pod}
    return manifest("apps/v1", kind, {"selector": {"matchLabels": LABELS}, "template": template, **more})


def service(name: str = "web") -> dict[str, Any]:
    return manifest("v1", "Service", {"selector": LABELS, "ports": [{"port": 80}]}, name)


async def add_service_and_budget(client: Client) -> None:
    await client.create(service())
    budget = {"selector": {"matchLabels": LABELS}, "minAvailable": 1}
    await client.create(manifest("policy/v1", "PodDisruptionBudget", budget))


async def hour(samples: list[float]) -> None:
    async with Cluster(nodes=6, seed=1, clock=LoopClock(1.7e9)) as cluster:
        client = cluster.client
        pod = pod_spec(readinessProbe={"httpGet": {"path": "/", "port": 80}})
        await client.create(workload("Deployment", pod, replicas=20))
        target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
        limits = {"scaleTargetRef": target, "minReplicas": 20, "maxReplicas": 40}
        await client.create(manifest("autoscaling/v2", "HorizontalPodAutoscaler", limits))
        await cluster.advance("10m")
        with processor_time(samples):
            await cluster.advance("1h")
        assert (await client.get("deployments", "web")).status.ready_replicas == 20
        assert (await client.get("horizontalpodautoscalers", "web")).status.current_metrics


async def stateful_set(samples: list[float]) -> None:
    async with Cluster(nodes=10, seed=1) as cluster:
        client = cluster.client
        await add_service_and_budget(client)
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        pod = pod_spec(volumeMounts=[{"name": "data", "mountPath": "/data"}])
        claims = [{"metadata": {"name": "data"}, "spec": claim}]
        with processor_time(samples, PODS):
            await client.create(
                workload("StatefulSet", pod, replicas=PODS, serviceName="web", volumeClaimTemplates=claims)
            )
            await client.wait_for(
                "statefulset/web", lambda it: it.status.ready_replicas == PODS, timeout=TIMEOUT
            )


async def daemon_set(samples: list[float]) -> None:
    def has_rolled_out(it: Any) -> bool:
        status = it.status
        counts = status.updated_number_scheduled, status.number_available
        return status.observed_generation == it.metadata.generation and counts == (PODS, PODS)

    async with Cluster(nodes=PODS, seed=1) as cluster:
        client = cluster.client
        await add_service_and_budget(client)
        await client.create(workload("DaemonSet", pod_spec()))
        await client.wait_for("daemonset/web", has_rolled_out, timeout=TIMEOUT)
        change = {"spec": {"template": {"spec": pod_spec(image="nginx:2")}}}
        with processor_time(samples, PODS):
            await client.patch("daemonsets", "web", change, type="merge")
            await client.wait_for("daemonset/web", has_rolled_out, timeout=TIMEOUT)


async def quota(samples: list[float]) -> None:
    before, deleted = 2000, 30
    async with Cluster(nodes=0, seed=1, clock=LoopClock(1.7e9)) as cluster:
        client = cluster.client
        for number in range(before):
            await client.create(
                manifest("v1", "Pod", pod_spec() | {"schedulerName": "none"}, f"web-{number}")
            )
        await client.create(manifest("v1", "ResourceQuota", {"hard": {"pods": "5000"}}))
        await asyncio.sleep(10)
        with processor_time(samples, deleted):
            for number in range(deleted):
                await client.delete("pods", f"web-{number}")
                await asyncio.sleep(0.02)
        assert (await client.get("resourcequotas", "web")).status.used["pods"] == str(before - deleted)


async def new_service(samples: list[float]) -> None:
    pods, services = 500, 10
    async with Cluster(nodes=10, seed=1, clock=LoopClock(1.7e9)) as cluster:
        client = cluster.client
        await client.create(workload("Deployment", pod_spec(resources={}), replicas=pods))
        await client.wait_for("deployment/web", lambda it: it.status.ready_replicas == pods, timeout=TIMEOUT)
        await client.create(service("first"))  # which starts the controllers and imports their modules
        await asyncio.sleep(10)
        with processor_time(samples, services):
            for number in range(services):
                await client.create(service(f"web-{number}"))
                await asyncio.sleep(1)
        slices = await client.list("endpointslices", label_selector="app=web")
        assert sum(len(each.endpoints) for each in slices.items) == pods * (services + 1)


ROWS = {
    "hour": ("a virtual hour of probes and an autoscaler", hour, run_virtually),
    "statefulset": ("a StatefulSet's pod with a claim", stateful_set, asyncio.run),
    "daemonset": ("a DaemonSet's updated pod", daemon_set, asyncio.run),
    "quota": ("a pod's deletion under a quota", quota, run_virtually),
    "service": ("a new Service", new_service, run_virtually),
}


def add_options(parser: Parser) -> None:
    parser.runs(3)
    parser.option("--rows", list(ROWS), "what to measure", choices=tuple(ROWS), metavar="ROW")


def run(report: Report, options: Namespace) -> None:
    for name, work, run_on_loop in map(ROWS.__getitem__, options.rows):
        row = report.row(name, "ms", chart="Processor time")
        for _ in report.runs(options.runs, name):
            gc.collect()
            run_on_loop(work(row.samples))
