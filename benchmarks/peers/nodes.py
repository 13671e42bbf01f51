"""Simulated nodes on Kubernetes' own control plane: `kube kubelet --nodes`, compared with KWOK."""

import asyncio
import json
import shutil
import sys
import time
from argparse import Namespace
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path
from typing import Any

from benchmarks.apiserver.servers import Kubernetes, add_kubernetes_options
from benchmarks.harness import BenchmarkError, Parser, Report, count
from kube import Client
from kube.api.helpers.nodes import is_node_ready
from kube.bench.processes import megabytes, processor_seconds, require_linux
from kube.bench.servers import Programs, programs
from kube.kubelet.config import DEFAULT_CAPACITY

DESCRIPTION = (
    "Each side gets a fresh etcd, API server, controller manager and scheduler, with client limits of 5,000 requests "
    "per second. The nodes are timed from the simulator's start until all are Ready and untainted; for KWOK, the "
    "benchmark creates them. The pods are those of one Deployment, timed until it counts all as ready. Processor time "
    "covers both phases, and memory is the simulator's peak RSS. KWOK plays its fast Stages with 32 workers, and "
    "renews Leases of 40 s, as the kubelets do. The kubelets also write Events, which KWOK's Stages don't."
)
STAGES = (
    "node/fast/node-initialize.yaml",
    "node/heartbeat-with-lease/node-heartbeat-with-lease.yaml",
    *(f"pod/fast/pod-{name}.yaml" for name in ("ready", "complete", "delete")),
)
LABELS = {"app": "bench"}
Start = Callable[[Programs, Client, int], Awaitable[None]]


def add_options(parser: Parser) -> None:
    add_kubernetes_options(parser)
    parser.runs(1)
    parser.add_argument("--nodes", type=count, default=1000, help="the number of nodes [1000]")
    parser.add_argument("--pods", type=count, default=10_000, help="the number of pods [10000]")
    parser.add_argument("--kwok", metavar="FILE", help="the program kwok; without it, only kube kubelet runs")
    parser.add_argument(
        "--stages", type=Path, metavar="DIR", help="the directory kustomize/stage of KWOK's source"
    )


async def start_kubelets(cluster: Programs, _: Client, nodes: int) -> None:
    flags = f"--kubeconfig={cluster.folder}/config", f"--nodes={nodes}", "--port=0"
    cluster.start(sys.executable, "-m", "kube.cli.main", "kubelet", *flags)


async def start_kwok(program: str, stages: Path, cluster: Programs, client: Client, nodes: int) -> None:
    workers = ("podPlayStageParallelism", "nodePlayStageParallelism", "nodeLeaseParallelism")
    config = {"apiVersion": "config.kwok.x-k8s.io/v1alpha1", "kind": "KwokConfiguration"}
    (cluster.folder / "kwok.yaml").write_text(json.dumps(config | {"options": dict.fromkeys(workers, 32)}))
    cluster.start(
        program,
        *(f"--config={each}" for each in (cluster.folder / "kwok.yaml", *(stages / name for name in STAGES))),
        f"--kubeconfig={cluster.folder}/config",
        *("--manage-all-nodes", "--cidr=240.0.0.0/12", "--node-lease-duration-seconds=40"),
    )
    status = {"capacity": dict(DEFAULT_CAPACITY), "allocatable": dict(DEFAULT_CAPACITY)}
    names = (f"simulated-{number}" for number in range(nodes))
    metadata = ({"name": name, "labels": {"kubernetes.io/hostname": name}} for name in names)
    await asyncio.gather(
        *(
            client.create({"apiVersion": "v1", "kind": "Node", "metadata": each, "status": status})
            for each in metadata
        )
    )


async def wait_for_nodes(client: Client, nodes: int) -> None:
    ready = set()
    async with client.watch("nodes") as events:
        async for event in events:
            if is_node_ready(event.object) and not event.object.spec.taints:
                ready.add(event.object.metadata.name)
            if len(ready) == nodes:
                return


def build_deployment(pods: int) -> dict[str, Any]:
    template = {"metadata": {"labels": LABELS}, "spec": {"containers": [{"name": "main", "image": "web:1"}]}}
    spec = {"replicas": pods, "selector": {"matchLabels": LABELS}, "template": template}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "bench"}, "spec": spec}


async def measure(cluster: Programs, start: Start, options: Namespace) -> dict[tuple[str, str], float]:
    plane = cluster.pids
    async with Client.from_kubeconfig(cluster.folder / "config") as client, asyncio.timeout(1800):
        began, used = time.perf_counter(), processor_seconds(plane)
        await start(cluster, client, options.nodes)
        await wait_for_nodes(client, options.nodes)
        nodes_ready = time.perf_counter()
        deployment = await client.create(build_deployment(options.pods))
        await client.wait_for(deployment, lambda it: it.status.ready_replicas == options.pods, timeout=None)
        return {
            ("nodes ready", "s"): nodes_ready - began,
            ("pods ready", "s"): time.perf_counter() - nodes_ready,
            ("cpu", "s"): processor_seconds(cluster.pids[-1:]),
            ("cpu of the control plane", "s"): processor_seconds(plane) - used,
            ("memory", "MiB"): megabytes(cluster.pids[-1], "VmHWM"),
        }


def run(report: Report, options: Namespace) -> None:
    require_linux()
    kubernetes = Kubernetes.find(options.kubernetes, options.etcd)
    starts: dict[str, Start] = {"kube kubelet": start_kubelets}
    if options.kwok is not None:
        if (
            not shutil.which(options.kwok)
            or options.stages is None
            or not (options.stages / STAGES[0]).exists()
        ):
            raise BenchmarkError(
                "give --kwok the program kwok, and --stages the directory kustomize/stage of its source"
            )
        starts["KWOK"] = partial(start_kwok, options.kwok, options.stages)
    report.result.packages |= kubernetes.versions()
    for _ in report.runs(options.runs):
        for name, start in starts.items():
            with programs() as cluster:
                # Streaming lists need a newer etcd than the packaged ones, and KWOK does not fall back.
                kubernetes.api_server(cluster, "--feature-gates=WatchList=false")
                kubernetes.components(cluster)
                for (what, unit), sample in asyncio.run(measure(cluster, start, options)).items():
                    report.row(f"{name}, {what}", unit).samples.append(sample)
