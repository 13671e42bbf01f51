"""Report the significant differences between two results of a benchmark."""

import json
import subprocess
import sys
from math import sqrt
from pathlib import Path
from statistics import NormalDist

import msgspec
from msgspec.structs import replace

from benchmarks import busy
from benchmarks.processes import KUBE
from benchmarks.results import Result, Row, figure
from kube.base import text
from kube.cli.errors import CommandError

CHANCE = 0.05
LEAST_CHANGE = 0.03
METHOD = (
    "A row has changed if its medians differ by 3 percent or more, and the Mann-Whitney U test of its samples gives a "
    "p-value below 0.05. That takes about four runs on each side. If the machine was busy, only sizes, counts and CPU "
    "times get a verdict."
)
AMOUNTS = frozenset({"B", "KB", "MB", "per object"})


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
    return "better" if (change < 0) == (after.better == "less") else "worse"


def depends_on_wall_time(row: Row) -> bool:
    return row.unit not in AMOUNTS and "processor time" not in f"{row.name} {row.chart}".lower()


def compare(before: Result, after: Result) -> Result:
    """Returns a result with both sides of each row, and the changes as its summary. Raises CommandError."""
    if before.benchmark != after.benchmark:
        raise CommandError(
            f"these are results of different benchmarks: {before.benchmark} and {after.benchmark}"
        )
    old, new = ({(row.name, row.unit): row for row in result.rows} for result in (before, after))
    pairs = [(old[key], row) for key, row in new.items() if key in old]
    if not pairs:
        raise CommandError("the results have no row in common; run the benchmark twice with the same options")
    rows, summary = [], [["", "before", "after", "unit", "change", "verdict"]]
    warnings = busy.warning(before.machine) + busy.warning(after.machine)
    for first, second in pairs:
        change = f"{100 * (second.median - first.median) / abs(first.median):+.1f} %" if first.median else ""
        summary.append(
            [
                second.name,
                figure(first.median),
                figure(second.median),
                second.unit,
                change,
                "machine busy" if warnings and depends_on_wall_time(second) else verdict(first, second),
            ]
        )
        rows.append(replace(second, name=f"{second.name}, before", samples=first.samples, side=1))
        rows.append(replace(second, name=f"{second.name}, after", side=0))
    notes = [*dict.fromkeys(before.notes + after.notes + warnings), *_differences(before, after)]
    for side, alone in (("first", old.keys() - new.keys()), ("second", new.keys() - old.keys())):
        if alone:
            notes.append(f"Only the {side} result has: {'; '.join(sorted(name for name, _ in alone))}.")
    if any(line[-1] == "too few runs" for line in summary):
        notes.append("To tell a change from noise, a row needs about four runs on each side.")
    return replace(
        after,
        description=f"{after.description} {METHOD}",
        rows=rows,
        summary=summary,
        notes=notes,
        timelines=[],
    )


def _differences(before: Result, after: Result) -> list[str]:
    """Returns the differences that make two results hard to compare."""
    old, new = before.settings | before.machine, after.settings | after.machine
    return [
        f"The results differ in {key}: {old[key]} and {value}."
        for key, value in new.items()
        if key not in {"busy", "load", "runs", "rounds"} and old.get(key, value) != value
    ]


def merged(results: list[Result]) -> Result:
    """Returns one result whose samples are the medians of ``results``."""
    rows: dict[tuple[str, str], Row] = {}
    for row in (row for result in results for row in result.rows):
        rows.setdefault((row.name, row.unit), replace(row, samples=[])).samples.append(row.median)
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
