"""Writes the results of ``kube shake`` to standard output, the JUnit file and the known findings file."""

import os
from collections.abc import Sequence
from pathlib import Path

import click
import msgspec

from kube.base.output_files import require_replaceable
from kube.shake.core import known as known_findings
from kube.shake.core.junit import to_junit_xml as junit_xml
from kube.shake.core.report import ShakeResult, format_report, format_skipped_trials


class ShakeReportWriter:
    """Writes the reports. The constructor raises ValueError for unusable files, so that a bad path is
    reported before the trials run.
    """

    def __init__(self, *, as_json: bool, junit: Path | None, known: Path | None, accept: bool) -> None:
        if accept and known is None:
            raise ValueError("--accept needs --known with the file to write")
        self._as_json = as_json
        self._junit = junit
        self._accepted_in = known if accept else None
        for path in filter(None, (junit, self._accepted_in)):
            if not os.access(path if path.exists() else path.parent, os.W_OK):
                raise ValueError(f"cannot write {path}: its folder must exist and be writable")
        if junit is not None:
            try:
                require_replaceable(junit, rb'<testsuite name="kube shake"', "a report of kube shake")
            except OSError as error:
                raise ValueError(f"cannot write {junit}: {error.strerror}") from None
        self._known = {} if known is None or (accept and not known.exists()) else _read_known_findings(known)

    def print_trial_plan(self, trials: Sequence[str], result: ShakeResult) -> None:
        if self._as_json:
            click.echo(msgspec.json.encode({"trials": trials, "leftOut": result.left_out}).decode())
            return
        for trial in trials:
            click.echo(trial)
        for line in format_skipped_trials(result):
            click.echo(line, err=True)

    def print_and_write_results(self, result: ShakeResult, error: str) -> None:
        """Prints and writes the results. ``error`` is the reason why the trials stopped early, or ""."""
        accepted = known_findings.encode_known_findings(self._known, result)
        known_findings.mark_known_findings(
            known_findings.parse_known_findings(accepted) if self._accepted_in else self._known, result
        )
        click.echo(msgspec.json.encode(result).decode() if self._as_json else format_report(result))
        if self._accepted_in is not None:
            _write_file(self._accepted_in, accepted)
        self.write_junit(result, error)

    def write_junit(self, result: ShakeResult, error: str) -> None:
        if self._junit is not None:
            _write_file(self._junit, junit_xml(result, error))


def _read_known_findings(path: Path) -> known_findings.KnownFindings:
    try:
        return known_findings.parse_known_findings(path.read_bytes())
    except FileNotFoundError:
        raise ValueError(f"{path} does not exist: add --accept to create it") from None
    except (OSError, ValueError) as error:
        raise ValueError(f"cannot read {path}: {error}") from None


def _write_file(path: Path, content: bytes) -> None:
    try:
        path.write_bytes(content)
    except OSError as error:
        raise click.UsageError(f"cannot write {path}: {error.strerror}") from None
