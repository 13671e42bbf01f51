"""Many watches of pods over HTTPS: single writes, and a burst."""

from argparse import Namespace

from benchmarks.apiserver.recording import Watchers
from benchmarks.apiserver.target import add_pod_options, targets
from benchmarks.harness import Parser, Report
from kube.bench.http.load import Generator

DESCRIPTION = (
    "Each watch has its own connection, which is opened before timing starts. First, one pod is patched repeatedly, "
    "each time after the last watch has the event. Then pods are created as fast as possible. Checked: every watch "
    "receives one event per write."
)


def add_options(parser: Parser) -> None:
    parser.runs(5)
    parser.option("--streams", [10, 100, 1000], "number of watches")
    parser.option("--patches", 100, "number of single writes")
    parser.option("--requests", 100, "pods created in the burst")
    parser.option("--connections", 16, "number of connections for the burst")
    add_pod_options(parser)


def run(report: Report, options: Namespace) -> None:
    new_target = targets(options, report)
    for streams in options.streams:
        name = f"{streams} streams"
        for _ in report.runs(options.runs, name):
            with new_target() as target, Generator(target.pids) as generator:
                target.fill("watched", 1)
                watchers = Watchers(
                    generator, target, "watched-0", streams, max(options.patches, options.requests)
                )
                watchers.single_writes(options.patches).add_to(report, f"{name}: single writes")
                sample, created = watchers.burst(options.requests, options.connections)
            for what, rate in (("deliveries", sample.rate), ("creates", created)):
                chart = f"{what.capitalize()} in a burst"
                row = report.row(f"{name}: {what}", "1/s", better="more", chart=chart)
                row.samples.append(rate)
            sample.add_costs_to(report, f"{name}: deliveries")
