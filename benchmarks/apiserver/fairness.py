"""The rows of `apiserver/overload` in which an application writes Secrets while other work keeps its loop busy."""

import asyncio
import time
from argparse import Namespace
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from benchmarks.apiserver.stores import new_store
from benchmarks.harness import Report
from kube import Cluster, Informer

WRITERS = 16
PODS = 2000
ROLLOUT = """{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {replicas: %d,
  selector: {matchLabels: {app: web}},
  template: {metadata: {labels: {app: web}}, spec: {containers: [{name: web, image: web}]}}}}"""


def compute(seconds: float) -> None:
    end = time.thread_time() + seconds
    while time.thread_time() < end:
        pass


async def roll_out(cluster: Cluster, pods: int) -> None:
    await cluster.client.apply(ROLLOUT % pods)
    await cluster.client.wait_for("deployment/web", lambda it: it.status.ready_replicas == pods, timeout=3600)


class Writers:
    """Creates Secrets inside ``running``. ``rate`` counts them per second of the process's CPU time."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.rate = 0.0
        self.seconds = 0.0
        self._written = 0

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        began = time.process_time()
        async with asyncio.TaskGroup() as tasks:
            writers = [tasks.create_task(self._write()) for _ in range(WRITERS)]
            yield
            self.seconds = time.process_time() - began
            self.rate = self._written / self.seconds
            for writer in writers:
                writer.cancel()

    async def _write(self) -> None:
        while True:
            metadata = {"generateName": "state-"}
            await self.cluster.client.create({"apiVersion": "v1", "kind": "Secret", "metadata": metadata})
            self._written += 1


async def beside_nothing(writers: Writers, size: int) -> None:
    async with writers.running():
        await asyncio.sleep(size / 1000)


async def beside_rollout(writers: Writers, size: int) -> None:
    async with writers.running():
        await roll_out(writers.cluster, size)


async def beside_rollout_and_host(writers: Writers, size: int) -> None:
    rollout = asyncio.create_task(beside_rollout(writers, size))
    while not rollout.done():
        compute(0.02)
        await asyncio.sleep(0)
    await rollout


async def beside_informer(writers: Writers, size: int) -> None:
    client = writers.cluster.client
    for number in range(size):
        await client.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": f"map-{number}"}})
    informer = Informer(client, "configmaps")
    informer.add_handler(lambda *_: compute(0.002))
    async with writers.running(), informer:
        await informer.wait_synced()


async def beside_other_cluster(writers: Writers, size: int) -> None:
    async with Cluster(nodes=size // 100 + 1) as other, writers.running():
        await roll_out(other, size)


NEIGHBOURS = {
    "nothing": beside_nothing,
    "a rollout": beside_rollout,
    "a rollout and host steps of 20 ms": beside_rollout_and_host,
    "an informer's handler of 2 ms": beside_informer,
    "another cluster's rollout": beside_other_cluster,
}


async def run_trial(neighbour: str, size: int, **store: Any) -> Writers:
    async with Cluster(nodes=size // 100 + 1, **store) as cluster:
        writers = Writers(cluster)
        await NEIGHBOURS[neighbour](writers, size)
    return writers


def measure(report: Report, size: int, options: Namespace) -> None:
    for neighbour in NEIGHBOURS:
        with new_store(options) as store:
            writers = asyncio.run(run_trial(neighbour, size, **store))
        report.row(f"Secrets beside {neighbour}", "1/s", better="more").samples.append(writers.rate)
        report.row(f"{neighbour} beside Secrets, cpu", "s").samples.append(writers.seconds)
