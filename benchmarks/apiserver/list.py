"""Listing all pods of a namespace over HTTPS."""

from argparse import Namespace

from benchmarks.apiserver.recording import whole_list
from benchmarks.apiserver.target import add_pod_options, targets
from benchmarks.harness import Parser, Report

DESCRIPTION = (
    "Timed from the request to the last byte, on an open connection, without compression, after one warm-up list. "
    "Checked: every response has all pods."
)


def add_options(parser: Parser) -> None:
    parser.runs(5)
    parser.option("--before", [100, 1000, 10_000], "number of existing pods")
    add_pod_options(parser)


def run(report: Report, options: Namespace) -> None:
    new_target = targets(options, report)
    for pods in options.before:
        row = report.row(f"{pods} pods", "ms", chart="Until the last byte")
        with new_target() as target:
            report.progress(f"creating {pods} pods")
            target.fill("pod", pods)
            whole_list(target, pods)
            for _ in report.runs(options.runs, row.name):
                sample = whole_list(target, pods)
                row.samples.append(sample.milliseconds(50))
                sample.add_costs_to(report, row.name)
