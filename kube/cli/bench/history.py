"""The results directory: the latest files of each benchmark, and a file for every run in ``history``."""

import os
import re
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Final

from kube.base.clock import SystemClock
from kube.base.output_files import require_replaceable
from kube.cli.errors import CommandError

HISTORY = "history"
_RUN_FILE = re.compile(r"\d{8}T\d{6}\.\d{3}Z-(.+)\.json")
"""The name of a run's file: the time at which it ended, and the benchmark. Names sort by time."""
_SIGNATURES: Final = frozendict(
    {
        ".csv": rb'\xef\xbb\xbf"benchmark","row",',
        ".html": rb"<!doctype html>.*content=\"default-src 'none'; style-src 'unsafe-inline'\"",
        ".json": b"",  # save_run first copies it to the history
        ".md": rb"# [^\n]*\n\n\*\*|\| ",
        ".svg": rb'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 [0-9.]+ [0-9.]+" width="',
    }
)
"""How the reports of each type begin."""


def check_folder(folder: Path) -> None:
    """Checks that results can be written, before the benchmark runs. Raises CommandError."""
    for each in (folder, folder / HISTORY):
        there = next(path for path in (each, *each.parents) if os.path.lexists(path))
        if not there.is_dir() or not os.access(there, os.W_OK):
            raise CommandError(
                f"{there} is not a folder that you can write to; choose another with --results"
            )


def save(folder: Path, name: str, content: str) -> Path:
    """Writes or replaces a file. Raises CommandError."""
    path = folder / name.replace("/", "-")
    try:
        folder.mkdir(parents=True, exist_ok=True)
        require_replaceable(path, _SIGNATURES[path.suffix], "a report of kube bench")
        path.write_bytes(content.encode())
    except OSError as error:
        raise _write_error(path, error) from None
    return path


def save_run(folder: Path, benchmark: str, content: str, *, suffix: str = "") -> list[Path]:
    """Adds a result to the history, and makes it the content of ``BENCHMARK{suffix}.json``.

    Returns both paths. Raises CommandError.
    """
    name = benchmark.replace("/", "-")
    latest = folder / f"{name}{suffix}.json"
    try:
        _keep_if_unknown(latest, name)
        run = _add_run(folder, name, content.encode(), SystemClock().now())
    except OSError as error:
        raise _write_error(error.filename or folder / HISTORY, error) from None
    return [run, save(folder, latest.name, content)]


def find_last_two_runs(folder: Path) -> tuple[Path, Path]:
    """Returns the last two runs of the benchmark that ran last, the earlier one first. Raises CommandError."""
    runs = _list_runs(folder)
    if not runs:
        raise CommandError(
            f"{folder / HISTORY} has no runs: run a benchmark twice, name another directory with --results, "
            "or name two files"
        )
    *earlier, (last, name) = runs
    previous = [path for path, each in earlier if each == name]
    if not previous:
        raise CommandError(f"{last} is the only run of the latest benchmark: run it again, or name two files")
    return previous[-1], last


def _list_runs(folder: Path) -> list[tuple[Path, str]]:
    """Returns the path and the benchmark of each run, oldest first."""
    paths = sorted((folder / HISTORY).glob("*.json"))
    return [(path, found[1]) for path in paths if (found := _RUN_FILE.fullmatch(path.name))]


def _keep_if_unknown(latest: Path, name: str) -> None:
    """Copies a file to the history unless it is already there. Earlier releases kept no history."""
    if latest.is_file():
        content = latest.read_bytes()
        newest_first = (path for path, each in reversed(_list_runs(latest.parent)) if each == name)
        if not any(path.read_bytes() == content for path in newest_first):
            _add_run(latest.parent, name, content, min(latest.stat().st_mtime, SystemClock().now()))


def _add_run(folder: Path, name: str, content: bytes, ended: float) -> Path:
    (folder / HISTORY).mkdir(parents=True, exist_ok=True)
    when = datetime.fromtimestamp(ended, UTC)
    while True:
        path = folder / HISTORY / f"{when:%Y%m%dT%H%M%S}.{when.microsecond // 1000:03}Z-{name}.json"
        try:
            with path.open("xb") as file:
                file.write(content)
        except FileExistsError:
            when += timedelta(milliseconds=1)
        except OSError:
            path.unlink(missing_ok=True)
            raise
        else:
            return path


def _write_error(path: object, error: OSError) -> CommandError:
    return CommandError(f"cannot write {path}: {error.strerror}; choose another folder with --results")
