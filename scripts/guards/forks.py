"""Runs collected tests in forks of pytest's process, which saves the imports and the collection for each run."""

import faulthandler
import importlib
import itertools
import os
import shutil
import signal
import sys
import tempfile
from collections.abc import Generator, Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple, NoReturn

import pytest

assert sys.platform != "win32", "Windows has no fork."


class Run(NamedTuple):
    timeouts: Mapping[pytest.Item, float]
    """The tests in their order. The run ends at the first that fails or hangs."""
    removed: str = ""
    hits: Path | None = None
    """A folder for each test's ``switch.hits_file``, named after the test's ``id``, and for a list of ``modules``."""


Job = Generator[Run, list[float]]
"""Yields runs, and receives the seconds of each test before the first that failed."""


class _Reports:
    def __init__(self) -> None:
        self.seconds, self.has_failed = 0.0, False

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self.seconds += report.duration
        self.has_failed |= report.failed


def _run_in_fork(run: Run, folder: str) -> NoReturn:
    try:
        os.setsid()
        os.environ["HOME"] = os.environ["TMPDIR"] = tempfile.tempdir = folder
        null = os.open(os.devnull, os.O_RDWR)
        for stream in range(3):
            os.dup2(null, stream)
        switch, reports, tests = importlib.import_module("guard_switch"), _Reports(), list(run.timeouts)
        tests[0].config.pluginmanager.register(reports)
        with Path(folder, "seconds").open("w", buffering=1) as file:
            for test, following in itertools.zip_longest(tests, tests[1:]):
                switch.configure(run.removed, str(run.hits / str(id(test))) if run.hits else "")
                faulthandler.dump_traceback_later(run.timeouts[test], exit=True, file=null)
                reports.seconds = 0
                test.config.hook.pytest_runtest_protocol(item=test, nextitem=following)
                if reports.has_failed:
                    break
                print(reports.seconds, file=file)
        if run.hits:
            with (run.hits / "modules").open("a") as file:
                print(*(name for name in sys.modules if name.startswith("kube.")), file=file)
    finally:
        os._exit(0)


def _clean_up(pid: int, folder: str) -> None:
    with suppress(OSError):
        os.killpg(pid, signal.SIGKILL)
    shutil.rmtree(folder, ignore_errors=True)


def run_jobs(jobs: Iterable[Job], concurrency: int) -> None:
    running: dict[int, tuple[Job, str]] = {}

    def start(job: Job, run: Run) -> None:
        folder = tempfile.mkdtemp(prefix="")
        Path(folder, "seconds").touch()
        running[os.fork() or _run_in_fork(run, folder)] = job, folder

    def wait_until_fewer_than(count: int) -> None:
        while len(running) >= count:
            pid = os.wait()[0]
            job, folder = running.pop(pid)
            seconds = [float(each) for each in Path(folder, "seconds").read_text().split()]
            _clean_up(pid, folder)
            with suppress(StopIteration):
                start(job, job.send(seconds))

    try:
        for job in jobs:
            with suppress(StopIteration):
                start(job, next(job))
            wait_until_fewer_than(concurrency)
        wait_until_fewer_than(1)
    finally:
        for pid, (_, folder) in running.items():
            _clean_up(pid, folder)
