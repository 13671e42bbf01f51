"""The results of a benchmark, in the schema of its JSON file."""

import statistics
from typing import Annotated, Any, Literal

from msgspec import Meta, Struct

Finite = Annotated[float, Meta(gt=-1e300, lt=1e300)]


class Row(Struct):
    """One measurement. ``bar`` is the project's target; ``better`` says whether "less" or "more" meets it."""

    name: str
    unit: str
    samples: Annotated[list[Finite], Meta(min_length=1)]
    bar: Finite | None = None
    better: Literal["less", "more"] = "less"
    chart: str = ""
    """The title of the row's chart. Rows with the same title and unit share a scale."""
    side: int = 0
    """Selects the row's colour in a chart that compares two sides."""
    is_detail: bool = False
    """The row only explains the others, so a change in it is neither better nor worse."""

    @property
    def median(self) -> float:
        return statistics.median(self.samples)

    @property
    def target(self) -> str:
        """The target, and whether the median meets it. Empty if there is no target."""
        if self.bar is None:
            return ""
        is_met = self.median <= self.bar if self.better == "less" else self.median >= self.bar
        return f"{self.bar:,.10g} {'met' if is_met else 'missed'}"


class Timeline(Struct):
    """Values at the end of each period of a run, by name."""

    title: str
    unit: str
    period: float
    """Seconds."""
    series: dict[str, list[float]]


class Result(Struct, kw_only=True):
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

    def table(self) -> list[list[str]]:
        return self.summary or [
            ["", "median", "min", "max", "unit", "target"],
            *(
                [
                    row.name,
                    *map(figure, (row.median, min(row.samples), max(row.samples))),
                    row.unit,
                    row.target,
                ]
                for row in self.rows
            ),
        ]


def figure(value: float) -> str:
    """Formats a number, as in ``0.0123``, ``26.4`` or ``101,250``."""
    return f"{value:,.0f}" if abs(value) >= 99.95 else f"{value:.3g}"


def with_unit(value: float, unit: str) -> str:
    return figure(value) + ("/s" if unit == "1/s" else f" {unit}")


def percentile(values: list[float], rank: int) -> float:
    """The smallest value that ``rank`` percent of the values do not exceed."""
    return sorted(values)[(len(values) * rank + 99) // 100 - 1]


def as_text(table: list[list[str]]) -> str:
    widths = [max(map(len, column)) for column in zip(*table, strict=True)]
    return "\n".join(
        "   ".join([first.ljust(widths[0]), *map(str.rjust, rest, widths[1:])]).rstrip()
        for first, *rest in table
    )


def as_markdown(table: list[list[str]]) -> str:
    headings, *rows = (f"| {' | '.join(cells)} |\n" for cells in table)
    return "".join([headings, "|---" * len(table[0]), "|\n", *rows])
