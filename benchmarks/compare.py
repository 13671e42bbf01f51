"""Report the significant differences between two results of a benchmark."""

import json
import shlex
import subprocess
import sys
from math import sqrt
from pathlib import Path
from statistics import NormalDist
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from benchmarks import busy
from benchmarks.processes import KUBE
from benchmarks.results import Result, Row, figure
from kube.base import text
from kube.cli.errors import CommandError

CHANCE = 0.05
CONFIRMED = 0.005
"""The p-value at which repeating stops. With ten rows, one of them would often reach ``CHANCE`` by accident."""
LEAST_CHANGE = 0.03
SUSPECT_CHANGE = 0.1
"""A row whose median is this much worse does not pass as unchanged, even if the difference is not significant."""
METHOD = (
    "A row has changed if its medians differ by 3 percent or more, and the Mann-Whitney U test of its samples gives a "
    "p-value below 0.05. That takes about four runs on each side. If the machine was busy, only sizes, counts and CPU "
    "times get a verdict."
)
AMOUNTS = frozenset({"B", "KB", "MB", "per object"})
COUNTER = "per object"
"""The unit of rows that a result leaves out if they are 0."""


def read(path: Path) -> Result:
    """Raises CommandError."""
    try:
        return msgspec.convert(
            json.loads(text.decode_and_normalize_text(path.read_bytes())), Result, strict=False
        )
    except OSError as error:
        raise CommandError(f"cannot read {path}: {error.strerror}") from None
    except json.JSONDecodeError as error:
        why = f"line {error.lineno} is not JSON: {error.msg}"
    except (text.EncodingError, msgspec.ValidationError, RecursionError) as error:
        why = str(error)
    raise CommandError(f"{path} is not a result of kube bench: {why}")


def chance(before: list[float], after: list[float]) -> float:
    """Returns the p-value of the Mann-Whitney U test, in its normal approximation."""
    pairs = len(before) * len(after)
    above = sum((new > old) + (new == old) / 2 for old in before for new in after)
    deviation = sqrt(pairs * (len(before) + len(after) + 1) / 12)
    return 2 * NormalDist().cdf((0.5 - abs(above - pairs / 2)) / deviation)


def verdict(before: Row, after: Row) -> str:
    if chance([0.0] * len(before.samples), [1.0] * len(after.samples)) >= CHANCE:
        return "too few runs"
    change = after.median - before.median
    if abs(change) <= LEAST_CHANGE * abs(before.median) or chance(before.samples, after.samples) >= CHANCE:
        return "noise"
    if after.is_detail:
        return "lower" if change < 0 else "higher"
    return "better" if (change < 0) == (after.better == "less") else "worse"


class RowChange(NamedTuple):
    before: Row
    after: Row
    verdict: str

    @property
    def is_suspect(self) -> bool:
        """Whether the median is much worse, but the runs vary too much to confirm that."""
        loss = (self.after.median - self.before.median) * (1 if self.after.better == "less" else -1)
        return self.verdict == "noise" and loss > SUSPECT_CHANGE * abs(self.before.median)

    @property
    def needs_more_runs(self) -> bool:
        if self.verdict in {"better", "worse"}:
            return chance(self.before.samples, self.after.samples) >= CONFIRMED
        return self.is_suspect or self.verdict == "too few runs"


def depends_on_wall_time(row: Row) -> bool:
    return row.unit not in AMOUNTS and "processor time" not in f"{row.name} {row.chart}".lower()


def compare_rows(before: Result, after: Result) -> list[RowChange]:
    """Compares the rows that both results have."""
    old, new = _rows_by_key(before, after), _rows_by_key(after, before)
    was_busy = busy.warning(before.machine) or busy.warning(after.machine)
    return [
        RowChange(
            old[key],
            row,
            "machine busy" if was_busy and depends_on_wall_time(row) else verdict(old[key], row),
        )
        for key, row in new.items()
        if key in old
    ]


def _rows_by_key(result: Result, other: Result) -> dict[tuple[str, str], Row]:
    """Returns the rows of ``result``, with zeros for the counters that only ``other`` has."""
    rows = {(row.name, row.unit): row for row in result.rows}
    runs = max((len(row.samples) for row in result.rows if row.unit == COUNTER), default=0)
    for row in other.rows:
        if runs and row.unit == COUNTER:
            rows.setdefault((row.name, row.unit), replace(row, samples=[0.0] * runs))
    return rows


def _rows_only_in(result: Result, other: Result) -> list[str]:
    return sorted(name for name, _ in _rows_by_key(result, other).keys() - _rows_by_key(other, result).keys())


def compare(before: Result, after: Result) -> Result:
    """Returns a result with both sides of each row, and the changes as its summary. Raises CommandError."""
    if before.benchmark != after.benchmark:
        raise CommandError(
            f"these are results of different benchmarks: {before.benchmark} and {after.benchmark}"
        )
    changes = compare_rows(before, after)
    if not changes:
        raise CommandError("the results have no row in common; run the benchmark twice with the same options")
    rows, summary = [], [["", "before", "after", "unit", "change", "verdict"]]
    for first, second, outcome in changes:
        change = f"{100 * (second.median - first.median) / abs(first.median):+.1f} %" if first.median else ""
        summary.append(
            [second.name, figure(first.median), figure(second.median), second.unit, change, outcome]
        )
        rows.append(replace(second, name=f"{second.name}, before", samples=first.samples, side=1))
        rows.append(replace(second, name=f"{second.name}, after", side=0))
    warnings = [note for result in (before, after) for note in busy.warning(result.machine)]
    notes = list(dict.fromkeys(before.notes + after.notes + warnings))
    for key, (old, new) in _differences(before, after).items():
        notes.append(f"The results differ in {key}: {_as_words(old)} and {_as_words(new)}.")
    for side, alone in (("first", _rows_only_in(before, after)), ("second", _rows_only_in(after, before))):
        if alone:
            notes.append(f"Only the {side} result has: {'; '.join(alone)}.")
    if any(each.verdict == "too few runs" for each in changes):
        notes.append("To tell a change from noise, a row needs about four runs on each side.")
    if suspects := [each.after.name for each in changes if each.is_suspect and not each.after.is_detail]:
        notes.append(f"These rows may be worse, but their runs vary too much to tell: {'; '.join(suspects)}.")
    return replace(
        after,
        description=f"{after.description} {METHOD}",
        rows=rows,
        summary=summary,
        notes=notes,
        timelines=[],
    )


def find_regressions(before: Result, after: Result) -> tuple[list[str], list[str]]:
    """Returns the names of the rows that are worse, and what has no verdict, with the reasons."""
    changes = [each for each in compare_rows(before, after) if not each.after.is_detail]
    unchecked = [
        f"{each.after.name} ({'its runs vary too much' if each.is_suspect else each.verdict})"
        for each in changes
        if each.is_suspect or each.verdict not in {"better", "worse", "noise"}
    ]
    alone = _rows_only_in(before, after) + _rows_only_in(after, before)
    unchecked += [f"{name} (only one result has it)" for name in alone]
    if keys := _differences(before, after).keys() & after.settings.keys() - {"command"}:
        unchecked.append(f"all rows (the options differ in {', '.join(sorted(keys))})")
    return [each.after.name for each in changes if each.verdict == "worse"], unchecked


def _as_words(value: object) -> str:
    return repr(shlex.join(map(str, value))) if isinstance(value, list) else str(value)


def _differences(before: Result, after: Result) -> dict[str, tuple[object, object]]:
    """Returns both values of each setting and fact of the machine in which the results differ."""
    old, new = before.settings | before.machine, after.settings | after.machine
    return {
        key: (old[key], value)
        for key, value in new.items()
        if key not in {"busy", "load", "runs", "rounds"} and old.get(key, value) != value
    }


def merged(results: list[Result]) -> Result:
    """Returns one result whose samples are the medians of ``results``."""
    rows: dict[tuple[str, str], Row] = {}
    for row in (row for result in results for row in result.rows):
        rows.setdefault((row.name, row.unit), replace(row, samples=[])).samples.append(row.median)
    for row in rows.values():
        if row.unit == COUNTER:
            row.samples += [0.0] * (len(results) - len(row.samples))
    machine = max((result.machine for result in results), key=busy.share_of)
    notes = [note for result in results for note in result.notes if note not in busy.warning(result.machine)]
    notes = [*dict.fromkeys(notes), *busy.warning(machine)]
    return replace(
        results[-1], machine=machine, rows=list(rows.values()), notes=notes, summary=[], timelines=[]
    )


if (
    __name__ == "__main__"
):  # the command of release 0.2.0: python -m benchmarks.compare CHECKOUT NAME [--rounds N] ...
    arguments = ["--turns" if each == "--rounds" else each for each in sys.argv[1:]]
    sys.exit(subprocess.call([*KUBE, "bench", "--turns=10", "--against", *arguments]))
