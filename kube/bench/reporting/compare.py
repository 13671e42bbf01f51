"""Report the significant differences between two results of a benchmark."""

import json
import shlex
from math import log
from pathlib import Path
from statistics import median
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from kube.apimachinery.json.text import JsonLimitError, require_limited_depth
from kube.base import text
from kube.bench.errors import BenchmarkError
from kube.bench.reporting import busy
from kube.bench.reporting.results import (
    GENERATOR_CHART,
    PERCENTILES,
    SERVER_CHART,
    Row,
    RunResult,
)
from kube.bench.reporting.significance import estimate_paired, estimate_unpaired

LEVEL = 0.05
"""The highest probability that a comparison of unchanged code calls any row better or worse."""
LOOKS = (5, 10, 20, 40)
"""The numbers of turns after which alternating runs may stop. Each look uses an equal part of ``LEVEL``."""
LEAST_RUNS = 3
LEAST_CHANGE = 0.03
TOLERATED_LOSS = 0.15
"""Alternating runs call a row noise only if they rule out that it is this much worse."""
SUSPECT_LOSS = 0.1
"""Separate runs can rule nothing out. They don't call a row noise if it seems this much worse."""
SPEED_DRIFT = 3.0
"""The factor by which times and rates, including CPU times, may differ between separate runs of the same code."""
AMOUNT_DRIFT = 1.1
BUSY_DRIFT = 1.25
"""On a busy machine, as in CI, two files that alternate get a verdict only if they differ by more than this factor."""
METHOD = (
    "A row is better or worse if it changed by 3 percent or more, and a t-test confirms that at a level of 0.05 for "
    "all rows together. Alternating runs are compared turn by turn. Between separate runs the machine's speed drifts, "
    "so times and rates must differ by more than a factor of 3, and sizes and counts by more than 10 percent. If the "
    "machine was busy, only sizes, counts and CPU times get a verdict, and the times of two alternating files "
    "if they differ by more than 25 percent. Rows that explain others get none."
)
PAIRED_CHANGE = (
    "The change is the median of the changes within each turn. Before and after are medians over all turns, "
    "so they can disagree with it if the machine's speed varied."
)
DRIFT = "drift could explain the change"
SCATTER = "its runs vary too much"
REDEFINED = "its definition has changed"
AMOUNTS = frozenset({"B", "KiB", "MiB", "MB", "per object", "per copy"})
COUNTER = "per object"
"""The unit of rows that a result leaves out if they are 0."""


def read(path: Path) -> RunResult:
    """Raises BenchmarkError."""
    try:
        data = require_limited_depth(text.decode_and_normalize_text(path.read_bytes()).encode())
        return _correct_labels(msgspec.convert(json.loads(data), RunResult, strict=False))
    except OSError as error:
        raise BenchmarkError(f"cannot read {path}: {error.strerror}") from None
    except json.JSONDecodeError as error:
        why = f"line {error.lineno} is not JSON: {error.msg}"
    except (text.EncodingError, msgspec.ValidationError, JsonLimitError) as error:
        why = str(error)
    raise BenchmarkError(f"{path} is not a result of kube bench: {why}")


def _correct_labels(result: RunResult) -> RunResult:
    """Releases up to 0.10.0 misnamed the units of memory and one chart."""
    units = {"KB": "KiB", "MB": "MiB"}
    for row in result.rows:
        if row.name != "the directory":  # store/open does count powers of ten
            row.unit = units.get(row.unit, row.unit)
    for each in result.timelines:
        each.unit = units.get(each.unit, each.unit)
        if each.title == f"{each.step}: latency":
            each.title = f"{each.step}: time until a copy is finished"
    if result.benchmark == "operator" and "file" not in result.settings:
        _rename_operator_rows(result)
    return result


def _rename_operator_rows(result: RunResult) -> None:
    """Up to 0.11.0, `kube bench operator` had names, definitions and defaults of its own."""
    names = {"objects ready": "create: throughput"}
    for column in ("p50", "p90", "p95", "p99", "max"):
        names[f"time until ready, {column}"] = f"create: copy ready {column}"
    for row in result.rows:
        row.name = names.get(row.name, row.name)
        if row.name.startswith(("create: ", "server: ")) and row.name != "create: throughput":
            row.definition -= 1
    for each in result.thresholds:
        each.row = names.get(each.row, each.row)
    result.rows = [row for row in result.rows if row.name != "cluster: load"]
    result.settings.pop("workload", None)
    if result.settings.get("nodes") == 3:
        result.settings["nodes"] = None


class RowChange(NamedTuple):
    before: Row
    after: Row
    verdict: str
    """Empty for a row that only explains others."""
    doubt: str = ""
    """Why the row could not be judged."""


def judge(before: Row, after: Row, level: float, *, is_paired: bool, drift: float = 1.0) -> tuple[str, str]:
    """Returns the verdict and the doubt of a ``RowChange``. ``level`` is this row's part of ``LEVEL``."""
    if min(len(before.samples), len(after.samples)) < LEAST_RUNS:
        return "too few runs", "too few runs"
    sides = (before.samples, after.samples) if after.better == "less" else (after.samples, before.samples)
    if is_paired:
        loss = estimate_paired(*sides)
        level /= len(LOOKS)
        may_be_worse = 1 - loss.p_above(log(1 + TOLERATED_LOSS)) > LEVEL / 2
    else:
        loss = estimate_unpaired(*sides)
        drift = AMOUNT_DRIFT if after.unit in AMOUNTS else SPEED_DRIFT
        may_be_worse = loss.change > log(1 + SUSPECT_LOSS)
    if abs(loss.change) < log(1 + LEAST_CHANGE) or loss.p_beyond(1) >= level:
        if may_be_worse:
            return "no verdict", SCATTER
        # An unconfirmed gain is no doubt, because the row is not worse. But a large one is no noise either.
        return "no verdict" if loss.change < -log(1 + TOLERATED_LOSS) else "noise", ""
    if loss.p_beyond(drift) >= level:
        return "no verdict", DRIFT
    return "worse" if loss.change > 0 else "better", ""


def is_detail(row: Row) -> bool:
    """Earlier releases did not mark the load generator's rows."""
    return row.is_detail or row.chart == GENERATOR_CHART


def have_alternated(before: RunResult, after: RunResult) -> bool:
    return bool(after.alternation) and before.alternation == after.alternation


def are_two_files(before: RunResult, after: RunResult) -> bool:
    keys = ("file", "workload")
    return have_alternated(before, after) and any(
        before.settings.get(key) != after.settings.get(key) for key in keys
    )


def depends_on_wall_time(row: Row) -> bool:
    return row.unit not in AMOUNTS and "processor time" not in f"{row.name} {row.chart}".lower()


def compare_rows(before: RunResult, after: RunResult) -> list[RowChange]:
    """Compares the rows that both results have."""
    old, new = _rows_by_key(before, after), _rows_by_key(after, before)
    was_busy = busy.warning(before.machine) or busy.warning(after.machine)
    pairs = [(old[key], row) for key, row in new.items() if key in old]
    judged = sum(not is_detail(second) for _, second in pairs)
    changes = []
    for first, second in pairs:
        is_paired = have_alternated(before, after) and len(first.samples) == len(second.samples)
        if first.definition != second.definition:
            outcome = "redefined", "" if is_detail(second) else REDEFINED
        elif first.is_incomplete or second.is_incomplete:
            outcome = "incomplete", "" if is_detail(second) else "its count is incomplete"
        elif is_detail(second):
            outcome = "", ""
        elif before.invalid or after.invalid:
            outcome = "no verdict", "a run was invalid"
        elif was_busy and depends_on_wall_time(second):
            outcome = judge(first, second, LEVEL / judged, is_paired=is_paired, drift=BUSY_DRIFT)
            if outcome[0] not in ("better", "worse") or not are_two_files(before, after):
                outcome = "machine busy", "machine busy"
        else:
            outcome = judge(first, second, LEVEL / judged, is_paired=is_paired)
        changes.append(RowChange(first, second, *outcome))
    return changes


def _rows_by_key(result: RunResult, other: RunResult) -> dict[tuple[str, str], Row]:
    """Returns the rows of ``result``, with zeros for the counters that only ``other`` has."""
    rows = {(row.name, row.unit): row for row in result.rows}
    counter = next((row for row in result.rows if row.unit == COUNTER), None)
    for row in other.rows:
        if counter and row.unit == COUNTER:
            zeros = replace(
                counter, name=row.name, is_detail=row.is_detail, samples=[0.0] * len(counter.samples)
            )
            rows.setdefault((row.name, row.unit), zeros)
    return rows


def _rows_only_in(result: RunResult, other: RunResult) -> list[str]:
    shared = _rows_by_key(other, result)
    return sorted(
        row.name
        for row in result.rows
        if (row.name, row.unit) not in shared and not is_detail(row) and row.chart != SERVER_CHART
    )


def compare(before: RunResult, after: RunResult) -> RunResult:
    """Returns a result with both sides of each row, and the changes as its summary. Raises BenchmarkError."""
    if before.benchmark != after.benchmark:
        raise BenchmarkError(
            f"these are results of different benchmarks: {before.benchmark} and {after.benchmark}"
        )
    changes = compare_rows(before, after)
    invalid = before.invalid + after.invalid
    if not changes and not invalid:
        raise BenchmarkError(
            "the results have no row in common; run the benchmark twice with the same options"
        )
    rows, summary = [], [["", "before", "after", "unit", "change", "verdict"]]
    for first, second, outcome, _ in changes:
        if second.is_detail and second.chart == PERCENTILES:
            continue
        change = _format_change(first, second, is_paired=have_alternated(before, after))
        summary.append(
            [
                second.name,
                first.format_with_spread(),
                second.format_with_spread(),
                second.unit,
                change,
                outcome,
            ]
        )
        rows.append(
            replace(
                second,
                name=f"{second.name}, before",
                samples=first.samples,
                is_incomplete=first.is_incomplete,
                side=1,
            )
        )
        rows.append(replace(second, name=f"{second.name}, after", side=0))
    warnings = [note for result in (before, after) for note in busy.warning(result.machine)]
    notes = list(dict.fromkeys(before.notes + after.notes + warnings))
    for key, (old, new) in _differences(before, after).items():
        notes.append(f"The results differ in {key}: {_as_words(old)} and {_as_words(new)}.")
    for side, alone in (("first", _rows_only_in(before, after)), ("second", _rows_only_in(after, before))):
        if alone and not invalid:
            notes.append(f"Only the {side} result has: {'; '.join(alone)}.")
    if any(
        _format_change(first, second, is_paired=have_alternated(before, after))
        != _format_change(first, second, is_paired=False)
        for first, second, *_ in changes
    ):
        notes.insert(0, PAIRED_CHANGE)
    doubts = {each.doubt for each in changes}
    if REDEFINED in doubts:
        notes.append(
            "The releases that wrote these results measure the redefined rows differently: repeat the older run."
        )
    if "too few runs" in doubts:
        notes.append(f"To tell a change from noise, a row needs {LEAST_RUNS} runs or turns on each side.")
    if suspects := [each.after.name for each in changes if each.doubt == SCATTER]:
        notes.append(f"These rows may be worse, but their runs vary too much to tell: {'; '.join(suspects)}.")
    if doubts & {DRIFT, SCATTER, "too few runs"} and not have_alternated(before, after):
        notes.append(
            "A machine's speed drifts between separate runs. For a verdict, let both sides alternate: "
            + _alternating_command(before, after)
        )
    sides = {"before": before, "after": after}
    files = {f"File {side}": str(each.settings.get("file")) for side, each in sides.items()}
    return replace(
        after,
        description=f"{after.description} {METHOD}",
        rows=rows,
        summary=summary,
        notes=notes,
        invalid=invalid,
        sweep=None,
        search=None,
        checks=after.checks
        + [replace(each, text=f"before: {each.text}") for each in before.guarantees.values()],
        facts=(files if are_two_files(before, after) else {}) | _merge_facts(before.facts, after.facts),
        server={side: each.server_name for side, each in sides.items() if each.server},
        timelines=[
            replace(timeline, title=f"{timeline.title}, {side}")
            for side, each in sides.items()
            for timeline in each.timelines
        ],
        distributions={
            title: {side: each.distributions[title][""] for side, each in sides.items()}
            for title, curves in after.distributions.items()
            if "" in curves and "" in before.distributions.get(title, {})
        },
    )


def _merge_facts(before: dict[str, str], after: dict[str, str]) -> dict[str, str]:
    merged = {}
    for key, value in (before | after).items():
        if before.get(key) == after.get(key):
            merged[key] = value
        else:
            merged |= {
                f"{key} {side}": facts[key]
                for side, facts in (("before", before), ("after", after))
                if key in facts
            }
    return merged


def _format_change(before: Row, after: Row, *, is_paired: bool) -> str:
    if before.definition != after.definition:
        return ""
    pairs = [(before.median, after.median)]
    if is_paired and len(before.samples) == len(after.samples):
        pairs = list(zip(before.samples, after.samples, strict=True))
    changes = [(new - old) / abs(old) for old, new in pairs if old]
    return f"{100 * median(changes):+.1f} %" if changes else ""


def _alternating_command(before: RunResult, result: RunResult) -> str:
    if result.benchmark == "operator" or result.settings.get("command"):
        return f"kube bench {result.benchmark.partition('/')[0]} --baseline OLD ... -- NEW"
    if before.settings.get("workload") != result.settings.get("workload"):
        return "kube bench run BEFORE.yaml AFTER.yaml"
    if result.settings.get("kubeconfig"):
        return "kube bench run FILE --kubeconfig BEFORE --kubeconfig AFTER"
    if result.benchmark.startswith("run/"):
        return "kube bench run FILE --up 'OPTIONS BEFORE' --up 'OPTIONS AFTER', or --against CHECKOUT"
    return f"kube bench {result.benchmark} --against CHECKOUT"


def find_regressions(before: RunResult, after: RunResult) -> tuple[list[str], list[str]]:
    """Returns the names of the rows that are worse, and what has no verdict, with the reasons."""
    changes = compare_rows(before, after)
    unchecked = [f"{each.after.name} ({each.doubt})" for each in changes if each.doubt]
    if not any(each.verdict for each in changes):
        unchecked.append("all rows (no result is on both sides)")
    alone = _rows_only_in(before, after) + _rows_only_in(after, before)
    unchecked += [f"{name} (only one result has it)" for name in alone]
    if keys := _differences(before, after).keys() & after.settings.keys() - {"command"}:
        unchecked.append(f"all rows (the options differ in {', '.join(sorted(keys))})")
    return [each.after.name for each in changes if each.verdict == "worse"], unchecked


def _as_words(value: object) -> str:
    return repr(shlex.join(map(str, value))) if isinstance(value, list) else str(value)


def _differences(before: RunResult, after: RunResult) -> dict[str, tuple[object, object]]:
    """Returns both values of each setting and fact of the machine in which the results differ."""
    old, new = before.settings | before.machine, after.settings | after.machine
    if have_alternated(before, after):  # the user chose the other differences
        new = {"python": new.get("python")}
    return {
        key: (old[key], value)
        for key, value in new.items()
        if key not in {"busy", "load", "runs", "rounds", "file", "yes", "allow", "expect"}
        and old.get(key, value) != value
    }


def merged(results: list[RunResult]) -> RunResult:
    """Returns one result whose samples are the medians of ``results``."""
    rows: dict[tuple[str, str], Row] = {}
    for row in (row for result in results for row in result.rows):
        rows.setdefault((row.name, row.unit), replace(row, samples=[])).is_incomplete |= row.is_incomplete
    for result in results:
        medians = {(row.name, row.unit): row.median for row in result.rows}
        for key, row in rows.items():
            if key in medians or row.unit == COUNTER:
                row.samples.append(medians.get(key, 0.0))
    if results[-1].invalid:
        rows.clear()
    machine = max((result.machine for result in results), key=busy.share_of)
    notes = [note for result in results for note in result.notes if note not in busy.warning(result.machine)]
    notes = [*dict.fromkeys(notes), *busy.warning(machine)]
    result = replace(
        results[-1], machine=machine, rows=list(rows.values()), notes=notes, summary=[], guarantees={}
    )
    for each in results:
        for name, check in each.guarantees.items():
            result.add_guarantee(name, check)
    return replace(result, checks=result.check_thresholds())
