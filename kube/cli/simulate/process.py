"""Runs the scenarios of ``kube simulate``, shows their progress, and writes the summaries and the report."""

import csv
import gc
import shutil
import signal
import sys
from collections.abc import Sequence
from itertools import starmap
from pathlib import Path
from typing import Final, Self

import click
import msgspec
from msgspec.structs import astuple

from kube.actors.cluster.cluster import Cluster
from kube.apimachinery.config_files import ConfigFileError
from kube.base.table import table
from kube.cli.errors import CommandError, warn
from kube.cli.heap import GC_THRESHOLDS
from kube.cli.runner import run
from kube.client.errors import KubeconfigError
from kube.client.kubeconfig import kubeconfig as files
from kube.simulation.scenario.expectations import EXIT_STATUS, overall
from kube.simulation.scenario.inputs.files import LoadedScenario, load
from kube.simulation.scenario.measuring.collector import Stage
from kube.simulation.scenario.measuring.pod_log import PodLog, PodRow
from kube.simulation.scenario.other_scheduler import until_scheduling
from kube.simulation.scenario.reporting import verdict
from kube.simulation.scenario.reporting.report import report as page
from kube.simulation.scenario.reporting.summary import (
    WORKLOAD_HEADINGS,
    comparison,
    mean,
    remarks,
    spending,
    title,
    workload_row,
)
from kube.simulation.scenario.reporting.words import count, several, share, span
from kube.simulation.scenario.result import Result
from kube.simulation.scenario.run import Progress, ScenarioRun, in_virtual_time

INTERRUPTED = 130
"""The exit code that shells report after Ctrl-C."""
_MOST_ROWS: Final = 20
NOT_CONFIGURED: Final = (
    "the scheduler of --scheduler-kubeconfig can't be configured here: start it with its own --config"
)


class ScenarioRuns:
    """Runs scenarios. If ``kubeconfig`` is set, credentials for an external scheduler are written to that path."""

    def __init__(self, seed: int | None, kubeconfig: Path | None, output: str, *, real_time: bool) -> None:
        self._seed = seed
        self._kubeconfig = kubeconfig
        self._output = output
        self._real_time = real_time

    def run(self, scenarios: Sequence[Path], schedulers: Sequence[Path], report: Path | None) -> None:
        """Runs each scenario, and again with each of the extra scheduler configurations in ``schedulers``.

        The report includes every scenario that ran, even if a later one is rejected. Raises CommandError.
        """
        own_process()
        results: list[Result] = []
        rejected, is_interrupted = "", False
        try:
            for loaded in self._variants(scenarios, schedulers):
                warn(loaded.warnings)
                log = PodLog() if self._output == "csv" else None
                results.append(result := self._result(loaded, log))
                self._print(result, log, is_first=len(results) == 1)
                if is_interrupted := result.simulated < result.duration:
                    break
        except ConfigFileError as error:
            rejected = str(error)
        except KeyboardInterrupt:  # Ctrl-C between two scenarios
            is_interrupted = True
        if self._output == "text" and len(results) > 1:
            click.echo(f"{table(*comparison(results))}\n")
        if report is not None and results:
            _write(report, page(results))
            if self._output == "text":
                click.echo(f"The report is {report}")
        if rejected:
            raise CommandError(rejected)
        outcome = overall(check.outcome for result in results for check in result.expectations)
        sys.exit(INTERRUPTED if is_interrupted else EXIT_STATUS[outcome])

    def _print(self, result: Result, log: PodLog | None, *, is_first: bool) -> None:
        if log is None:
            click.echo(msgspec.json.encode(result).decode() if self._output == "json" else summary(result))
            return
        writer = csv.writer(sys.stdout, lineterminator="\n")
        if is_first:
            writer.writerow(("scenario", *PodRow.__struct_fields__))
        writer.writerows((result.name, *astuple(row)) for row in log.rows.values())
        failed = [each for each in result.expectations if each.outcome != "holds"]
        warn([*result.notes, *(f"{each.what} {each.outcome}: {each.detail}" for each in failed)])

    def _result(self, loaded: LoadedScenario, log: PodLog | None) -> Result:
        connect = None if self._kubeconfig is None else self._connect
        with ProgressLine(loaded) as line:
            running = ScenarioRun(loaded, self._seed, line, interruptible=True, connect=connect, log=log)
            return run(running.main()) if self._real_time else in_virtual_time(running)

    def _variants(self, scenarios: Sequence[Path], schedulers: Sequence[Path]) -> list[LoadedScenario]:
        """Raises ConfigFileError."""
        found = []
        for path in scenarios:
            loaded = load(path)
            if self._kubeconfig is not None and loaded.scheduler is not None:
                raise loaded.mistake(("scheduler",), NOT_CONFIGURED)
            found += [loaded, *[loaded.with_scheduler(file) for file in schedulers]]
        return found

    async def _connect(self, cluster: Cluster) -> None:
        assert self._kubeconfig is not None
        try:
            files.write(self._kubeconfig.expanduser(), cluster.kubeconfig())
        except KubeconfigError as error:
            raise CommandError(str(error)) from None
        click.echo(f"Waiting for a scheduler: kube-scheduler --kubeconfig {self._kubeconfig}", err=True)
        await until_scheduling(cluster)


def own_process() -> None:
    gc.freeze()
    gc.set_threshold(*GC_THRESHOLDS)
    # A shell script starts its background jobs with SIGINT ignored.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    signal.signal(signal.SIGTERM, lambda *_: signal.raise_signal(signal.SIGINT))


def _write(report: Path, text: str) -> None:
    """Raises CommandError."""
    try:
        report.write_text(text, encoding="utf-8")
    except OSError as error:
        raise CommandError(f"cannot write the report {report}: {error.strerror}") from None


class ProgressLine:
    """Redraws one line on standard error if that is a terminal."""

    def __init__(self, loaded: LoadedScenario) -> None:
        self._name = loaded.name
        self._is_shown = sys.stderr.isatty()
        self._text = ""
        self.show(f"starting {several(len(loaded.machines()), 'node')}")

    def __enter__(self) -> Self:
        return self

    def __call__(self, progress: Progress) -> None:
        pods = progress.pods
        running = pods[Stage.READY] + pods[Stage.UNREADY]
        self.show(
            f"{span(progress.now)} of {span(progress.end)}, {several(progress.nodes, 'node')} ready, "
            f"{several(running, 'pod')} running, {count(pods[Stage.WAITING])} waiting"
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


def summary(result: Result) -> str:
    requested = [
        (name, share(mean(values)), share(max(values, default=0)))
        for name, values in result.requested.items()
    ]
    named, checks = verdict.ranked(result), result.expectations
    shown = named[:_MOST_ROWS]
    more = (
        f"\n{several(len(named) - len(shown), 'more workload')} fared no worse." if named[_MOST_ROWS:] else ""
    )
    parts = (
        title(result),
        verdict.headline(result),
        checks and table(("expectation", "outcome", "measured"), [astuple(each) for each in checks]),
        shown and table(verdict.HEADINGS, starmap(verdict.row, shown)) + more,
        *verdict.gap_remarks(shown),
        "\n".join(verdict.step_remarks(result)),
        result.workloads and table(WORKLOAD_HEADINGS, map(workload_row, result.workloads)),
        requested and table(("requested", "on average", "at most"), requested),
        *remarks(result),
        spending(result),
        left_out(result.notes),
    )
    return "\n\n".join(str(part) for part in parts if part) + "\n"


def left_out(notes: Sequence[str]) -> str:
    return "\n- ".join(["What the model leaves out:", *notes]) if notes else ""
