"""Draws a sweep as one plot: a line of small charts for each step, with the option's values on their x axes.

The trials of a search are one chart.
"""

from collections.abc import Iterator
from html import escape
from math import ceil, floor, log10

from kube.bench.reporting.overview import MAIN_TIMES
from kube.bench.reporting.results import Row, RunResult, Search, Sweep, figure
from kube.scenarios.reporting.charts import compute_numeric_axis_ticks

_VERBS = ("create", "patch", "delete", "get")
_COLUMNS = (
    ("throughput",),
    (*(f"{name} p50" for name in MAIN_TIMES), *(f"{verb} latency p50" for verb in _VERBS)),
    ("watch lag p50",),
)
"""Each column shows the first of these rows that the step has."""
_COLUMNS_WITH_FAULTS = (("throughput",), ("write pause",), ("watch lag max",))
"""A median would hide a short outage."""
_CELL_WIDTH = 300
_CELL_HEIGHT = 180
_LEFT = 52
_RIGHT = 288
_TOP = 30
_BOTTOM = 140
WIDTH = _CELL_WIDTH * len(_COLUMNS)
SEARCH_WIDTH = 560


def draw_sweep(result: RunResult, sweep: Sweep) -> tuple[str, int]:
    """Returns SVG shapes and their height."""
    rows = {row.name: row for row in result.rows}
    cells = []
    for line, step in enumerate(result.steps):
        has_faults = any(f"{step}: write pause, {label}" in rows for label in sweep.labels)
        for column, names in enumerate(_COLUMNS_WITH_FAULTS if has_faults else _COLUMNS):
            for name in names:
                keys = (f"{step}: {name}, {label}" for label in sweep.labels)
                if found := {index: rows[key] for index, key in enumerate(keys) if key in rows}:
                    place = f"translate({column * _CELL_WIDTH} {line * _CELL_HEIGHT})"
                    shapes = "".join(_draw_cell(f"{step}: {name}", found, sweep))
                    cells.append(f'<g class="l{column}" transform="{place}">{shapes}</g>')
                    break
    return "\n".join(cells), _CELL_HEIGHT * len(result.steps)


def _draw_cell(title: str, rows: dict[int, Row], sweep: Sweep) -> Iterator[str]:
    """The line joins the medians, and each dot is a turn. ``rows`` are keyed by the index of their value."""
    top = 1.2 * max(max(row.samples) for row in rows.values()) or 1.0

    def x(index: float) -> float:
        return round(_LEFT + (_RIGHT - _LEFT) * (index + 0.5) / len(sweep.values), 1)

    def y(value: float) -> float:
        return round(_BOTTOM - (_BOTTOM - _TOP) * value / top, 1)

    yield f'<text class="label" x="{_LEFT}" y="18">{escape(title)} ({escape(rows[min(rows)].unit)})</text>'
    for tick in compute_numeric_axis_ticks(top, 4):
        yield f'<path class="grid" d="M{_LEFT} {y(tick)}H{_RIGHT}"/>'
        yield f'<text class="value" x="{_LEFT - 6}" y="{y(tick)}" dy="4">{figure(tick)}</text>'
    for index, value in enumerate(sweep.values):
        yield f'<text class="time" x="{x(index)}" y="{_BOTTOM + 14}">{escape(value)}</text>'
    yield f'<text class="time" x="{(_LEFT + _RIGHT) / 2}" y="{_BOTTOM + 28}">{escape(sweep.option)}</text>'
    # A value without a valid run is a gap.
    points = (f"{'L' if index - 1 in rows else 'M'}{x(index)} {y(row.median)}" for index, row in rows.items())
    yield f'<path class="line" d="{"".join(points)}"/>'
    for index, row in rows.items():
        yield from (f'<circle class="sample" cx="{x(index)}" cy="{y(each)}" r="2"/>' for each in row.samples)
        yield f'<text class="label time" x="{x(index)}" y="{y(row.median)}" dy="-7">{row.mark(figure(row.median))}</text>'


def draw_search(search: Search) -> tuple[str, int]:
    """Returns SVG shapes and their height. Both axes are logarithmic, because the trials span powers of ten."""
    trials = sorted(search.trials, key=lambda each: each.rate)
    limit = search.threshold.limit
    right = SEARCH_WIDTH - 20
    bottom = 230
    times = [max(each, 0.1) for each in (limit, *(trial.latency for trial in trials))]
    lowest = floor(log10(min(times)))
    highest = max(ceil(log10(max(times))), lowest + 1)
    first = trials[0].rate / 1.2
    last = trials[-1].rate * 1.2

    def x(rate: float) -> float:
        return round(_LEFT + (right - _LEFT) * log10(rate / first) / log10(last / first), 1)

    def y(time: float) -> float:
        return round(bottom - (bottom - _TOP) * (log10(max(time, 0.1)) - lowest) / (highest - lowest), 1)

    shapes = [f'<text class="label" x="{_LEFT}" y="18">{escape(search.threshold.row)} (ms)</text>']
    for time in (10**power for power in range(lowest, highest + 1)):
        shapes.append(f'<path class="grid" d="M{_LEFT} {y(time)}H{right}"/>')
        shapes.append(f'<text class="value" x="{_LEFT - 6}" y="{y(time)}" dy="4">{figure(time)}</text>')
    ticks = [step * 10**power for power in range(-1, 6) for step in (1, 2, 5)]
    shapes += [
        *(
            f'<text class="time" x="{x(rate)}" y="{bottom + 14}">{figure(rate)}</text>'
            for rate in ticks
            if first <= rate <= last
        ),
        f'<text class="time" x="{(_LEFT + right) / 2}" y="{bottom + 30}">copies per second (a ring has failed)</text>',
        f'<path class="line l1" stroke-dasharray="4 4" d="M{_LEFT} {y(limit)}H{right}"/>',
        f'<text class="label" x="{_LEFT + 4}" y="{y(limit)}" dy="-5">threshold</text>',
        f'<path class="line l0" d="M{"L".join(f"{x(each.rate)} {y(each.latency)}" for each in trials)}"/>',
    ]
    for each in trials:
        look = 'class="line l1" r="4"' if each.failure else 'class="sample l0" r="3"'
        shapes.append(f'<circle {look} cx="{x(each.rate)}" cy="{y(each.latency)}"/>')
    return "\n".join(shapes), bottom + 38
