"""Runs ``kube shake``: handles signals, shows progress and sets the exit status."""

import asyncio
import ctypes
import gc
import os
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import click
from rich.console import Console
from rich.progress import BarColumn, MofNCompleteColumn, Progress, TimeElapsedColumn

from kube.base.process.pids import descendants, kill_all
from kube.base.shell import format_export
from kube.cli.flags.options import detect_shell
from kube.cli.heap import GC_THRESHOLDS
from kube.cli.runner import install_stop_handlers, run, run_until_stopped
from kube.cli.shake.reports import ShakeReportWriter
from kube.client.kubeconfig import kubeconfig
from kube.cluster.cluster import Cluster
from kube.shake.core.differences import Difference
from kube.shake.core.report import ShakeResult, exit_status, format_count, format_difference
from kube.shake.settings import ShakeSettings, ShakeSetupError
from kube.shake.shaker import FaultTrialRunner

_EXIT_TEST_BROKEN: Final = 2
_EXIT_INTERRUPTED: Final = 130
_PROGRESS_SECONDS: Final = 30
_LONG_RUN_SECONDS: Final = 600
_SET_CHILD_SUBREAPER: Final = 36


class ShakeCommandRunner:
    """Runs the fault injection trials of ``kube shake``. The constructor raises ValueError for invalid settings."""

    def __init__(self, settings: ShakeSettings, reports: ShakeReportWriter) -> None:
        self._shaker = FaultTrialRunner(settings, self._show_progress, self._show_baseline_error)
        self._reports = reports
        self._is_reported = False
        columns = ("{task.description}", BarColumn(), MofNCompleteColumn(), TimeElapsedColumn())
        self._bar = Progress(
            *columns, console=Console(stderr=True), transient=True, disable=not sys.stderr.isatty()
        )
        self._row = self._bar.add_task("Learning without faults", total=None)

    def run(self, replay: str | None, *, is_listing: bool) -> None:
        """Runs the trials and exits the process."""
        gc.freeze()
        gc.set_threshold(*GC_THRESHOLDS)
        if (
            sys.platform == "linux"
        ):  # become a subreaper, so that orphaned descendants can still be found and killed below
            ctypes.CDLL(None).prctl(_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
        result = self._shaker.result
        try:
            with self._bar:
                is_complete = run(self._run_until_stop_signal(replay, is_listing=is_listing))
        except KeyboardInterrupt:  # Ctrl-C on Windows
            is_complete = False
        except ShakeSetupError as error:
            if result.outcomes or result.findings:
                self._publish_report_once(str(error))
            else:
                self._reports.write_junit(result, str(error))
            click.echo(f"Error: {error}", err=True)
            sys.exit(_EXIT_TEST_BROKEN)
        finally:
            kill_all(descendants(os.getpid()))
        if not is_complete and not self._is_reported:
            result.notes.append("Interrupted.")
            self._publish_report_once("the trials were interrupted")
            sys.exit(_EXIT_INTERRUPTED)
        self._publish_report_once()
        sys.exit(0 if is_listing else exit_status(result))

    async def _run_until_stop_signal(self, replay: str | None, *, is_listing: bool) -> bool:
        stopped = asyncio.Event()
        install_stop_handlers(stopped.set)
        if self._bar.disable:
            self._show_progress_regularly(0)
        if replay is not None:
            return await run_until_stopped(
                stopped, self._shaker.replay_trial(replay, self._keep_cluster_running)
            )
        return await run_until_stopped(stopped, self._list_trials() if is_listing else self._shaker.run())

    async def _list_trials(self) -> None:
        faults = await self._shaker.plan_trials()
        self._bar.stop()
        self._is_reported = True
        self._reports.print_trial_plan([str(each) for each in faults], self._shaker.result)

    async def _keep_cluster_running(self, cluster: Cluster) -> None:
        self._bar.stop()
        self._publish_report_once()
        with TemporaryDirectory(prefix="kube-shake-") as folder:
            kubeconfig.write(path := Path(folder, "kubeconfig"), cluster.kubeconfig())
            export = format_export("KUBECONFIG", str(path), detect_shell())
            click.echo(f"The cluster and the operator run until Ctrl-C: {export}", err=True)
            await cluster.wait()

    def _show_progress_regularly(self, elapsed: int) -> None:
        """A log has no progress bar, and a single run can take minutes."""
        if elapsed and not self._is_reported:
            self._bar.console.out(f"After {elapsed} s, {self._shaker.describe_progress()}.", highlight=False)
        asyncio.get_running_loop().call_later(
            _PROGRESS_SECONDS, self._show_progress_regularly, elapsed + _PROGRESS_SECONDS
        )

    def _show_progress(self, result: ShakeResult) -> None:
        description = f"Trials, {format_count(len(result.findings), 'finding')}"
        self._bar.update(self._row, description=description, total=result.planned, completed=result.trials)
        if not result.outcomes and (seconds := self._shaker.expected_seconds) > _LONG_RUN_SECONDS:
            estimate = (
                f"The {result.planned} trials will take about {seconds / 60:.0f} minutes. The most promising come first, and Ctrl-C or "
                "--budget ends them with a report."
            )
            self._bar.console.out(*result.notes, estimate, sep="\n", highlight=False)
        if result.outcomes and (self._bar.disable or result.outcomes[-1].verdict == "finding"):
            self._bar.console.out(
                f"[{result.trials}/{result.planned}] {result.outcomes[-1]}", highlight=False
            )

    def _show_baseline_error(self, difference: Difference) -> None:
        self._bar.console.out(f"Finding without faults: {format_difference(difference)}", highlight=False)

    def _publish_report_once(self, error: str = "") -> None:
        if not self._is_reported:
            self._is_reported = True
            self._reports.print_and_write_results(self._shaker.result, error)
