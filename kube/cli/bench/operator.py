"""Measure your own operator: how fast it makes objects ready, and what that costs.

Example: kube bench operator --setup config/crd --object sample.yaml --count 10000 --until Ready -- ./manager
To compare it with an earlier version, add: --baseline ./old/manager
"""

import re
import sys
from argparse import ArgumentTypeError, Namespace
from dataclasses import fields
from pathlib import Path

from kube.apimachinery.config_files import ConfigFileError, suggest_name
from kube.apimachinery.errors import ApiError
from kube.bench import harness
from kube.bench.errors import BenchmarkError
from kube.bench.harness import Parser, amount, count
from kube.bench.operators import REQUEST_ROW, UNITS, OperatorOptions, run_operator
from kube.bench.reporting.report import Report
from kube.bench.reporting.results import Threshold
from kube.bench.worker import run_worker
from kube.cli.bench.run import parse_rate, parse_seconds
from kube.scenarios.inputs.values import SecondsWithUnit, decode_custom_value

DESCRIPTION = (
    "Each run has a new `kube up` with simulated nodes, and starts the command with an administrator's $KUBECONFIG. "
    "When the operator has listed or watched the object's kind, the copies are created and timed as by `kube bench run`. "
    "Requests and CPU time are counted until the operator's writes stop, and are marked as incomplete if that takes "
    "longer than --timeout. Memory is the sum of the peaks of the operator's processes."
)


def add_options(parser: Parser) -> None:
    parser.usage = "%(prog)s --object FILE [OPTIONS] -- COMMAND..."
    parser.add_argument("--object", type=Path, metavar="FILE", help="a manifest with the object to copy")
    parser.add_argument(
        "--setup",
        type=Path,
        action="append",
        default=[],
        metavar="PATH",
        help="a file or directory to apply first, such as the CRDs; can be repeated",
    )
    parser.option("--count", 1000, "the number of copies")
    parser.option(
        "--until",
        "Ready",
        "a condition, a phase, a field as in status.state=done, or a value of kubectl wait --for",
        type=str,
        metavar="WHAT",
    )
    parser.option("--rate", None, "copies per second, as in 50 or 600/min [all at once]", type=parse_rate)
    parser.option("--nodes", 3, "simulated nodes, with room for 110 pods each", type=count)
    parser.option(
        "--timeout",
        60,
        "the time without progress after which the run fails, as in 90 or 2m",
        type=parse_seconds,
        metavar="TIME",
    )
    parser.option(
        "--quiet",
        3,
        "the time without a write after which the operator counts as finished",
        type=parse_seconds,
        metavar="TIME",
    )
    parser.add_argument(
        "--expect",
        type=parse_threshold,
        action="append",
        default=[],
        metavar="LIMIT",
        help="a threshold, as in 'time until ready, p99 <= 2s' or 'objects ready >= 50/s'; can be repeated",
    )
    parser.runs(3)
    parser.add_argument("command", nargs="*", metavar="COMMAND", help="the operator, after --")


def parse_threshold(text: str) -> Threshold:
    found = re.fullmatch(r"(.+?) *([<>])= *(.+)", text.strip())
    if not found:
        raise ArgumentTypeError(f"{text!r} is not a row, <= or >=, and a limit, as in 'requests: all <= 4'")
    row, sign, limit = found.groups()
    if row not in UNITS and not REQUEST_ROW.fullmatch(row):
        raise ArgumentTypeError(f"there is no row {row!r}: {suggest_name(row, list(UNITS), 'rows')}")
    try:
        match UNITS.get(row):
            case "1/s":
                value = parse_rate(limit)
            case "ms":
                value = 1e3 * decode_custom_value(SecondsWithUnit, limit)
            case _:
                value = 0.0 if limit == "0" else amount(re.sub(r"Mi?B$", "", limit))
    except ValueError as error:
        raise ArgumentTypeError(str(error)) from None
    return Threshold(row, value, is_minimum=sign == ">")


def run(report: Report, options: Namespace) -> None:
    if options.object is None or not options.command:
        raise BenchmarkError(
            f"give --object, and the operator's command after --. {(__doc__ or '').splitlines()[2]}"
        )
    chosen = OperatorOptions(**{each.name: getattr(options, each.name) for each in fields(OperatorOptions)})
    try:
        run_operator(report, chosen)
    except (ApiError, ConfigFileError, LookupError, OSError, ValueError) as error:
        raise BenchmarkError(str(error)) from None
    report.result.thresholds = report.result.settings.pop("expect")


if __name__ == "__main__":
    run_worker(lambda name, arguments: harness.measure(name, sys.modules[__name__], arguments))
