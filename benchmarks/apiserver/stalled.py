"""The memory that watchers cost when their clients have stopped reading."""

from argparse import Namespace
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import replace
from functools import partial

from benchmarks.apiserver.recording import Watcher, Watchers
from benchmarks.apiserver.target import Target
from benchmarks.harness import BenchmarkError, Parser, Report, count
from kube.bench.http.load import Generator
from kube.bench.processes import megabytes, require_linux
from kube.bench.servers import kube_up, permit_user, programs

DESCRIPTION = (
    "Pods are created while a few watchers read, once alone and once beside watchers that never read, each on its own "
    "connection. The memory is the peak resident set of a new `kube up`, including the connections. Checked: every "
    "reading watcher gets every pod once, and so does a stalled one that begins to read at the end."
)
READERS = 3


def add_options(parser: Parser) -> None:
    parser.runs(3)
    parser.option("--watchers", 1000, "number of watchers that never read")
    parser.option("--pods", 12_000, "number of pods to create")
    parser.option("--size", 0, "pad each pod that is sent to this many bytes", type=count)


def measure_peak(options: Namespace, stalled: int) -> float:
    with programs() as cluster, ExitStack() as connections:
        kube_up(cluster, "--nodes=0")
        permit_user(cluster)
        target = replace(Target(cluster.user, "bench", cluster.pids), pod_size=options.size)
        target.create_namespace()
        target.fill("first", 1)
        with Generator(target.pids) as generator:
            readers = Watchers(generator, target, "first-0", READERS, options.pods)
            with ThreadPoolExecutor(2) as threads:
                paths = [f"{target.pods}?watch=1"] * stalled
                watchers = list(threads.map(partial(Watcher, target.endpoint), paths))
            for watcher in watchers:
                connections.callback(watcher.close)
            sample, _ = readers.burst(options.pods, 8)
        if sample.dropped:
            raise BenchmarkError(f"{sample.dropped} of the reading watchers lost events")
        peak = megabytes(target.pids[0], "VmHWM")
        for watcher in watchers[:1]:
            while not watcher.status and len(watcher.additions) <= options.pods:
                watcher.receive()
            if len(watcher.additions) != options.pods + 1:
                raise BenchmarkError(
                    f"a stalled watcher had {len(watcher.additions)} of {options.pods + 1} pods"
                )
        return peak


def run(report: Report, options: Namespace) -> None:
    require_linux()
    for _ in report.runs(options.runs):
        without, beside = (measure_peak(options, stalled) for stalled in (0, options.watchers))
        name = f"{options.watchers:,} stalled watchers"
        report.row("peak memory without them", "MiB", chart="Memory").samples.append(without)
        report.row(f"peak memory with {name}", "MiB", chart="Memory").samples.append(beside)
        report.row(f"added by {name}", "MiB", chart="Memory").samples.append(beside - without)
