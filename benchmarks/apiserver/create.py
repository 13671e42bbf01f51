"""Creating pods over HTTPS."""

from argparse import Namespace

from benchmarks.apiserver.target import add_pod_options, targets
from benchmarks.harness import Parser, Report, count

DESCRIPTION = (
    "Each connection sends its next request after the previous response. Requests go through authentication, RBAC and "
    "the default admission plugins. The pods name a scheduler that does not exist. Checked: every pod exists."
)
BARS = {1: 1500.0, 16: 2500.0, 64: 2500.0}
WARM_UP = 200


def add_options(parser: Parser) -> None:
    parser.runs(5)
    parser.option("--requests", 3000, "pods created per run")
    parser.option(
        "--connections",
        [1, 16, 64],
        "number of connections; always 16 for all but the first value of --before",
    )
    parser.option("--before", [0, 1000, 10_000], "number of existing pods", type=count)
    add_pod_options(parser)


def run(report: Report, options: Namespace) -> None:
    new_target = targets(options)
    for before in options.before:
        for connections in options.connections if before == options.before[0] else (16,):
            name = f"{connections} connections, {before} pods before"
            for _ in report.runs(options.runs, name):
                with new_target() as target:
                    there = max(before, min(WARM_UP, options.requests))
                    target.fill("before", there)
                    sample = target.send(target.creates("pod", options.requests), connections)
                    sample.add_to(report, name, BARS.get(connections))
                    target.check_count(target.pods, there + options.requests)
