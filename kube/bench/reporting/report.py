import shutil
import sys
import time
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from kube.bench.reporting import busy
from kube.bench.reporting.results import Row, RunResult, Timeline


class Report:
    """Collects the result of a benchmark, and shows its progress."""

    def __init__(self, result: RunResult) -> None:
        self.result = result
        self.meter = busy.Meter()
        self.orphan_seconds = 0.0
        """The CPU time of descendants that were killed with their parents. It is not the load of other programs."""
        self._began = time.perf_counter()

    def row(self, name: str, unit: str, **fields: Any) -> Row:
        """Returns the row with this name, adding it if it is new. ``fields`` are passed to ``Row``."""
        for row in self.result.rows:
            if (row.name, row.unit) == (name, unit):
                return row
        self.result.rows.append(Row(name, unit, [], **fields))
        return self.result.rows[-1]

    def timeline(self, title: str, unit: str, period: float, series: dict[str, list[float]]) -> None:
        self.result.timelines.append(Timeline(title, unit, period, series))

    def note(self, text: str) -> None:
        if text not in self.result.notes:
            self.result.notes.append(text)

    def progress(self, text: str) -> None:
        """Report the step that is starting. Nothing is drawn during a step, to avoid disturbing it."""
        minutes, seconds = divmod(int(time.perf_counter() - self._began), 60)
        line = f"[{minutes}:{seconds:02}] {self.result.benchmark}: {text}"
        if sys.stderr.isatty():
            width = shutil.get_terminal_size().columns - 1
            line = f"\r{line[:width]:{width}}"
        else:
            line += "\n"
        with suppress(OSError):  # the cleanup must go on if the reader was killed
            sys.stderr.write(line)
            sys.stderr.flush()

    def runs(self, count: int, what: str = "") -> Iterator[int]:
        """Like ``range``, with progress."""
        for number in range(count):
            self.progress(f"{what}{', ' if what else ''}run {number + 1} of {count}")
            yield number
