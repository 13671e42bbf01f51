"""Runs the scenarios of ``kube simulate``, shows their progress, and writes the summaries and the report."""

import csv
import gc
import shutil
import signal
import sys
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from itertools import starmap
from pathlib import Path
from typing import Final, Self

import click
import msgspec
from msgspec.structs import astuple

from kube.apimachinery.config_files import ConfigFileError
from kube.base.table import format_table
from kube.cli.errors import CommandError, warn
from kube.cli.heap import GC_THRESHOLDS
from kube.cli.runner import run
from kube.client.errors import KubeconfigError
from kube.client.kubeconfig import kubeconfig as files
from kube.cluster.cluster import Cluster
from kube.scenarios.cross_checks import ContradictionError
from kube.scenarios.inputs.files import LoadedScenario, load_scenario
from kube.scenarios.ledger import EXIT_STATUS, overall_outcome
from kube.scenarios.measuring.collector import PodStage
from kube.scenarios.measuring.pod_log import PodTimeline, PodTimelineCsvRow
from kube.scenarios.other_scheduler import wait_for_scheduler
from kube.scenarios.reporting import verdict
from kube.scenarios.reporting.report import render_html_report as page
from kube.scenarios.reporting.summary import (
    MAX_TEXT_ROWS,
    WORKLOAD_HEADINGS,
    build_comparison_table,
    describe_non_availability_problems,
    format_cost_summary,
    format_title,
    format_workload_table_row,
    mean,
    select_eventful_workloads,
)
from kube.scenarios.reporting.unchecked import describe_assumptions, describe_unchecked
from kube.scenarios.reporting.words import format_duration, format_number, format_percent, pluralize
from kube.scenarios.result import ScenarioResult
from kube.scenarios.run import Progress, ScenarioRun, run_in_virtual_time

INTERRUPTED = 130
"""The exit code that shells report after Ctrl-C."""
_FORMULA_PREFIXES: Final = ("=", "+", "-", "@", "\t", "\r")
EXTERNAL_SCHEDULER_CONFIG_ERROR: Final = (
    "the scheduler of --scheduler-kubeconfig can't be configured here: start it with its own --config"
)


class _InternalError(CommandError):
    exit_code = 70  # EX_SOFTWARE


class ScenarioCommandRunner:
    """Runs scenarios. If ``kubeconfig`` is set, credentials for an external scheduler are written to that path."""

    def __init__(
        self,
        seed: int | None,
        kubeconfig: Path | None,
        output: str,
        accepted: Collection[str],
        *,
        real_time: bool,
    ) -> None:
        self._accepted = accepted
        self._seed = seed
        self._kubeconfig = kubeconfig
        self._output = output
        self._real_time = real_time

    def run(self, scenarios: Sequence[Path], schedulers: Sequence[Path], report: Path | None) -> None:
        """Runs each scenario, and again with each of the extra scheduler configurations in ``schedulers``.

        If a scenario is invalid, the report still covers those that ran before it. Raises CommandError.
        """
        configure_gc_and_signals()
        results: list[ScenarioResult] = []
        rejected, is_interrupted = "", False
        try:
            for loaded in self._load_scenario_variants(scenarios, schedulers):
                warn(loaded.warnings)
                log = PodTimeline() if self._output == "csv" else None
                results.append(result := self._run_scenario(loaded, log))
                self._print_result(result, log, is_first=len(results) == 1)
                if is_interrupted := result.simulated < result.duration:
                    break
        except ConfigFileError as error:
            rejected = str(error)
        except KeyboardInterrupt:  # Ctrl-C between two scenarios
            is_interrupted = True
        if self._output == "text" and len(results) > 1:
            click.echo(f"{format_table(*build_comparison_table(results))}\n")
        if report is not None and results:
            _write_report(report, page(results))
            if self._output == "text":
                click.echo(f"The report is {report}")
        if rejected:
            raise CommandError(rejected)
        # A scenario without expectations asks no question, so it has no say in the exit status.
        outcome = overall_outcome(result.outcome if result.expectations else "holds" for result in results)
        sys.exit(INTERRUPTED if is_interrupted else EXIT_STATUS[outcome])

    def _print_result(self, result: ScenarioResult, log: PodTimeline | None, *, is_first: bool) -> None:
        if log is None:
            click.echo(
                msgspec.json.encode(result).decode() if self._output == "json" else format_summary(result)
            )
            return
        writer = csv.writer(sys.stdout, lineterminator="\n")
        if is_first:
            writer.writerow(("scenario", *PodTimelineCsvRow.__struct_fields__))
        writer.writerows(map(_escape_formula, (result.name, *astuple(row))) for row in log.rows.values())
        failed = [each for each in result.expectations if each.outcome != "holds"]
        warn(
            [
                *result.notes,
                *(f"{each.what} {each.outcome}: {each.detail}" for each in failed),
                *describe_unchecked(result.ledger),
            ]
        )

    def _run_scenario(self, loaded: LoadedScenario, log: PodTimeline | None) -> ScenarioResult:
        connect = None if self._kubeconfig is None else self._wait_for_external_scheduler
        with TerminalProgressLine(loaded) as line:
            running = ScenarioRun(
                loaded,
                self._seed,
                line,
                interruptible=True,
                connect=connect,
                log=log,
                accepted=self._accepted,
            )
            return run(running.run_scenario()) if self._real_time else run_in_virtual_time(running)

    def _load_scenario_variants(
        self, scenarios: Sequence[Path], schedulers: Sequence[Path]
    ) -> list[LoadedScenario]:
        """Loads each scenario, plus a variant for each extra scheduler configuration. Raises ConfigFileError."""
        found = []
        for path in scenarios:
            loaded = load_scenario(path)
            if self._kubeconfig is not None and loaded.scheduler is not None:
                raise loaded.build_field_error(("scheduler",), EXTERNAL_SCHEDULER_CONFIG_ERROR)
            found += [loaded, *[loaded.with_scheduler(file) for file in schedulers]]
        return found

    async def _wait_for_external_scheduler(self, cluster: Cluster) -> None:
        assert self._kubeconfig is not None
        try:
            files.write(self._kubeconfig.expanduser(), cluster.kubeconfig())
        except KubeconfigError as error:
            raise CommandError(str(error)) from None
        click.echo(f"Waiting for a scheduler: kube-scheduler --kubeconfig {self._kubeconfig}", err=True)
        await wait_for_scheduler(cluster)


@contextmanager
def report_contradictions() -> Iterator[None]:
    """Turns a failed cross-check into an error whose exit status can't be mistaken for an answer."""
    try:
        yield
    except ContradictionError as error:
        raise _InternalError(
            f"no answer, because a cross-check failed: {error}. This is a bug in kube-actors: please report it."
        ) from None


def _escape_formula(cell: object) -> object:
    """Puts an apostrophe before text that a spreadsheet would compute."""
    return f"'{cell}" if isinstance(cell, str) and cell.lstrip(" ").startswith(_FORMULA_PREFIXES) else cell


def configure_gc_and_signals() -> None:
    gc.freeze()
    gc.set_threshold(*GC_THRESHOLDS)
    # Restore the SIGINT handler, because a shell script starts its background jobs with SIGINT ignored.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    signal.signal(signal.SIGTERM, lambda *_: signal.raise_signal(signal.SIGINT))


def _write_report(report: Path, text: str) -> None:
    """Writes the report file. Raises CommandError."""
    try:
        report.write_text(text, encoding="utf-8")
    except OSError as error:
        raise CommandError(f"cannot write the report {report}: {error.strerror}") from None


class TerminalProgressLine:
    """Redraws one line on standard error if that is a terminal."""

    def __init__(self, loaded: LoadedScenario) -> None:
        self._name = loaded.name
        self._is_shown = sys.stderr.isatty()
        self._text = ""
        self.show(f"starting {pluralize(len(loaded.initial_kubelet_configs()), 'node')}")

    def __enter__(self) -> Self:
        return self

    def __call__(self, progress: Progress) -> None:
        pods = progress.pods
        running = pods[PodStage.READY] + pods[PodStage.UNREADY]
        self.show(
            f"{format_duration(progress.now)} of {format_duration(progress.end)}, {pluralize(progress.nodes, 'node')} ready, "
            f"{pluralize(running, 'pod')} running, {format_number(pods[PodStage.WAITING])} waiting"
        )

    def show(self, what: str) -> None:
        if self._is_shown:
            text = f"{self._name}: {what}"[: shutil.get_terminal_size().columns - 1]
            if text != self._text:
                self._text = text
                click.echo(f"\r\x1b[K{text}", err=True, nl=False)

    def __exit__(self, *_: object) -> None:
        if self._is_shown:
            click.echo("\r\x1b[K", err=True, nl=False)


def format_summary(result: ScenarioResult) -> str:
    requested = [
        (name, format_percent(mean(values)), format_percent(max(values, default=0)))
        for name, values in result.requested.items()
    ]
    named, grouped = verdict.group_expected_gaps(verdict.sort_workloads_by_severity(result))
    shown, checks, workloads = named[:MAX_TEXT_ROWS], result.expectations, select_eventful_workloads(result)
    parts = (
        format_title(result),
        verdict.format_headline(result),
        checks and format_table(("expectation", "outcome", "measured"), [astuple(each) for each in checks]),
        shown
        and format_table(verdict.HEADINGS, starmap(verdict.format_availability_row, shown))
        + _count_hidden(named),
        *verdict.describe_availability_gaps(shown),
        "\n".join(grouped),
        "\n".join(verdict.describe_steps(result)),
        "\n".join(describe_unchecked(result.ledger)),
        workloads
        and format_table(WORKLOAD_HEADINGS, map(format_workload_table_row, workloads[:MAX_TEXT_ROWS]))
        + _count_hidden(workloads),
        requested and format_table(("requested", "on average", "at most"), requested),
        *describe_non_availability_problems(result),
        format_cost_summary(result),
        "\n".join(describe_assumptions(result.outcome, result.assumptions)),
        format_model_limitations(result.notes),
    )
    return "\n\n".join(str(part) for part in parts if part) + "\n"


def _count_hidden(rows: Sequence[object]) -> str:
    hidden = len(rows[MAX_TEXT_ROWS:])
    return f"\n{pluralize(hidden, 'more workload')} fared no worse." if hidden else ""


def format_model_limitations(notes: Sequence[str]) -> str:
    return "\n- ".join(["What the model leaves out:", *notes]) if notes else ""
