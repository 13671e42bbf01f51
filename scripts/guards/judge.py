"""The pytest plugin that decides whether the tests catch the removal of each guard."""

import gc
import importlib
import itertools
import sys
from collections import defaultdict
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from scripts.guards.forks import Job, Run, run_jobs
from scripts.guards.mutations import Guard

CAUGHT = "caught"


class Judge:
    def __init__(
        self, guards: Sequence[Guard], report: Callable[[Guard, str], None], budget: float, concurrency: int
    ) -> None:
        self._guards, self._report = guards, report
        self._budget, self._concurrency = budget, concurrency
        self._seconds: dict[pytest.Item, float] = {}
        self._covering: dict[str, list[pytest.Item]] = defaultdict(list)
        self._catchers: set[tuple[Path, Path]] = set()
        """The pairs of a source file and a test file that has caught one of its guards."""
        self._reliable: set[pytest.Item] = set()

    def pytest_runtestloop(self, session: pytest.Session) -> bool | None:
        if session.testsfailed or not session.items:
            return None  # pytest reports it
        with TemporaryDirectory() as hits:
            size = min(200, len(session.items) // (2 * self._concurrency) + 1)
            batches = [session.items[start : start + size] for start in range(0, len(session.items), size)]
            run_jobs((self._record(each, Path(hits)) for each in batches), self._concurrency)
            # Each fork would otherwise repeat the lazy imports.
            Path(hits, "modules").touch()
            for name in Path(hits, "modules").read_text().split():
                with suppress(ImportError):
                    importlib.import_module(name)
        gc.freeze()
        run_jobs(map(self._judge, self._guards), self._concurrency)
        return True

    def _record(self, tests: list[pytest.Item], hits: Path) -> Job:
        """Finds the guards that make a difference in each passing test."""
        while tests:
            passed = yield Run(dict.fromkeys(tests, 600), hits=hits)
            for test, seconds in zip(tests, passed, strict=False):
                self._seconds[test] = seconds
                if (file := hits / str(id(test))).exists():
                    for key in set(file.read_text().split()):
                        self._covering[key].append(test)
            if len(passed) < len(tests):
                sys.stderr.write(f"Left out, because it fails in the copy: {tests[len(passed)].nodeid}\n")
            tests = tests[len(passed) + 1 :]

    def _choose_tests(self, guard: Guard) -> list[pytest.Item]:
        """Prefers the tests that are quick, and those whose path resembles the guard's."""
        words = guard.path.with_suffix("").parts

        def estimate_cost(test: pytest.Item) -> float:
            closeness = sum(each in test.location[0] for each in words)
            closeness += (guard.path, test.path) in self._catchers
            return (self._seconds[test] + 0.05) / 4.0**closeness

        tests = sorted(self._covering[guard.key], key=estimate_cost)
        starts = itertools.accumulate(map(self._seconds.__getitem__, tests), initial=0.0)
        return [test for test, start in zip(tests, starts, strict=False) if start < self._budget]

    def _judge(self, guard: Guard) -> Job:
        tests = self._choose_tests(guard)
        affected = len(self._covering[guard.key])
        outcome = f"survived {len(tests)} of {affected} tests" if affected else "affects no test"
        while tests:
            timeouts = {each: 10 + 5 * self._seconds[each] for each in tests}
            passed = len((yield Run(timeouts, guard.key)))
            if passed == len(tests):
                break
            # A test may also fail because of the order or the load, so it must pass with the guard in place.
            failed, control = tests[passed], Run(dict(itertools.islice(timeouts.items(), passed + 1)))
            if failed in self._reliable or len((yield control)) > passed:
                self._reliable.add(failed)
                self._catchers.add((guard.path, failed.path))
                outcome = CAUGHT
                break
            tests = tests[passed + 1 :]
        self._report(guard, outcome)
