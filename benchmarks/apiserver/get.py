"""Reading one pod over HTTPS."""

from argparse import Namespace

from benchmarks.apiserver.target import add_pod_options, targets
from benchmarks.harness import Parser, Report

DESCRIPTION = (
    "Each connection sends its next request after the previous response. Requests go through authentication and RBAC, "
    "and ask for the latest version. Checked: every response is 200 and complete."
)
BARS = {1: 3000.0, 64: 9000.0}


def add_options(parser: Parser) -> None:
    parser.runs(5)
    parser.option("--requests", 10_000, "requests per run")
    parser.option("--connections", [1, 64], "number of connections")
    parser.option("--before", [100, 1000, 10_000], "number of existing pods")
    add_pod_options(parser)


def run(report: Report, options: Namespace) -> None:
    new_target = targets(options)
    for before in options.before:
        with new_target() as target:
            report.progress(f"creating {before} pods")
            target.fill("pod", before)
            gets = [target.endpoint.request("GET", f"{target.pods}/pod-{before // 2}")] * options.requests
            for connections in options.connections:
                name = f"{connections} connections, {before} pods"
                for _ in report.runs(options.runs, name):
                    target.send(gets, connections).add_to(report, name, BARS.get(connections))
