"""Kubernetes' scalability limit in one `kube up`: 5,000 nodes and 150,000 pods."""

import re
import time
from argparse import Namespace
from collections import defaultdict
from dataclasses import replace

from benchmarks.apiserver.connection import TIMEOUT, Connection, Endpoint
from benchmarks.apiserver.load import Generator, OpenLoop
from benchmarks.apiserver.servers import kube_up_with_nodes, programs
from benchmarks.apiserver.target import Target
from benchmarks.harness import BenchmarkError, Parser, Report, amount
from benchmarks.processes import megabytes, processor_seconds, require_linux
from benchmarks.results import Row, percentile, with_unit

DESCRIPTION = (
    "The nodes are Ready before timing starts. Pods are created over HTTPS at a fixed rate, whether or not the server "
    "keeps up, with 3,000 per namespace. For every tenth pod, an earlier one is read. Latencies count from when a "
    "request was due. A pod has started when a watch shows it Running. The targets are Kubernetes' SLOs. The cost per "
    "pod includes that of the idle nodes during the run. Checked: every response, and that every pod runs."
)
PODS_IN_NAMESPACE = 3000
"""Kubernetes' limit."""
CONNECTIONS = 128
PERIOD = 5.0
"""Seconds between two points of the charts."""
NUMBER = re.compile(rb'"name":"pod-(\d+)"')


def add_options(parser: Parser) -> None:
    parser.option("--nodes", 5000, "number of nodes")
    parser.option("--pods", 150_000, "number of pods")
    parser.option("--rate", 500, "pods created per second")
    parser.option(
        "--fractions", [0.1, 1.0], "fractions of --nodes and --pods to measure", type=amount, metavar="X"
    )
    parser.add_argument(
        "--profile", metavar="FILE", help="write cProfile's statistics of `kube up` to this file"
    )


class Running(Connection):
    """A watch that records in ``times`` when each pod was first seen Running, by pod number."""

    def __init__(self, endpoint: Endpoint, times: dict[int, float]) -> None:
        super().__init__(endpoint)
        self._times = times
        self._rest = b""
        self.send(endpoint.request("GET", "/api/v1/pods?watch=1&fieldSelector=status.phase%3DRunning"))

    def on_body(self, data: bytes) -> None:
        *events, self._rest = (self._rest + data).split(b"\n")
        for found in filter(None, map(NUMBER.search, events)):
            self._times.setdefault(int(found[1]), time.perf_counter())


class Load:
    """Creates pods at a fixed rate, and watches them until they are Running."""

    def __init__(self, generator: Generator, first: Target, pods: int, rate: int) -> None:
        self._generator, self._pods, self._rate = generator, pods, rate
        self._targets = [replace(first, namespace=f"bench-{at}") for at in range(0, pods, PODS_IN_NAMESPACE)]
        for target in self._targets:
            target.create_namespace()
        self._loop = OpenLoop(generator, first.endpoint, CONNECTIONS)
        self.running: dict[int, float] = {}
        self.ended_watches = 0
        self._watch(first.endpoint)
        self.creates: list[float] = []
        self.gets: list[float] = []
        self._sent = 0

    def _watch(self, endpoint: Endpoint) -> None:
        """An overloaded server ends a watch that falls behind. The next one begins with all running pods."""
        watch = Running(endpoint, self.running)

        def receive() -> None:
            watch.receive()
            if watch.status:
                watch.check()
                self._generator.remove(watch)
                self.ended_watches += 1
                self._watch(endpoint)

        self._generator.add(watch, receive)

    def due(self, number: int) -> float:
        return self._generator.began + number / self._rate

    @property
    def is_done(self) -> bool:
        return len(self.running) == self._pods and not self._loop.unanswered

    def run_until(self, end: float) -> None:
        while (now := time.perf_counter()) < end and not self.is_done:
            while self._sent < self._pods and self.due(self._sent) <= now:
                self._send(self._sent)
                self._sent += 1
            self._generator.poll((self.due(self._sent) if self._sent < self._pods else end) - now)

    def _send(self, number: int) -> None:
        target = self._targets[number // PODS_IN_NAMESPACE]
        request = target.endpoint.request
        self._loop.send(
            request("POST", target.pods, target.pod(f"pod-{number}")), self.due(number), self.creates
        )
        if number % 10 == 9 and self.running:
            earlier = next(reversed(self.running))
            path = f"{self._targets[earlier // PODS_IN_NAMESPACE].pods}/pod-{earlier}"
            self._loop.send(request("GET", path), self.due(number), self.gets)

    def starts(self, skipped: int = 0) -> list[float]:
        """Returns the pods' startup latencies in seconds, in the order in which they started."""
        return [seen - self.due(number) for number, seen in list(self.running.items())[skipped:]]


def follow(report: Report, name: str, load: Load, pid: int) -> None:
    """Run the load to completion, with progress and charts."""
    series: dict[str, list[float]] = defaultdict(list)
    started = answered = 0
    used, last_start = processor_seconds([pid]), time.perf_counter()
    while not load.is_done:
        began = time.perf_counter()
        load.run_until(began + PERIOD)
        starts, creates, before = load.starts(started), load.creates[answered:], used
        started, answered, used = started + len(starts), answered + len(creates), processor_seconds([pid])
        if starts:
            last_start = time.perf_counter()
        elif began - last_start > TIMEOUT:
            raise BenchmarkError(f"no pod has started for {TIMEOUT:.0f} s; {started:,} are running")
        series["pod start"].append(percentile(starts or [0], 99))
        series["create"].append(percentile(creates or [0], 99))
        series["resident set"].append(megabytes(pid))
        series["kube up"].append(100 * (used - before) / (time.perf_counter() - began))
        report.progress(
            f"{name}: {started:,} run, p99 of their start {series['pod start'][-1]:.2f} s, "
            f"{series['resident set'][-1]:,.0f} MB, {series['kube up'][-1]:.0f} % of a core"
        )
    for title, unit, keys in (
        ("p99", "seconds", ("create", "pod start")),
        ("Memory", "MB", ("resident set",)),
        ("Processor time", "% of a core", ("kube up",)),
    ):
        report.timeline(f"{title}, {name}", unit, PERIOD, {key: series[key] for key in keys})


def readiness(endpoint: Endpoint) -> dict[str, str]:
    """Returns when each node's Ready condition last changed."""
    return {
        node["metadata"]["name"]: condition["lastTransitionTime"]
        for node in endpoint.call("GET", "/api/v1/nodes")["items"]
        for condition in node["status"]["conditions"]
        if condition["type"] == "Ready"
    }


def measure(report: Report, name: str, nodes: int, pods: int, options: Namespace) -> list[Row]:
    """Add the rows of one size to the report. Returns them without the size in their names."""
    report.progress(f"{name}: starting the nodes")
    with programs() as cluster, Generator() as generator:
        kube_up_with_nodes(cluster, nodes, options.profile)
        [pid] = cluster.pids
        load = Load(generator, Target(cluster.admin, "", scheduler="default-scheduler"), pods, options.rate)
        ready = readiness(cluster.admin)
        empty, used = megabytes(pid), processor_seconds([pid])
        generator.start_clock()
        follow(report, name, load, pid)
        sample, used, peak = (
            generator.sample(pods, load.creates),
            processor_seconds([pid]) - used,
            megabytes(pid, "VmHWM"),
        )
        changed = len(readiness(cluster.admin).items() - ready.items())
    if load.ended_watches:
        report.note(
            f"{name}: the watch of running pods ended and was restarted ({load.ended_watches} in all), "
            "so some pods started earlier than the table says."
        )
    rows = [
        Row("memory without pods", "MB", [empty], chart="Memory"),
        Row("peak of memory", "MB", [peak], 2048, chart="Memory"),
        Row("p99 of creates", "s", [percentile(load.creates, 99)], 1, chart="Latency"),
        Row("p99 of GETs", "s", [percentile(load.gets or [0], 99)], 1, chart="Latency"),
        Row("p99 of pod start", "s", [percentile(load.starts(), 99)], 5, chart="Latency"),
        Row("NotReady at some time", "nodes", [changed], 0, chart="Nodes that were NotReady"),
        Row("pods started", "1/s", [sample.rate], better="more"),
        Row("processor time for each pod", "ms", [used / pods * 1e3], chart="Processor time for each pod"),
        Row("memory for each pod", "KB", [(peak - empty) * 1024 / pods], chart="Memory for each pod"),
    ]
    for row in rows:
        report.row(
            f"{name}: {row.name}", row.unit, bar=row.bar, better=row.better, chart=row.chart
        ).samples = row.samples
    sample.add_costs_to(report, name)
    return [*rows, Row("the load generator", "% of a core", [100 * sample.generator])]


def run(report: Report, options: Namespace) -> None:
    require_linux()
    columns = {}
    for fraction in options.fractions:
        nodes, pods = (max(1, round(each * fraction)) for each in (options.nodes, options.pods))
        name = f"{nodes:,} nodes, {pods:,} pods"
        columns[name] = measure(report, name, nodes, pods, options)
    report.result.summary = [["", *columns, "Target"]] + [
        [rows[-1].name, *(with_unit(row.median, row.unit) for row in rows), rows[-1].target]
        for rows in zip(*columns.values(), strict=True)
    ]
