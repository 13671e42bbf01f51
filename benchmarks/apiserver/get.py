"""Reading one pod over HTTPS."""

from argparse import Namespace
from collections import deque

from msgspec.structs import replace

from benchmarks.apiserver.create import load_plan
from benchmarks.apiserver.target import add_pod_options, targets
from benchmarks.harness import Parser, Report
from kube.bench.running.runner import start_run

DESCRIPTION = (
    "Each connection sends its next request after the previous response. Requests go through authentication and RBAC, "
    "and ask for the latest version. Checked: every response is 200 and complete."
)


def add_options(parser: Parser) -> None:
    parser.runs(5)
    parser.option("--requests", 10_000, "requests per run")
    parser.option("--connections", [1, 64], "number of connections")
    parser.option("--before", [100, 1000, 10_000], "number of existing pods")
    add_pod_options(parser)


def run(report: Report, options: Namespace) -> None:
    new_target = targets(options, report)
    plan = load_plan(options.size)
    create, get = plan.steps
    for before in options.before:
        with new_target() as target, start_run(plan, target) as running:
            report.progress(f"creating {before} pods")
            running.measure(replace(create, count=before))
            running.copies["pod"] = deque([before // 2])
            for connections in options.connections:
                name = f"{connections} connections, {before} pods"
                for _ in report.runs(options.runs, name):
                    step = replace(get, count=options.requests, connections=connections)
                    running.measure(step).sample.add_to(report, name)
