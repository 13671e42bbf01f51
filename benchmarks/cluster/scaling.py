"""The processor time per object of each kind, among 500 and among 5,000 objects that all differ."""

import asyncio
import time
from argparse import Namespace
from collections.abc import Awaitable, Callable
from typing import Any

from benchmarks.cluster.scaling_workloads import WORKLOADS
from benchmarks.harness import BenchmarkError, Parser, Report
from benchmarks.loops import run_as_kube_up
from kube import Cluster

DESCRIPTION = (
    "Each measurement has a new embedded cluster, warmed up with a few objects. Eight writers create the objects in one "
    "namespace or API group, and then delete them. An object that selects pods, or that pods refer to, gets one pod. "
    "NamespaceOfPods is deleted with its namespace. A phase ends when the cluster is idle. Checked: every pod has "
    "started, and in the end every object and pod is gone."
)
NAMESPACE = "bench"
WRITERS = 8
WARM_UP_UNITS = 4
PODS_PER_NODE = 100
MAX_SETTLE_SECONDS = 120
KINDS_WITH_POD = {
    "Pod",
    "Deployment",
    "ReplicaSet",
    "StatefulSet",
    "DaemonSet",
    "ReplicationController",
    "Job",
}


def add_options(parser: Parser) -> None:
    parser.runs(1)
    parser.option("--kinds", list(WORKLOADS), "what to measure", choices=WORKLOADS, metavar="KIND")
    parser.option("--few", 500, "the smaller number of objects")
    parser.option("--many", 5000, "the larger number of objects")


class Workload:
    """Creates and deletes ``count`` units of one kind."""

    def __init__(self, cluster: Cluster, kind: str, count: int) -> None:
        self._cluster = cluster
        self._client = cluster.client
        self._kind = kind
        self._units = [WORKLOADS[kind](number) for number in range(count)]
        self._kinds = {each["kind"] for each in self._units[0]}

    async def create(self) -> None:
        await self._client.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}})
        await self._client.wait_for("serviceaccount", "default", lambda _: True, namespace=NAMESPACE)
        await self._write_all(lambda each: self._client.create(each, namespace=NAMESPACE))
        pods = len(self._units) if self._kinds & KINDS_WITH_POD else 0
        await self._settle("Pod", pods, "status.phase!=Pending,status.phase!=Failed")

    async def delete(self) -> None:
        if self._kind == "NamespaceOfPods":
            await self._client.delete("Namespace", NAMESPACE)
            await self._settle("Namespace", 0, f"metadata.name={NAMESPACE}", labels="")
        else:
            await self._write_all(
                lambda each: self._client.delete(each, namespace=NAMESPACE, propagation_policy="Background"),
                step=-1,
            )
        for kind in sorted({"Pod", *self._kinds}):
            await self._settle(kind, 0)

    async def _write_all(self, write: Callable[[Any], Awaitable[object]], step: int = 1) -> None:
        units = iter(self._units)

        async def run_writer() -> None:
            for unit in units:
                for each in unit[::step]:
                    await write(each)

        await asyncio.gather(*(run_writer() for _ in range(WRITERS)))

    async def _settle(self, kind: str, count: int, fields: str = "", labels: str = "unit") -> None:
        """Waits until the cluster is idle and has ``count`` such objects."""
        for _ in range(MAX_SETTLE_SECONDS // 2):
            await self._cluster.advance(2)
            found = await self._client.list(
                kind, namespace=NAMESPACE, label_selector=labels, field_selector=fields
            )
            if len(found) == count:
                return
        raise BenchmarkError(f"{self._kind}: found {len(found)} of {kind} {fields} instead of {count}")


async def measure(
    cluster: Cluster, kind: str, count: int, meter: Callable[[], float] = time.process_time
) -> dict[str, float]:
    """Runs the cluster, and returns by how much ``meter`` grows per unit in each phase."""
    async with cluster:
        warm_up = Workload(cluster, kind, WARM_UP_UNITS)
        await warm_up.create()
        await warm_up.delete()
        workload = Workload(cluster, kind, count)
        began = meter()
        await workload.create()
        created = meter()
        await workload.delete()
        return {"create": (created - began) / count, "delete": (meter() - created) / count}


def run(report: Report, options: Namespace) -> None:
    nodes = max(50, options.many // PODS_PER_NODE + 1)
    counts = options.few, options.many
    for kind in options.kinds:
        for _ in report.runs(options.runs, kind):
            few, many = (run_as_kube_up(measure(Cluster(nodes=nodes), kind, count)) for count in counts)
            for phase in few:
                for side, (count, costs) in enumerate(zip(counts, (few, many), strict=True)):
                    row = report.row(
                        f"{kind}: {phase} one of {count:,}", "ms", chart=phase.capitalize(), side=side
                    )
                    row.samples.append(costs[phase] * 1e3)
                ratio = report.row(f"{kind}: {phase}, ratio", "times", chart="Ratios")
                ratio.samples.append(many[phase] / few[phase])
                report.progress(f"{kind}: {phase}, {few[phase] * 1e3:.2f} and {many[phase] * 1e3:.2f} ms")
