"""Creating pods over HTTPS."""

import json
from argparse import Namespace

from msgspec.structs import replace

from benchmarks.apiserver.target import add_pod_options, targets
from benchmarks.harness import Parser, Report, count
from kube.bench.inputs.plan import FILES, Plan
from kube.bench.running.runner import start_run

DESCRIPTION = (
    "Each connection sends its next request after the previous response. Requests go through authentication, RBAC and "
    "the default admission plugins. The pods name a scheduler that does not exist. Checked: every pod exists."
)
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


def load_plan(size: int) -> Plan:
    """Returns the steps create and get, for a pod that is padded to ``size`` bytes."""
    plan = Plan(FILES / "pod-requests.yaml")
    if size:
        pod = plan.find_object("pod").tree
        pod["metadata"]["annotations"] = {"pad": "x" * (size - len(json.dumps(pod)))}
    return plan


def run(report: Report, options: Namespace) -> None:
    new_target = targets(options, report)
    plan = load_plan(options.size)
    create, _ = plan.steps
    for before in options.before:
        counts = options.connections if before == options.before[0] else (16,)
        for connections in counts:
            name = f"{connections} connections, {before} pods before"
            for _ in report.runs(options.runs, name):
                with new_target() as target, start_run(plan, target) as running:
                    there = max(before, min(WARM_UP, options.requests))
                    running.measure(replace(create, count=there))
                    step = replace(create, count=options.requests, connections=connections)
                    running.measure(step).sample.add_to(report, name)
                    target.check_count(target.pods, there + options.requests)
