"""The rows of `apiserver/overload` in which an administrator writes more than the whole cluster can finish."""

import asyncio
import os
import time
from argparse import Namespace
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass
from functools import partial
from typing import Any

from benchmarks.apiserver.stores import kube_up_on_store, new_store
from benchmarks.cluster.scaling_workloads import Manifest, crd, manifest, pod, workload
from benchmarks.harness import BenchmarkError, Report
from benchmarks.loops import run_as_kube_up
from kube import ApiError, Client, Cluster
from kube.bench.http.connection import TIMEOUT
from kube.bench.processes import megabytes
from kube.bench.reporting.results import Row, percentile

TRANSPORTS = ("https", "embedded")
WINDOWS = (16, 128)
"""Without overload, only so many writes are unfinished at a time."""
WRITING_CLIENTS = 2
PROBE_SECONDS = 0.05
RENEW_DEADLINE_SECONDS = 10
"""A leader gives up its Lease if a renewal takes longer."""


def has_condition(name: str, obj: Any) -> bool:
    return any((each.type, each.status) == (name, "True") for each in obj.status.conditions)


def config_map(size: int, n: int) -> Manifest:
    return manifest("v1", "ConfigMap", n, data={"state": os.urandom(size // 2).hex()})


@dataclass(frozen=True)
class Load:
    """A write is finished when a watch of ``kind`` shows its label ``unit`` on an object that ``is_finished``."""

    kind: str
    writes: int
    build: Callable[[int], Manifest]
    is_finished: Callable[[Any], bool] = lambda _: True
    patched: int = 0
    """If set, the writes patch this many objects instead of creating new ones."""


LOADS = {
    "pods": Load("Pod", 5000, pod, partial(has_condition, "Ready")),
    "deployments": Load("Pod", 2000, partial(workload, "Deployment"), partial(has_condition, "Ready")),
    "crds": Load(
        "CustomResourceDefinition", 1000, lambda n: crd(n)[0], partial(has_condition, "Established")
    ),
    "small": Load("ConfigMap", 10_000, partial(config_map, 100)),
    "50kb": Load("ConfigMap", 5000, partial(config_map, 50_000), patched=64),
    "900kb": Load("ConfigMap", 1200, partial(config_map, 900_000), patched=1),
}


@dataclass(frozen=True)
class Clients:
    writers: list[Client]
    bystander: Client
    """It always uses HTTPS."""
    pid: int


@asynccontextmanager
async def start_cluster(transport: str, nodes: int, options: Namespace) -> AsyncIterator[Clients]:
    async with AsyncExitStack() as stack:
        if transport == "embedded":
            store = stack.enter_context(new_store(options))
            cluster = await stack.enter_async_context(Cluster(nodes=nodes, listen=("127.0.0.1", 0), **store))
            bystander = await stack.enter_async_context(Client.from_kubeconfig(cluster.kubeconfig()))
            yield Clients([cluster.client], bystander, os.getpid())
        else:
            started = stack.enter_context(kube_up_on_store(options, nodes))
            bystander, *writers = [
                await stack.enter_async_context(Client.from_kubeconfig(started.folder / "written"))
                for _ in range(1 + WRITING_CLIENTS)
            ]
            yield Clients(writers, bystander, started.pids[0])


class Trial:
    """One load on one cluster, with a watcher and with probes beside it."""

    def __init__(self, clients: Clients, load: Load, writes: int) -> None:
        self._clients = clients
        self._client = clients.writers[0]
        self._load = load
        self._writes = writes
        self._accepted: dict[int, float] = {}
        self._finished: dict[int, float] = {}
        self._latencies: dict[str, list[float]] = {"GET": [], "/readyz": [], "Lease": []}
        self._memory: list[float] = []
        self._object_locks = [asyncio.Lock() for _ in range(load.patched)]
        self.rate = 0.0

    async def run(self, window: int, rate: float) -> None:
        """Starts ``rate`` writes per second, while fewer than ``window`` are unfinished."""
        client = self._client
        for number in range(self._load.patched):
            await client.create(self._load.build(number) | {"metadata": {"name": f"patched-{number}"}})
        lease = await client.create(manifest("coordination.k8s.io/v1", "Lease", 0))
        probes = {
            "GET": partial(self._clients.bystander.get, "Namespace", "default"),
            "/readyz": partial(self._clients.bystander.transport.get_raw, "/readyz"),
            "Lease": lambda: client.patch(lease, {"spec": {"leaseTransitions": len(self._memory)}}),
        }
        await asyncio.gather(*(call() for call in probes.values()))  # opens a connection for each
        ready = await self._read_node_readiness()
        unfinished = asyncio.Semaphore(window)
        # With a timeout, the client does not hide the end of a watch by resuming it.
        watch = client.watch(self._load.kind, label_selector="unit", timeout_seconds=3600)
        async with watch as events, asyncio.TaskGroup() as tasks:
            tasks.create_task(self._follow(events, unfinished))
            for name, call in probes.items():
                tasks.create_task(self._probe(call, self._latencies[name]))
            began = time.perf_counter()
            for number in range(self._writes):
                if (early := began + number / rate - time.perf_counter()) > 0:
                    await asyncio.sleep(early)
                await unfinished.acquire()
                tasks.create_task(self._write(number))
        self.rate = self._writes / (max(self._finished.values()) - began)
        if await self._read_node_readiness() != ready:
            raise BenchmarkError("a node was NotReady at some time")
        if max(self._latencies["Lease"]) > RENEW_DEADLINE_SECONDS:
            raise BenchmarkError("a leader would have lost its Lease")

    async def _write(self, number: int) -> None:
        client = self._clients.writers[number % len(self._clients.writers)]
        if self._load.patched:
            index = number % self._load.patched
            async with self._object_locks[index]:
                await client.patch(
                    "ConfigMap", f"patched-{index}", {"metadata": {"labels": {"unit": f"unit-{number}"}}}
                )
        else:
            await client.create(self._load.build(number))
        self._accepted[number] = time.perf_counter()

    async def _follow(self, events: AsyncIterator[Any], unfinished: asyncio.Semaphore) -> None:
        with suppress(ApiError, TimeoutError):
            async with asyncio.timeout(TIMEOUT) as timeout:
                async for event in events:
                    number = int(event.object.metadata.labels["unit"].removeprefix("unit-"))
                    if number not in self._finished and self._load.is_finished(event.object):
                        self._finished[number] = time.perf_counter()
                        unfinished.release()
                        timeout.reschedule(asyncio.get_running_loop().time() + TIMEOUT)
                    if len(self._finished) == self._writes:
                        return
        raise BenchmarkError(
            f"the watch ended or fell silent after {len(self._finished):,} of {self._writes:,} writes"
        )

    async def _probe(self, call: Callable[[], Awaitable[object]], latencies: list[float]) -> None:
        due = time.perf_counter()
        while len(self._finished) < self._writes:
            await call()
            latencies.append(time.perf_counter() - due)
            self._memory.append(megabytes(self._clients.pid))
            due = time.perf_counter() + PROBE_SECONDS
            await asyncio.sleep(PROBE_SECONDS)

    async def _read_node_readiness(self) -> list[object]:
        nodes = await self._client.list("Node")
        return [each.last_transition_time for node in nodes for each in node.status.conditions]

    def build_rows(self, best_rate: float) -> list[Row]:
        last = max(self._accepted.values())
        finished = 100 * sum(at <= last for at in self._finished.values()) / self._writes
        delays = [max(0.0, at - self._accepted[number]) for number, at in self._finished.items()]
        half = len(self._memory) // 2
        return [
            Row("finished", "1/s", [self.rate], better="more"),
            Row("of the best rate", "%", [100 * self.rate / best_rate], better="more"),
            Row("finished at the last write", "%", [finished], better="more"),
            Row("p99 until finished", "s", [percentile(delays, 99)]),
            Row("p99 of GET", "s", [percentile(self._latencies["GET"], 99)]),
            Row("p99 of /readyz", "s", [percentile(self._latencies["/readyz"], 99)]),
            Row("growth in the second half", "MiB", [max(self._memory) - max(self._memory[: half + 1])]),
        ]


async def run_trial(
    transport: str, load: Load, writes: int, window: int, rate: float, *, options: Namespace
) -> Trial:
    nodes = max(2, writes // 100 if load.kind == "Pod" else 0)
    async with start_cluster(transport, nodes, options) as clients:
        trial = Trial(clients, load, writes)
        try:
            await trial.run(window, rate)
        except ExceptionGroup as group:
            raise BenchmarkError(str(group.exceptions[0])) from group
        return trial


def measure(report: Report, name: str, transport: str, options: Namespace) -> None:
    load = LOADS[name]
    writes = max(1, round(load.writes * options.scale))
    title = f"{name}, {transport}"
    report.progress(f"{title}: without overload")
    best = max(
        run_as_kube_up(run_trial(transport, load, writes, window, float("inf"), options=options)).rate
        for window in WINDOWS
    )
    report.progress(f"{title}: at {options.write_times * best:,.0f} writes per second")
    trial = run_as_kube_up(
        run_trial(transport, load, writes, writes, options.write_times * best, options=options)
    )
    for row in trial.build_rows(best):
        report.row(f"{title}: {row.name}", row.unit, better=row.better, chart=row.name).samples += row.samples
