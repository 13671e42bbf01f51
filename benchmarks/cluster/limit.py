"""Kubernetes' scalability limit in one `kube up`: 5,000 nodes and 150,000 pods."""

import re
import time
from argparse import Namespace
from collections import defaultdict
from dataclasses import replace
from math import inf

from benchmarks.apiserver.target import Target
from benchmarks.harness import BenchmarkError, Parser, Report, amount
from kube.bench.http.connection import TIMEOUT, ApiEndpoint, LoadConnection
from kube.bench.http.load import Generator, OpenLoop, Sample
from kube.bench.processes import megabytes, processor_seconds, require_linux
from kube.bench.reporting.results import Row, percentile, with_unit
from kube.bench.servers import kube_up_with_nodes, programs

DESCRIPTION = (
    "The nodes are Ready before timing starts. Pods are created over HTTPS, with 3,000 per namespace. The first run "
    "creates them as fast as the cluster accepts them. The objectives are a p99 of 5 s for pod startup, which includes the "
    "create, and of 1 s for another client, which reads a pod and /readyz 10 times per second each. If a run misses one, or "
    "a node becomes NotReady, the next offers a fixed rate, a fifth below the last, and counts latencies from when a "
    "request was due. The table shows the first run that meets them. A pod has started when a watch shows "
    "it Running. The cost per pod includes that of the idle nodes. Checked: every response, and that every pod runs."
)
PODS_IN_NAMESPACE = 3000
"""Kubernetes' limit."""
CONNECTIONS = 64
READS_PER_SECOND = 10
OBJECTIVES = {"p99 of GETs": 1, "p99 of /readyz": 1, "p99 of pod start": 5, "NotReady at some time": 0}
"""The highest acceptable value of each row. Backpressure delays creates, and that delay counts toward pod startup."""
MAX_RUNS = 5
RATE_STEP = 0.8
PERIOD = 5.0
"""Seconds between two points of the charts."""
NUMBER = re.compile(rb'"name":"pod-(\d+)"')


def add_options(parser: Parser) -> None:
    parser.option("--nodes", 5000, "number of nodes")
    parser.option("--pods", 150_000, "number of pods")
    parser.option("--rate", None, "measure only this many pods per second, instead of searching")
    parser.option(
        "--fractions", [0.1, 1.0], "fractions of --nodes and --pods to measure", type=amount, metavar="X"
    )
    parser.add_argument(
        "--profile", metavar="FILE", help="write cProfile's statistics of `kube up` to this file"
    )


class Running(LoadConnection):
    """A watch that records in ``times`` when each pod was first seen Running, by pod number."""

    def __init__(self, endpoint: ApiEndpoint, times: dict[int, float]) -> None:
        super().__init__(endpoint)
        self._times = times
        self._rest = b""
        self.send(endpoint.request("GET", "/api/v1/pods?watch=1&fieldSelector=status.phase%3DRunning"))

    def on_body(self, data: bytes) -> None:
        *events, self._rest = (self._rest + data).split(b"\n")
        for found in filter(None, map(NUMBER.search, events)):
            self._times.setdefault(int(found[1]), time.perf_counter())


class Load:
    """Creates pods and watches them until they are Running. Without a rate, each free connection creates one."""

    def __init__(self, generator: Generator, first: Target, pods: int, rate: float | None) -> None:
        self._generator, self._pods, self._rate = generator, pods, rate
        self._targets = [replace(first, namespace=f"bench-{at}") for at in range(0, pods, PODS_IN_NAMESPACE)]
        for target in self._targets:
            target.create_namespace()
        self._loop = OpenLoop(generator, first.endpoint, CONNECTIONS)
        self._reader = OpenLoop(generator, first.endpoint, 2 * READS_PER_SECOND)
        self._reads = 0
        self.running: dict[int, float] = {}
        self.ended_watches = 0
        self._watch(first.endpoint)
        self.creates: list[float] = []
        self.gets: list[float] = []
        self.health_checks: list[float] = []
        self._due: list[float] = []
        """When each pod that has been sent was due."""

    def _watch(self, endpoint: ApiEndpoint) -> None:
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

    def _get_next_create_time(self, now: float) -> float:
        if len(self._due) == self._pods:
            return inf
        if self._rate is None:
            return now if self._loop.unanswered < CONNECTIONS else inf
        return self._generator.began + len(self._due) / self._rate

    @property
    def _is_measured(self) -> bool:
        return len(self.running) == self._pods and bool(self.gets)

    @property
    def is_done(self) -> bool:
        return self._is_measured and not self._loop.unanswered and not self._reader.unanswered

    def run_until(self, end: float) -> None:
        while (now := time.perf_counter()) < end and not self.is_done:
            while (create_at := self._get_next_create_time(now)) <= now:
                self._create_pod(create_at)
            while (read_at := self._generator.began + self._reads / READS_PER_SECOND) <= now:
                self._read(read_at)
            self._generator.poll(min(create_at, read_at, end) - now)

    def _create_pod(self, due: float) -> None:
        number = len(self._due)
        self._due.append(due)
        target = self._targets[number // PODS_IN_NAMESPACE]
        self._loop.send(
            target.endpoint.request("POST", target.pods, target.pod(f"pod-{number}")), due, self.creates
        )

    def _read(self, due: float) -> None:
        self._reads += 1
        if self.running and not self._is_measured:
            number = next(reversed(self.running))
            target = self._targets[number // PODS_IN_NAMESPACE]
            self._reader.send(target.endpoint.request("GET", f"{target.pods}/pod-{number}"), due, self.gets)
            self._reader.send(target.endpoint.request("GET", "/readyz"), due, self.health_checks)

    def starts(self, skipped: int = 0) -> list[float]:
        """Returns the pods' startup latencies in seconds, in the order in which they started."""
        return [seen - self._due[number] for number, seen in list(self.running.items())[skipped:]]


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
            f"{series['resident set'][-1]:,.0f} MiB, {series['kube up'][-1]:.0f} % of a core"
        )
    for title, unit, keys in (
        ("p99", "seconds", ("create", "pod start")),
        ("Memory", "MiB", ("resident set",)),
        ("Processor time", "% of a core", ("kube up",)),
    ):
        report.timeline(f"{title}, {name}", unit, PERIOD, {key: series[key] for key in keys})


def readiness(endpoint: ApiEndpoint) -> dict[str, str]:
    """Returns when each node's Ready condition last changed."""
    return {
        node["metadata"]["name"]: condition["lastTransitionTime"]
        for node in endpoint.call("GET", "/api/v1/nodes")["items"]
        for condition in node["status"]["conditions"]
        if condition["type"] == "Ready"
    }


def measure(
    report: Report, name: str, size: tuple[int, int], rate: float | None, profile: str | None
) -> tuple[list[Row], Sample]:
    """Runs one cluster of this many nodes and pods."""
    nodes, pods = size
    report.progress(f"{name}: starting the nodes")
    with programs() as cluster, Generator() as generator:
        kube_up_with_nodes(cluster, nodes, profile)
        [pid] = cluster.pids
        load = Load(generator, Target(cluster.admin, "", scheduler="default-scheduler"), pods, rate)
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
        Row("memory without pods", "MiB", [empty], chart="Memory"),
        Row("peak of memory", "MiB", [peak], chart="Memory"),
        Row("p99 of creates", "s", [percentile(load.creates, 99)], chart="Latency"),
        Row("p99 of GETs", "s", [percentile(load.gets, 99)], chart="Latency"),
        Row("p99 of /readyz", "s", [percentile(load.health_checks, 99)], chart="Latency"),
        Row("p99 of pod start", "s", [percentile(load.starts(), 99)], chart="Latency"),
        Row("NotReady at some time", "nodes", [changed], chart="Nodes that were NotReady"),
        Row("pods started", "1/s", [sample.rate], better="more"),
        Row("processor time for each pod", "ms", [used / pods * 1e3], chart="Processor time for each pod"),
        Row("memory for each pod", "KiB", [(peak - empty) * 1024 / pods], chart="Memory for each pod"),
    ]
    return rows, sample


def find_highest_rate(report: Report, name: str, size: tuple[int, int], options: Namespace) -> list[Row]:
    """Adds the rows of one size to the report. Returns them without the size in their names."""
    rate = options.rate
    for _ in range(MAX_RUNS):
        title = name if rate is None else f"{name} at {rate:,.0f}/s"
        rows, sample = measure(report, title, size, rate, options.profile)
        missed = [
            f"{row.name} is {with_unit(row.median, row.unit)}"
            for row in rows
            if row.median > OBJECTIVES.get(row.name, inf)
        ]
        if missed:
            verdict = f"{title} misses the objectives: {', '.join(missed)}."
            report.note(verdict)
            report.progress(verdict)
        if not missed or options.rate:
            break
        rate = RATE_STEP * sample.rate
    else:
        raise BenchmarkError(f"no rate met the objectives; in the last run, {title}, {', '.join(missed)}")
    for row in rows:
        report.row(f"{name}: {row.name}", row.unit, better=row.better, chart=row.chart).samples = row.samples
    sample.add_costs_to(report, name)
    return [*rows, Row("the load generator", "% of a core", [100 * sample.generator])]


def run(report: Report, options: Namespace) -> None:
    require_linux()
    columns = {}
    for fraction in options.fractions:
        nodes, pods = (max(1, round(each * fraction)) for each in (options.nodes, options.pods))
        name = f"{nodes:,} nodes, {pods:,} pods"
        columns[name] = find_highest_rate(report, name, (nodes, pods), options)
    report.result.summary = [["", *columns]] + [
        [rows[-1].name, *(with_unit(row.median, row.unit) for row in rows)]
        for rows in zip(*columns.values(), strict=True)
    ]
