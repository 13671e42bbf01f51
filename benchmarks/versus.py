"""`kube up` beside Kubernetes' own programs, under the same load, by turns."""

import time
from argparse import Namespace
from collections.abc import Iterator
from typing import NamedTuple

from benchmarks.apiserver.connection import TIMEOUT
from benchmarks.apiserver.load import Generator, Sample
from benchmarks.apiserver.recording import Watchers, whole_list
from benchmarks.apiserver.servers import Kubernetes, Programs, add_kubernetes_options, kube_up, programs
from benchmarks.apiserver.target import Target
from benchmarks.harness import BenchmarkError, Parser, Report
from benchmarks.processes import megabytes, processor_seconds
from benchmarks.results import Row, with_unit

DESCRIPTION = (
    "Each round starts both sides afresh: etcd on a tmpfs, kube-apiserver, and the controller manager and scheduler with "
    "client limits of 5,000 requests a second; and `kube up --nodes 0` with three store members. The rows run in their order "
    "on one cluster, over HTTPS and HTTP/1.1, with an administrator's token, a connection for each worker or watcher, and "
    "pods of 2.7 KB. There are no nodes, so both schedulers write a status and an Event for each pod, and may still be at "
    "it when the GETs begin. A ratio is the median of the rounds' ratios, and above 1 if kube-actors is ahead. Checked: "
    "every answer, the number of events of each watcher, and the number of pods in each list."
)
PHASES = ("start", "watchers", "burst", "create", "get", "list")
SIDES = ("kube-actors", "Kubernetes")
LISTS = 5


class Measured(NamedTuple):
    work: str
    value: float
    unit: str
    target: float
    """The ratio that the project aims at."""
    sample: Sample | None = None


def add_options(parser: Parser) -> None:
    add_kubernetes_options(parser)
    parser.add_argument("--alone", action="store_true", help="measure only kube-actors")
    parser.option("--rounds", 5, "how often each side is started and measured")
    parser.option("--rows", list(PHASES), "what to measure", choices=PHASES, metavar="ROW")
    parser.option("--watchers", 1000, "the watchers")
    parser.option("--patches", 100, "the single writes that they get")
    parser.option("--burst", 100, "the pods that are created on 8 connections while they watch")
    parser.option("--pods", 7000, "the pods that are created on 1, 16 and 64 connections, as 1 to 3 to 3")
    parser.option("--gets", 10_000, "the GETs on 64 connections; one connection sends a fifth as many")
    parser.add_argument(
        "--profile", metavar="FILE", help="write cProfile's statistics of `kube up` to this file"
    )


def load(target: Target, options: Namespace) -> Iterator[Measured]:
    """Everything but the start."""
    first = f"{target.pods}/first-0"
    target.create_namespace()
    target.fill("first", 1)
    end = time.monotonic() + TIMEOUT
    while not target.endpoint.call("GET", first)["status"].get("conditions"):
        if time.monotonic() > end:
            raise BenchmarkError(f"the scheduler has not looked at a pod within {TIMEOUT:.0f} s")
        time.sleep(0.05)
    if {"watchers", "burst"} & set(options.rows):
        yield from watched(target, options)
    pods = 1 + options.burst * ("burst" in options.rows)
    for connections, sevenths, ratio in ((1, 1, 5), (16, 3, 3), (64, 3, 3)):
        creates = target.creates(f"on-{connections}", max(1, options.pods * sevenths // 7))
        if "create" in options.rows:
            sample = target.send(creates, connections)
            yield Measured(f"create pods, {_on(connections)}", sample.rate, "1/s", ratio, sample)
        elif "list" in options.rows:
            target.send(creates, 16)
        pods += len(creates)
    if "get" in options.rows:
        for connections, gets, ratio in ((1, max(1, options.gets // 5), 10), (64, options.gets, 3.5)):
            sample = target.send([target.endpoint.request("GET", first)] * gets, connections)
            yield Measured(f"GET a pod, {_on(connections)}", sample.rate, "1/s", ratio, sample)
    if "list" in options.rows:
        lists = sorted((whole_list(target, pods) for _ in range(LISTS)), key=lambda each: each.latencies)
        yield Measured(f"LIST {pods:,} pods", lists[LISTS // 2].milliseconds(50), "ms", 15, lists[LISTS // 2])


def watched(target: Target, options: Namespace) -> Iterator[Measured]:
    count = options.watchers
    with Generator(target.pids) as generator:
        watchers = Watchers(generator, target, "first-0", count, max(options.patches, 2 * options.burst))
        if "watchers" in options.rows:
            sample = watchers.single_writes(options.patches)
            work = f"one write until the last of {count:,} watchers has it"
            yield Measured(f"{work}, median", sample.milliseconds(50), "ms", 1.1, sample)
            yield Measured(f"{work}, p99", sample.milliseconds(99), "ms", 1.1)
        if "burst" in options.rows:
            sample, _ = watchers.burst(options.burst, 8)
            yield Measured(
                f"events delivered in a burst to {count:,} watchers", sample.rate, "1/s", 2.5, sample
            )


def _on(connections: int) -> str:
    return f"{connections} connection{'s' * (connections > 1)}"


def turn(cluster: Programs, kubernetes: Kubernetes | None, options: Namespace) -> Iterator[Measured]:
    """Start one side and put it under load. With ``kubernetes=None``, that side is `kube up`."""
    began = time.perf_counter()
    if kubernetes is None:
        kube_up(cluster, "--nodes=0", profile=options.profile)
    else:
        kubernetes.api_server(cluster)
    start = Measured("start until /readyz", time.perf_counter() - began, "s", 6)
    if set(options.rows) != {"start"}:
        if kubernetes is not None:
            kubernetes.components(cluster)
        yield from load(Target(cluster.admin, "bench", cluster.pids, "default-scheduler"), options)
    if "start" in options.rows:
        yield start


def record(report: Report, side: int, measured: Measured) -> None:
    work, value, unit, _, sample = measured
    name, better = f"{SIDES[side]}: {work}", "more" if unit == "1/s" else "less"
    chart = work.rpartition(", ")[0] or work
    report.row(name, unit, better=better, chart=chart[0].upper() + chart[1:], side=side).samples.append(value)
    if sample is not None:
        sample.add_costs_to(report, name, side)


def summarize(report: Report, works: list[Measured]) -> None:
    """Make the table, and order the rows: the ratios, both sides of each work, and then the costs."""
    result, ratios, sides = report.result, [], []
    result.summary = [["Work", "Kubernetes", "kube-actors", "Ratio", "Range", "Target", "Generator"]]
    for work, _, unit, target, sample in works:
        ours, theirs = (report.row(f"{side}: {work}", unit) for side in SIDES)
        pairs = zip(ours.samples, theirs.samples, strict=True)
        samples = [own / their if unit == "1/s" else their / own for own, their in pairs]
        ratio = Row(work, "times", samples, target, "more", "How many times as fast as Kubernetes")
        values = [with_unit(row.median, unit) for row in (theirs, ours)]
        spread = f"{min(samples):.1f}-{max(samples):.1f}"
        busy = (
            "" if sample is None else f"{report.row(f'{ours.name}: generator', '% of a core').median:.0f} %"
        )
        result.summary.append([work, *values, f"{ratio.median:.2f}", spread, ratio.target, busy])
        ratios.append(ratio)
        sides += [ours, theirs]
    costs = sorted(
        (row for row in result.rows if row not in sides), key=lambda row: row.name.partition(": ")[2]
    )
    result.rows = ratios + sides + costs


def run(report: Report, options: Namespace) -> None:
    sides: list[tuple[int, Kubernetes | None]] = [(0, None)]
    if not options.alone:
        kubernetes = Kubernetes.find(options.kubernetes, options.etcd)
        report.result.packages |= kubernetes.versions()
        sides.append((1, kubernetes))
    with programs() as cluster:
        kube_up(cluster, "--nodes=0")  # so that the first round does not compile Python's bytecode
    works = []
    for number in range(options.rounds):
        for side, peer in reversed(sides) if number % 2 else sides:
            where, works = f"round {number + 1} of {options.rounds}, {SIDES[side]}", []
            report.progress(where)
            with programs() as cluster:
                for measured in turn(cluster, peer, options):
                    works.append(measured)
                    record(report, side, measured)
                    report.progress(f"{where}: {measured.work}: {with_unit(measured.value, measured.unit)}")
                if cluster.pids:
                    for what, value, unit in (
                        ("processor time", processor_seconds(cluster.pids), "s"),
                        ("memory", sum(map(megabytes, cluster.pids)), "MB"),
                    ):
                        record(report, side, Measured(f"{what} in the end", value, unit, 0))
    if len(sides) == 2:
        summarize(report, works)
