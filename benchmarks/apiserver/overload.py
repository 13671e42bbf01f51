"""The cluster under more load than it can serve, and with a watcher that has stopped reading."""

import time
from argparse import Namespace
from collections import Counter, defaultdict
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from itertools import count, islice, pairwise

from benchmarks.apiserver import backpressure, fairness
from benchmarks.apiserver.recording import Watcher, Watchers
from benchmarks.apiserver.stores import add_store_options, kube_up_on_store
from benchmarks.apiserver.target import Target
from benchmarks.cluster.limit import readiness
from benchmarks.harness import BenchmarkError, Parser, Report, amount
from kube.bench.http.connection import MERGE_PATCH, ApiEndpoint, LoadConnection
from kube.bench.http.load import Caller, Generator
from kube.bench.processes import megabytes, require_linux
from kube.bench.reporting.results import percentile
from kube.bench.servers import permit_user

DESCRIPTION = (
    "In the rows from pods to 900kb, an administrator writes with the project's client. A write is finished when a "
    "watch shows its result: a Ready pod, an Established CRD, or the change itself. Two new clusters measure the best "
    "rate with 16 and 128 unfinished writes, and a third gets a multiple of that rate. The three run one after "
    "the other, so use --runs if the machine's speed varies. Each patched object has one "
    "writer. Checked: every write succeeds, the watch stays open, no Lease is lost, and no node is NotReady. "
    "In the rows list, patch and get, "
    "the load comes from an ordinary user that ignores Retry-After. First, 32 connections measure the rate that the "
    "server can serve. Then requests are scheduled at a multiple of that rate. A request that finds no free "
    "connection is dropped, so 'sent' is lower if the server cannot even reject that many. The backlog is the time "
    "from the last request to the last response. A node is NotReady after 50 s without a heartbeat. The watchers "
    "receive single writes, alternately with and without a stalled watcher that has 8 MB of unread events. Checked: "
    "every response is a success or 429, no node was ever NotReady, and a request succeeds one second after the load."
)
LOADS = ("list", "patch", "get")
NODES = 10
WRITES_IN_TURN = 20
UNREAD, LARGE = 40, 200_000
"""The number and size of the events that fill the socket of the stalled watcher."""


def add_options(parser: Parser) -> None:
    rows = (*backpressure.LOADS, "fairness", *LOADS, "watcher")
    parser.option("--rows", list(rows), "what to measure", choices=rows, metavar="ROW")
    add_store_options(parser)
    transports = backpressure.TRANSPORTS
    parser.option("--transports", list(transports), "how the administrator writes", choices=transports)
    parser.option("--runs", 1, "number of runs of each of the administrator's loads")
    parser.option("--write-times", 3, "the administrator's load, as a multiple of the best rate")
    parser.option("--scale", 1, "multiplies the number of the administrator's writes", type=amount)
    parser.option("--times", 10, "the ordinary user's load, as a multiple of what the server can serve")
    parser.option("--seconds", 60, "how long each load lasts", type=amount)
    parser.option("--connections", 2000, "number of connections for the load")
    parser.option("--pods", 500, "number of pods to list, patch and read")
    parser.option("--watchers", 1000, "number of active watchers")
    parser.option("--patches", 500, "number of writes, both with and without the stalled watcher")


def requests_of(load: str, target: Target, pods: int) -> Iterator[bytes]:
    request = target.endpoint.request
    for number in count():
        pod = f"{target.pods}/pod-{number % pods}"
        if load == "patch":
            yield request("PATCH", pod, {"metadata": {"annotations": {"turn": str(number)}}}, MERGE_PATCH)
        else:
            yield request("GET", pod if load == "get" else target.pods)


class Heartbeats(LoadConnection):
    """A watch of the nodes' Leases."""

    def __init__(self, endpoint: ApiEndpoint) -> None:
        super().__init__(endpoint)
        self._times: defaultdict[bytes, list[float]] = defaultdict(list)
        self._rest = b""
        path = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases?watch=1"
        self.send(endpoint.request("GET", path))
        while not self._times:  # a short run could otherwise end before the first Lease arrives
            self.receive()

    def on_body(self, data: bytes) -> None:
        *events, self._rest = (self._rest + data).split(b"\n")
        for event in events:
            self._times[event.partition(b'"name":')[2].partition(b",")[0]].append(time.perf_counter())

    def longest_gap(self) -> float:
        now = time.perf_counter()
        return max(end - begin for times in self._times.values() for begin, end in pairwise((*times, now)))


class Flood:
    """Sends requests on free connections, and counts the responses by status."""

    def __init__(self, generator: Generator, endpoint: ApiEndpoint, connections: int) -> None:
        self._generator, self._connections = generator, connections
        self._free = [Caller(generator, endpoint, self._answered) for _ in range(connections)]
        self.statuses: Counter[int] = Counter()

    def _answered(self, caller: Caller) -> None:
        if caller.connection.status != 429:
            caller.connection.check()
        caller.connection.body.clear()
        self.statuses[caller.connection.status] += 1
        self._free.append(caller)

    def send(self, requests: Iterator[bytes], rate: float, seconds: float) -> None:
        began, due = time.perf_counter(), 0
        while (passed := time.perf_counter() - began) < seconds:
            new = int(passed * rate) - due
            due += new
            for request in islice(requests, min(new, len(self._free))):
                self._free.pop().send(request, 0.0)
            self._generator.poll(0.001)

    def drain(self) -> None:
        while len(self._free) < self._connections:
            self._generator.wait()


def overload(report: Report, load: str, target: Target, admin: ApiEndpoint, options: Namespace) -> None:
    [pid], requests, ready = target.pids, requests_of(load, target, options.pods), readiness(admin)
    first = target.send(list(islice(requests, 64)), 32)
    capacity = target.send(list(islice(requests, max(64, int(first.rate)))), 32).rate
    with Generator() as generator:
        flood = Flood(generator, target.endpoint, options.connections)
        heartbeats = Heartbeats(admin)
        generator.add(heartbeats, heartbeats.receive)
        memory = [megabytes(pid)]
        for tenth in range(10):
            report.progress(f"{load}: {10 * tenth} %, {memory[-1]:.0f} MiB")
            flood.send(requests, options.times * capacity, options.seconds / 10)
            memory.append(megabytes(pid))
        end = time.perf_counter()
        flood.drain()
        backlog, gap = time.perf_counter() - end, heartbeats.longest_gap()
        time.sleep(max(0.0, 1 - backlog))
        afterwards = target.send([next(requests)], 1)
    if changed := len(readiness(admin).items() - ready.items()):
        raise BenchmarkError(f"{changed} nodes were NotReady at some time")
    possible = capacity * options.seconds
    for what, value, unit, better in (
        ("capacity", capacity, "1/s", "more"),
        ("sent", flood.statuses.total() / possible, "times the capacity", "more"),
        ("served", flood.statuses[200] / possible, "times the capacity", "more"),
        ("answered with 429", 100 * flood.statuses[429] / flood.statuses.total(), "%", "less"),
        ("memory before", memory[0], "MiB", "less"),
        ("most memory in the first half", max(memory[:6]), "MiB", "less"),
        ("most memory in the second half", max(memory[6:]), "MiB", "less"),
        ("longest time without a node's heartbeat", gap, "s", "less"),
        ("backlog", backlog, "s", "less"),
        ("a request a second later", afterwards.milliseconds(50), "ms", "less"),
    ):
        chart = "Memory" if unit == "MiB" else what.capitalize()
        report.row(f"{load}: {what}", unit, better=better, chart=chart).samples.append(value)
    report.timeline(f"Memory, {load}", "MiB", options.seconds / 10, {"resident set": memory[1:]})


@contextmanager
def one_more_watcher(other: Target, *, is_stalled: bool) -> Iterator[None]:
    """Generate large events in the ``other`` namespace, which only the stalled watcher receives."""
    endpoint, path = other.endpoint, f"{other.pods}/large-0"
    bodies = [{"metadata": {"labels": {"turn": str(number)}}} for number in range(UNREAD)]
    with closing(Watcher(endpoint, "/api/v1/pods?watch=1")) as watcher:
        if not is_stalled:
            watcher.close()
        other.send([endpoint.request("PATCH", path, body, MERGE_PATCH) for body in bodies], 1)
        yield


def stalled_watcher(report: Report, target: Target, options: Namespace) -> None:
    other = replace(target, namespace="large", pod_size=LARGE)
    other.create_namespace()
    other.fill("large", 1)
    latencies: dict[bool, list[float]] = {False: [], True: []}
    with Generator(target.pids) as generator:
        watchers = Watchers(generator, target, "pod-0", options.watchers, WRITES_IN_TURN)
        watchers.single_writes(WRITES_IN_TURN)
        for turn in report.runs(-(-options.patches // WRITES_IN_TURN), "a stalled watcher"):
            order = (False, True) if turn % 2 else (True, False)
            for is_stalled in order:
                with one_more_watcher(other, is_stalled=is_stalled):
                    latencies[is_stalled] += watchers.single_writes(WRITES_IN_TURN).latencies
    for rank in (50, 99):
        name = f"until the last of {options.watchers:,} watchers has a write, p{rank}"
        without, beside = (percentile(latencies[side], rank) * 1e3 for side in (False, True))
        report.row(name, "ms", chart="Watchers").samples.append(without)
        report.row(f"{name}, beside a stalled one", "ms", chart="Watchers", side=1).samples.append(beside)
        report.row(f"{name}, ratio", "times").samples.append(beside / without)


def run(report: Report, options: Namespace) -> None:
    require_linux()
    for row in options.rows:
        if row == "fairness":
            for _ in report.runs(options.runs, row):
                fairness.measure(report, max(1, round(fairness.PODS * options.scale)), options)
            continue
        if row in backpressure.LOADS:
            for transport in options.transports:
                for _ in report.runs(options.runs, f"{row}, {transport}"):
                    backpressure.measure(report, row, transport, options)
            continue
        report.progress(f"{row}: starting")
        with kube_up_on_store(options, NODES) as cluster:
            permit_user(cluster)
            target = Target(cluster.user, "bench", cluster.pids)
            target.create_namespace()
            target.fill("pod", options.pods if row in LOADS else 1)
            if row in LOADS:
                overload(report, row, target, cluster.admin, options)
            else:
                stalled_watcher(report, target, options)
