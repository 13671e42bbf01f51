"""`kube bench run --sweep`: checks the values of an option, and joins their results."""

import re
import sys
from argparse import Namespace
from collections.abc import Mapping

import click
from msgspec.structs import replace

from kube.bench.errors import BenchmarkError
from kube.bench.harness import SWEPT_OPTIONS, split_program
from kube.bench.reporting import busy
from kube.bench.reporting.results import RunResult, Sweep
from kube.bench.rows import HEALTH_ROWS
from kube.cli.bench import run
from kube.cli.bench.sides import Side, confirm_borrowed_cluster, parse_options
from kube.cli.errors import CommandError

TURNS = 3


def plan_sweep(name: str, arguments: list[str], options: Namespace) -> tuple[Sweep, list[Side], int]:
    """Also returns a side for each value, and the number of turns. Raises UsageError and CommandError."""
    flags = [word.partition("=")[0] for word in split_program(arguments)[0]]
    has_two_clusters = any(flags.count(each) > 1 for each in ("--up", "--kubeconfig", "--context"))
    if options.against or options.baseline is not None or options.fail_if_worse or has_two_clusters:
        raise click.UsageError(
            "--sweep can't be used with --against, --baseline, --fail-if-worse or two clusters"
        )
    sweep = _parse_sweep(options.sweep)
    given = parse_options(name, arguments)
    if f"--{sweep.option}" in (*flags, *re.split(r"[\s=]", given.up or "")):
        raise click.UsageError(f"--sweep sets --{sweep.option}, so leave that out")
    previews = []
    for label in sweep.labels:
        try:
            plan, _ = run.read_options(parse_options(name, [f"--{label}", *arguments]))
        except BenchmarkError as error:
            raise CommandError(f"with {label}: {error}") from None
        previews.append(f"With {label}: {plan.preview()}")
    shared = [*confirm_borrowed_cluster(given, "".join(previews)), "--runs=1", *arguments]
    return (
        sweep,
        [Side(label, sys.executable, [f"--{label}", *shared]) for label in sweep.labels],
        options.turns or TURNS,
    )


def _parse_sweep(given: list[str]) -> Sweep:
    option, _, listed = given[0].partition("=")
    values = [each.strip() for each in listed.split(",")]
    if len(given) > 1:
        raise click.UsageError("a run can sweep only one option, so give --sweep once")
    if option not in SWEPT_OPTIONS:
        raise click.UsageError(
            f"--sweep varies one of {', '.join(SWEPT_OPTIONS)}, as in --sweep members=1,3,5"
        )
    if any(re.match(r"0\d", each) for each in values):
        raise click.UsageError("commas separate the values of --sweep, so write 1000 instead of 1,000")
    if len(set(values)) < max(len(values), 2):
        raise click.UsageError(
            "--sweep needs two or more values that all differ, as in --sweep members=1,3,5"
        )
    return Sweep(option, values)


def join_results(sweep: Sweep, results: Mapping[str, RunResult]) -> RunResult:
    """Takes the result of each label. An invalid one leaves its column empty."""
    first = results[sweep.labels[0]]
    machine = max((each.machine for each in results.values()), key=busy.share_of)
    joined = RunResult(
        benchmark=f"{first.benchmark}-by-{sweep.option}",
        description=first.description,
        settings=first.settings | {sweep.option: sweep.values},
        machine=machine,
        packages=first.packages,
        rows=[],
        summary=_build_table(results),
        facts=_join_texts({label: each.facts for label, each in results.items()}),
        steps=_join_texts({label: each.steps for label, each in results.items()}),
        server=_join_texts({label: each.server for label, each in results.items()}),
        sweep=sweep,
    )
    for label, result in results.items():
        joined.rows += [replace(row, name=f"{row.name}, {label}") for row in result.rows]
        joined.timelines += [
            replace(each, title=f"{each.title}, {label}") for each in result.timelines if each.step
        ]
        joined.invalid += result.invalid
        for check in result.checks:
            if not all(check in each.checks for each in results.values()):
                joined.checks.append(replace(check, text=f"{label}: {check.text}"))
            elif result is first:
                joined.checks.append(check)
        for note in result.notes:
            if note not in busy.warning(result.machine):
                is_shared = all(note in each.notes for each in results.values())
                joined.notes.append(note if is_shared else f"{label}: {note}")
    joined.notes = [*dict.fromkeys(joined.notes), *busy.warning(machine)]
    return joined


def _join_texts(by_label: dict[str, dict[str, str]]) -> dict[str, str]:
    joined = {}
    for key in dict.fromkeys(key for each in by_label.values() for key in each):
        texts = {label: each[key] for label, each in by_label.items() if key in each}
        if len(set(texts.values())) == 1:
            joined[key] = texts.popitem()[1]
        else:
            joined[key] = " | ".join(f"{label}: {text}" for label, text in texts.items())
    return joined


def _build_table(results: Mapping[str, RunResult]) -> list[list[str]]:
    columns = [
        {row.name: row.mark(row.format_with_spread()) for row in each.rows if not row.too_few_values}
        for each in results.values()
    ]
    units = {
        row.name: row.unit
        for each in results.values()
        for row in each.rows
        if not row.too_few_values
        and (not row.is_detail or row.name.endswith("watch lag p50") or row.name in HEALTH_ROWS)
    }
    lines = [[name, *(each.get(name, "") for each in columns), unit] for name, unit in units.items()]
    return [["", *results, "unit"], *lines]
