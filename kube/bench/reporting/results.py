"""The results of a benchmark, in the schema of its JSON file."""

import csv
import io
import re
import statistics
from collections.abc import Sequence
from html import escape
from typing import Annotated, Any, Literal

from msgspec import Meta, Struct

from kube.base.spelling import find_nearest_name
from kube.base.text import escape_for_terminal

Finite = Annotated[float, Meta(gt=-1e300, lt=1e300)]
GENERATOR_CHART = "The load generator"
SERVER_CHART = "The server's processor time and memory"
"""The chart of rows that `kube bench run` can measure only in its own cluster."""
PERCENTILES = "Percentiles"
"""The chart of rows that the report draws as distributions instead of bars."""
POD_HEALTH = "pods"
"""The prefix of the rows about the pods of a whole run."""
RANKS = (0, 10, 20, 30, 40, 50, 60, 70, 80, 85, 90, 93, 95, 97, 98, 99, 99.5, 99.8, 99.9)
"""The percentiles that describe a distribution."""


class Row(Struct):
    """One measurement."""

    name: str
    unit: str
    samples: Annotated[list[Finite], Meta(min_length=1)]
    better: Literal["less", "more"] = "less"
    chart: str = ""
    """The title of the row's chart. Rows with the same title and unit share a scale."""
    side: int = 0
    """Selects the row's colour in a chart that compares two sides."""
    is_detail: bool = False
    """The row only explains the others, so a change in it is neither better nor worse."""
    is_main: bool = False
    """`kube bench run` prints the row even without ``-o wide``."""
    too_few_values: int = 0
    """The number of values, if it is too low for this percentile. The row is then their maximum, and is not shown."""
    is_incomplete: bool = False
    """In at least one run, the measurement ended before what it counts did."""
    definition: int = 1
    """Raise it when the row's meaning changes, so that stored results are not judged against new ones."""

    def mark(self, text: str) -> str:
        return f"{text} (incomplete)" if self.is_incomplete else text

    @property
    def median(self) -> float:
        return statistics.median(self.samples)

    def format_with_spread(self) -> str:
        """Returns the median, and how far the farthest run is from it, as in ``479±7%``."""
        median = self.median
        distance = max(abs(each - median) for each in self.samples)
        if not distance:
            return figure(median)
        return f"{figure(median)}±{f'{distance / abs(median):.0%}' if median else figure(distance)}"


class Failure(Struct):
    """The seconds of a step during which a member of the store was stopped."""

    what: str
    begin: float
    end: float


class Sweep(Struct):
    """The values that an option took. Each row's name ends with a comma and one of the ``labels``."""

    option: str
    values: list[str]

    @property
    def labels(self) -> list[str]:
        return [f"{self.option}={value}" for value in self.values]


class RateTrial(Struct):
    """One rate that `--rate max` has tried."""

    rate: float
    seconds: float
    latency: float
    """The milliseconds of the threshold's row."""
    throughput: float
    failure: str = ""
    bottleneck: str = ""
    evidence: str = ""
    is_lower_bound: bool = False
    """Whether something other than the operator's own capacity has caused the failure."""

    @property
    def served(self) -> float:
        """A trial can pass slightly above the capacity, because its backlog grows too slowly to be seen."""
        return float(f"{min(self.rate, self.throughput):.3g}")


class Search(Struct):
    threshold: Threshold
    trials: list[RateTrial]

    def table(self) -> list[list[str]]:
        headings = ["rate (1/s)", "for (s)", "served (1/s)", f"{self.threshold.row} (ms)", "outcome"]
        lines = [
            [*map(figure, (each.rate, each.seconds, each.throughput, each.latency)), each.failure or "passes"]
            for each in sorted(self.trials, key=lambda each: each.rate)
        ]
        return [headings, *lines]


class Timeline(Struct):
    """Values at the end of each period of a run, by name."""

    title: str
    unit: str
    period: float
    """Seconds."""
    series: dict[str, list[float]]
    """In a step's durations, 0 stands for a period without samples."""
    is_stacked: bool = False
    marks: dict[str, float] = {}
    """The second at which each step began."""
    step: str = ""
    """Empty if the timeline covers the whole run."""
    failures: list[Failure] = []


class Threshold(Struct):
    """A user's limit for the median of a row."""

    row: str
    limit: float
    is_minimum: bool


class Check(Struct):
    outcome: Literal["holds", "fails", "not checked"]
    text: str


class RunResult(Struct, kw_only=True):
    benchmark: str
    description: str = ""
    settings: dict[str, Any] = {}
    machine: dict[str, Any] = {}
    packages: dict[str, str] = {}
    rows: list[Row]
    timelines: list[Timeline] = []
    notes: list[str] = []
    """Caveats about the figures."""
    summary: list[list[str]] = []
    """A table, including its header row, that is shown instead of the rows."""
    server: dict[str, str] = {}
    """The address and the version of the measured API server."""
    distributions: dict[str, dict[str, list[Finite]]] = {}
    """Milliseconds at each of ``RANKS``, by title and side. Outside of a comparison, the only side is ""."""
    thresholds: list[Threshold] = []
    checks: list[Check] = []
    """The outcome of each guarantee and threshold."""
    guarantees: dict[str, Check] = {}
    """What steps have checked without a threshold, each with its worst outcome in any run."""
    sweep: Sweep | None = None
    search: Search | None = None
    invalid: list[str] = []
    """The reasons why the run is invalid."""
    facts: dict[str, str] = {}
    """What `kube bench run` measured, such as the workload and the nodes."""
    steps: dict[str, str] = {}
    """The load of each step, by the prefix of its rows."""
    alternation: str = ""
    """An ID that two results share if they were measured by turns. Their samples are then pairs."""

    @property
    def server_name(self) -> str:
        return ", ".join(self.server.values())

    def table(self) -> list[list[str]]:
        return self.summary or [
            ["", "median", "min", "max", "unit"],
            *(
                [row.name, *map(figure, (row.median, min(row.samples), max(row.samples))), row.mark(row.unit)]
                for row in self.rows
                if not row.too_few_values
            ),
        ]

    def add_guarantee(self, name: str, check: Check) -> None:
        if check.outcome == "fails" or self.guarantees.setdefault(name, check).outcome == "holds":
            self.guarantees[name] = check

    def check_thresholds(self) -> list[Check]:
        rows = {row.name: row for row in self.rows}
        checks = [each for each in self.guarantees.values() if each.outcome != "holds" or not self.invalid]
        for each in self.thresholds:
            row = rows.get(each.row)
            if row is None or self.invalid:
                near = "" if self.invalid else find_nearest_name(each.row, rows, 0.9)
                hint = f"; did you mean {near}?" if near else ""
                checks.append(Check("not checked", f"{each.row} has no valid measurement{hint}"))
                continue
            if row.is_incomplete:
                checks.append(Check("not checked", f"{each.row} is incomplete"))
                continue
            holds = row.median >= each.limit if each.is_minimum else row.median <= each.limit
            limit = f"{'at least' if each.is_minimum else 'at most'} {with_unit(each.limit, row.unit)}"
            text = f"{row.name} is {with_unit(row.median, row.unit)}, and must be {limit}"
            if row.too_few_values:
                text += f" (judged by the maximum: a sample of {row.too_few_values} is too small for that percentile)"
            checks.append(Check("holds" if holds else "fails", text))
        return checks

    def statements(self) -> list[str]:
        """Returns the lines that stand beside the table: the server, the thresholds, and what is invalid."""
        return [
            *(f"{key}: {value}" for key, value in self.facts.items()),
            *(f"Server {key}: {value}" for key, value in self.server.items()),
            *(f"{each.outcome.capitalize()}: {each.text}" for each in self.checks),
            *(f"Invalid: {why}" for why in self.invalid),
        ]


def figure(value: float) -> str:
    """Formats a number, as in ``0.0123``, ``26.4`` or ``101,250``."""
    return f"{value:,.0f}" if abs(value) >= 99.95 else f"{value:.3g}"


def with_unit(value: float, unit: str) -> str:
    return figure(value) + ("/s" if unit == "1/s" else f" {unit}")


def percentile(values: Sequence[float], rank: int) -> float:
    """The smallest value that ``rank`` percent of the values do not exceed."""
    return sorted(values)[(len(values) * rank + 99) // 100 - 1]


def as_text(table: list[list[str]]) -> str:
    table = [[escape_for_terminal(cell) for cell in row] for row in table]
    widths = [max(map(len, column)) for column in zip(*table, strict=True)]
    return "\n".join(
        "   ".join([first.ljust(widths[0]), *map(str.rjust, rest, widths[1:])]).rstrip()
        for first, *rest in table
    )


def as_csv(results: Sequence[RunResult]) -> str:
    """Returns a line for each row. A sweep's option has a column of its own."""
    output = io.StringIO()
    writer = csv.writer(output, quoting=csv.QUOTE_NONNUMERIC, lineterminator="\n")
    swept = [each.sweep.option for each in results if each.sweep]
    writer.writerow(["benchmark", "row", *swept, "unit", "median", "min", "max", "samples", "remark"])
    for result in results:
        for row in result.rows:
            names = row.name.rsplit(f", {result.sweep.option}=", 1) if result.sweep else [row.name]
            # A spreadsheet takes a cell that starts like this for a formula, even in quotes.
            texts = [re.sub(r"^(?=\s*[-+=@])", "'", each) for each in (result.benchmark, *names, row.unit)]
            remarks = {"incomplete": row.is_incomplete, "too few values": row.too_few_values}
            remark = ", ".join(text for text, applies in remarks.items() if applies)
            writer.writerow(
                [*texts, row.median, min(row.samples), max(row.samples), len(row.samples), remark]
            )
    return output.getvalue()


def escape_markdown(text: str) -> str:
    """Also defuses what GitHub adds to Markdown: bare links, mentions, emoji and math."""
    text = re.sub(r"[\\`*_\[\]|~#$]|:(?=\S)|(?<=www)\.", r"\\\g<0>", " ".join(text.split()))
    return escape(text, quote=False).replace("@", "@&#8203;")


def as_markdown(table: list[list[str]]) -> str:
    headings, *rows = (f"| {' | '.join(map(escape_markdown, cells))} |\n" for cells in table)
    return "".join([headings, "|---" * len(table[0]), "|\n", *rows])
