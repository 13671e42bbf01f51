"""Draws time series as SVG: line charts, stacked area charts and a node heat map. Does no I/O.

Colors are set through CSS classes, so the page's style sheet can choose them for light and dark mode.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from html import escape
from itertools import groupby, repeat
from math import ceil, floor, log10
from typing import Final

from msgspec import Struct

from kube.scenarios.reporting.words import format_duration
from kube.scenarios.result import NodeRow, Outage

WIDTH: Final = 560
HEIGHT: Final = 210
MARGIN_LEFT: Final = 46
MARGIN_RIGHT: Final = 16
MARGIN_TOP: Final = 18
MARGIN_BOTTOM: Final = 22
UTILIZATION_COLOR_LEVELS: Final = 8
"""The number of color steps between an empty node and a full node."""
_PALETTE_SIZE: Final = 6
"""The number of line colors in the style sheet (CSS classes ``l0`` to ``l5``)."""

Series = Mapping[str, Sequence[float]]
"""Maps each series name to its value in each period."""
SparseSeries = Mapping[str, Sequence[float | None]]
"""None stands for a period without samples, which is drawn as a gap."""

_TIME_AXIS_STEP_SECONDS: Final = tuple(
    [
        unit * step
        for unit, steps in (
            (1, (1, 2, 5, 10, 15, 30)),
            (60, (1, 2, 5, 10, 15, 30)),
            (3600, (1, 2, 3, 6, 12, 24)),
        )
        for step in steps
    ]
)


class ChartScale(Struct, frozen=True, kw_only=True):
    """The axis ranges of a chart. Charts that are compared use the same scale."""

    seconds: float
    period: float
    top: float
    """The maximum of the y axis."""
    text: Callable[[float], str]
    """Formats a y-axis value."""
    outages: tuple[Outage, ...] = ()

    def x_coordinate(self, seconds: float, width: int = WIDTH) -> float:
        return MARGIN_LEFT + (width - MARGIN_LEFT - MARGIN_RIGHT) * seconds / self.seconds

    def y_coordinate(self, value: float) -> float:
        return HEIGHT - MARGIN_BOTTOM - (HEIGHT - MARGIN_TOP - MARGIN_BOTTOM) * min(1.0, value / self.top)


def time_ticks(end: float, most: int) -> list[float]:
    """Returns evenly spaced round times from 0 to ``end``, with at most ``most`` intervals."""
    step = next(
        (step for step in _TIME_AXIS_STEP_SECONDS if end / step <= most), 86400.0 * ceil(end / most / 86400)
    )
    return [step * index for index in range(int(end / step + 1e-9) + 1)]


def compute_numeric_axis_ticks(end: float, most: int) -> list[float]:
    unit = 10.0 ** floor(log10(end / most))
    step = next(unit * factor for factor in (1, 2, 5, 10) if end / (unit * factor) <= most)
    return [step * index for index in range(int(end / step + 1e-9) + 1)]


def draw_stacked_chart(series: Series, scale: ChartScale, palette: str = "c") -> str:
    """Draws a stacked area chart with the first series at the bottom. ``palette`` is the prefix of the CSS
    color classes: the default "c" includes warning colors, and "l" does not.
    """
    base = [0.0] * max(map(len, series.values()), default=0)
    shapes = []
    for index, values in enumerate(series.values()):
        upper = [low + value for low, value in zip(base, values, strict=True)]
        if any(values):
            edge = f"M{_build_step_function_svg_path(upper, scale)}L{_build_step_function_svg_path(base, scale, backwards=True)}Z"
            shapes.append(f'<path class="area {palette}{index % _PALETTE_SIZE}" d="{edge}"/>')
        base = upper
    return _draw_legend(
        [
            (f"{palette}{index % _PALETTE_SIZE}", name)
            for index, name in enumerate(series)
            if any(series[name])
        ]
    ) + _draw_chart("".join(shapes), series, scale)


def draw_line_chart(series: SparseSeries, scale: ChartScale) -> str:
    shapes = [
        f'<path class="line l{index}" d="{"".join(_iter_line_segments(values, scale))}"/>'
        for index, values in enumerate(series.values())
        if values
    ]
    return _draw_legend([(f"l{index}", name) for index, name in enumerate(series)]) + _draw_chart(
        "".join(shapes), series, scale
    )


def _iter_line_segments(values: Sequence[float | None], scale: ChartScale) -> Iterator[str]:
    for _, periods in groupby(range(len(values)), key=lambda index: values[index] is None):
        indexes = list(periods)
        if known := [value for index in indexes if (value := values[index]) is not None]:
            yield f"M{_build_step_function_svg_path(known, scale, first=indexes[0])}"


def draw_replica_sparkline(ready: Sequence[float], desired: Sequence[float], scale: ChartScale) -> str:
    """Draws a sparkline for a table cell. Replicas that are desired but not ready appear in the warning color."""
    areas = [
        f'<path class="area {colour}" d="M{_build_step_function_svg_path(values, scale)}V{scale.y_coordinate(0):.1f}H{MARGIN_LEFT}Z"/>'
        for colour, values in (("c1", desired), ("c0", ready))
        if values
    ]
    box = f"{MARGIN_LEFT} {MARGIN_TOP} {WIDTH - MARGIN_LEFT - MARGIN_RIGHT} {HEIGHT - MARGIN_TOP - MARGIN_BOTTOM}"
    return f'<svg viewBox="{box}" preserveAspectRatio="none" role="img">{"".join(areas)}</svg>'


def _draw_legend(entries: Sequence[tuple[str, str]]) -> str:
    """``entries`` are (CSS class, label) pairs."""
    items = [f'<li class="{colour}">{escape(name)}</li>' for colour, name in entries]
    return f"<ul>{''.join(items)}</ul>"


def _build_step_function_svg_path(
    values: Sequence[float], scale: ChartScale, *, backwards: bool = False, first: int = 0
) -> str:
    """Returns SVG path data that draws each value as a horizontal line across its time period. The data
    starts with coordinates, so the caller must prepend the SVG command ``M`` or ``L``. The values begin at the period ``first``.
    """
    ends = [
        scale.x_coordinate(min(scale.seconds, scale.period * index))
        for index in range(first, first + len(values) + 1)
    ]
    steps = list(zip(ends, ends[1:], map(scale.y_coordinate, values), strict=False))
    if backwards:
        steps = [(end, begin, y) for begin, end, y in reversed(steps)]
    path, last = [f"{steps[0][0]:.1f} {steps[0][2]:.1f}"], steps[0][2]
    for begin, _, y in steps:
        if y != last:
            path.append(f"H{begin:.1f}V{y:.1f}")
            last = y
    return "".join([*path, f"H{steps[-1][1]:.1f}"])


def _draw_chart(shapes: str, series: SparseSeries, scale: ChartScale) -> str:
    """Wraps the shapes in an SVG with axes, outage markers and a tooltip for each period."""
    return (
        f'<svg viewBox="0 0 {WIDTH} {HEIGHT}" role="img">{_draw_outages(scale, HEIGHT, WIDTH)}{"".join(_draw_grid(scale))}'
        f"{shapes}{_draw_time_axis(scale, HEIGHT, WIDTH)}{''.join(_draw_tooltips(series, scale))}</svg>"
    )


def _draw_grid(scale: ChartScale) -> Iterator[str]:
    for value in (time_ticks if scale.text is format_duration else compute_numeric_axis_ticks)(scale.top, 4):
        y = scale.y_coordinate(value)
        yield f'<path class="grid" d="M{MARGIN_LEFT} {y:.1f}H{WIDTH - MARGIN_RIGHT}"/>'
        yield f'<text class="value" x="{MARGIN_LEFT - 6}" y="{y + 4:.1f}">{escape(scale.text(value))}</text>'


def _draw_time_axis(scale: ChartScale, height: int, width: int) -> str:
    most = 8 if width == WIDTH else 14
    if 0 < scale.seconds < 2:  # whole seconds would give one or two labels
        labels = {time: f"{time:.3g}s" for time in compute_numeric_axis_ticks(scale.seconds, most)}
    else:
        labels = {time: format_duration(time) for time in time_ticks(scale.seconds, most)}
    return "".join(
        f'<text class="time" x="{scale.x_coordinate(time, width):.1f}" y="{height - 6}">{label}</text>'
        for time, label in labels.items()
    )


def _draw_outages(scale: ChartScale, height: int, width: int) -> str:
    """Draws SVG markers for a scenario's injected failures and scripted actions, with labels where there is room."""
    drawn, free = [], 0.0
    for each in sorted(scale.outages, key=lambda outage: outage.begin):
        x, end = scale.x_coordinate(each.begin, width), scale.x_coordinate(each.end, width)
        drawn.append(
            f'<rect class="outage" x="{x:.1f}" y="{MARGIN_TOP}" width="{max(end - x, 2):.1f}" height="{height - MARGIN_TOP - MARGIN_BOTTOM}"/>'
        )
        length = 7 * len(each.what)
        left = max(min(x, width - length), 0)
        if left >= free:
            drawn.append(
                f'<text class="event" x="{left:.1f}" y="{MARGIN_TOP - 5}">{escape(each.what)}</text>'
            )
            free = left + length
    return "".join(drawn)


def _draw_tooltips(series: SparseSeries, scale: ChartScale) -> Iterator[str]:
    for index in range(max(map(len, series.values()), default=0)):
        begin, end = scale.period * index, min(scale.seconds, scale.period * (index + 1))
        column = {name: each[index] for name, each in series.items()}
        values = "\n".join(
            [
                f"{name}: {'no samples' if value is None else scale.text(value)}"
                for name, value in column.items()
            ]
        )
        yield (
            f'<rect class="note" x="{scale.x_coordinate(begin):.1f}" y="{MARGIN_TOP}" width="{scale.x_coordinate(end) - scale.x_coordinate(begin):.1f}" '
            f'height="{HEIGHT - MARGIN_TOP - MARGIN_BOTTOM}"><title>{format_duration(begin)}\n{escape(values)}</title></rect>'
        )


def draw_node_heatmap(rows: Sequence[NodeRow], scale: ChartScale, width: int) -> str:
    """Draws a heat map with one row per node, colored by utilization."""
    size = max(2.0, min(16.0, 420 / max(1, len(rows))))
    height = int(MARGIN_TOP + size * len(rows) + MARGIN_BOTTOM)
    paths: dict[str, list[str]] = defaultdict(list)
    texts, zone = [], None
    for number, row in enumerate(rows):
        y = MARGIN_TOP + size * number
        for begin, end, colour in _iter_color_spans(row):
            x, right = (
                scale.x_coordinate(begin * scale.period, width),
                scale.x_coordinate(min(scale.seconds, end * scale.period), width),
            )
            paths[colour].append(f"M{x:.1f} {y:.1f}H{right:.1f}v{size - (size > 8):.1f}H{x:.1f}z")
        if row.zone != zone:
            zone = row.zone
            texts.append(
                f'<text class="value" x="{MARGIN_LEFT - 6}" y="{y + 11:.1f}">{escape(zone[-8:])}</text>'
            )
            if number:
                texts.append(f'<path class="border" d="M0 {y - 0.5:.1f}H{width - MARGIN_RIGHT}"/>')
        names = row.names[0] if len(row.names) == 1 else f"{row.names[0]} to {row.names[-1]}"
        texts.append(
            f'<rect class="note" x="{MARGIN_LEFT}" y="{y:.1f}" width="{width - MARGIN_LEFT - MARGIN_RIGHT}" height="{size:.1f}">'
            f"<title>{escape(names)}</title></rect>"
        )
    drawn = "".join(
        [f'<path class="{colour}" d="{"".join(parts)}"/>' for colour, parts in sorted(paths.items())]
    )
    return f'<svg viewBox="0 0 {width} {height}" role="img">{_draw_outages(scale, height, width)}{drawn}{"".join(texts)}{_draw_time_axis(scale, height, width)}</svg>'


def _iter_color_spans(row: NodeRow) -> Iterator[tuple[int, int, str]]:
    """Yields (start, end, color) for each span of periods with the same color. Periods in which the node does
    not exist are skipped.
    """
    colours = [
        ""
        if not present
        else "down"
        if ready < present / 2
        else f"f{min(UTILIZATION_COLOR_LEVELS, ceil(full / present * UTILIZATION_COLOR_LEVELS - 0.01))}"
        for full, ready, present in zip(
            row.fullness, row.readiness, row.presence or repeat(1.0), strict=False
        )
    ]
    begin = 0
    for index in range(1, len(colours) + 1):
        if index == len(colours) or colours[index] != colours[begin]:
            if colours[begin]:
                yield begin, index, colours[begin]
            begin = index
