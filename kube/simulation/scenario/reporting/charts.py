"""Draws measurements over time as SVG: lines, stacked areas and a map of rows. Pure.

Colours are classes, so the page's style sheet decides them, for light and dark.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from html import escape
from itertools import repeat
from math import ceil, floor, log10
from typing import Final

from msgspec import Struct

from kube.simulation.scenario.reporting.words import span
from kube.simulation.scenario.result import NodeRow, Outage

WIDTH: Final = 560
HEIGHT: Final = 210
LEFT: Final = 46
RIGHT: Final = 16
TOP: Final = 18
BOTTOM: Final = 22
LEVELS: Final = 8
"""The number of colours between an empty and a full node."""
_AREAS: Final = 6
"""The number of colours of the palette ``l``."""

Series = Mapping[str, Sequence[float]]
"""The values of each period, by what they are called."""

_TIMES: Final = tuple(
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


class Scale(Struct, frozen=True, kw_only=True):
    """What the axes of a chart show. Charts that are compared have the same one."""

    seconds: float
    period: float
    top: float
    """The highest value."""
    text: Callable[[float], str]
    """Writes a value."""
    outages: tuple[Outage, ...] = ()

    def x(self, seconds: float, width: int = WIDTH) -> float:
        return LEFT + (width - LEFT - RIGHT) * seconds / self.seconds

    def y(self, value: float) -> float:
        return HEIGHT - BOTTOM - (HEIGHT - TOP - BOTTOM) * min(1.0, value / self.top)


def round_times(end: float, most: int) -> list[float]:
    """At most ``most`` round times up to ``end``, with equal distances."""
    step = next((step for step in _TIMES if end / step <= most), 86400.0 * ceil(end / most / 86400))
    return [step * index for index in range(int(end / step + 1e-9) + 1)]


def round_numbers(end: float, most: int) -> list[float]:
    unit = 10.0 ** floor(log10(end / most))
    step = next(unit * factor for factor in (1, 2, 5, 10) if end / (unit * factor) <= most)
    return [step * index for index in range(int(end / step + 1e-9) + 1)]


def stacked(series: Series, scale: Scale, palette: str = "c") -> str:
    """Areas on top of each other, the first one at the bottom. The palette ``l`` has no warning colours."""
    base = [0.0] * max(map(len, series.values()), default=0)
    shapes = []
    for index, values in enumerate(series.values()):
        upper = [low + value for low, value in zip(base, values, strict=True)]
        if any(values):
            edge = f"M{_steps(upper, scale)}L{_steps(base, scale, backwards=True)}Z"
            shapes.append(f'<path class="area {palette}{index % _AREAS}" d="{edge}"/>')
        base = upper
    return _legend(
        [(f"{palette}{index % _AREAS}", name) for index, name in enumerate(series) if any(series[name])]
    ) + _chart("".join(shapes), series, scale)


def lines(series: Series, scale: Scale) -> str:
    shapes = [
        f'<path class="line l{index}" d="M{_steps(values, scale)}"/>'
        for index, values in enumerate(series.values())
        if values
    ]
    return _legend([(f"l{index}", name) for index, name in enumerate(series)]) + _chart(
        "".join(shapes), series, scale
    )


def replicas(ready: Sequence[float], desired: Sequence[float], scale: Scale) -> str:
    """A chart without axes for a cell of a table. What is desired but not ready shows in the colour of a warning."""
    areas = [
        f'<path class="area {colour}" d="M{_steps(values, scale)}V{scale.y(0):.1f}H{LEFT}Z"/>'
        for colour, values in (("c1", desired), ("c0", ready))
        if values
    ]
    box = f"{LEFT} {TOP} {WIDTH - LEFT - RIGHT} {HEIGHT - TOP - BOTTOM}"
    return f'<svg viewBox="{box}" preserveAspectRatio="none" role="img">{"".join(areas)}</svg>'


def _legend(entries: Sequence[tuple[str, str]]) -> str:
    """``entries`` are classes and names."""
    items = [f'<li class="{colour}">{escape(name)}</li>' for colour, name in entries]
    return f"<ul>{''.join(items)}</ul>"


def _steps(values: Sequence[float], scale: Scale, *, backwards: bool = False) -> str:
    """A path that is level in each period. It begins with coordinates, without a command."""
    ends = [scale.x(min(scale.seconds, scale.period * index)) for index in range(len(values) + 1)]
    steps = list(zip(ends, ends[1:], map(scale.y, values), strict=False))
    if backwards:
        steps = [(end, begin, y) for begin, end, y in reversed(steps)]
    path, last = [f"{steps[0][0]:.1f} {steps[0][2]:.1f}"], steps[0][2]
    for begin, _, y in steps:
        if y != last:
            path.append(f"H{begin:.1f}V{y:.1f}")
            last = y
    return "".join([*path, f"H{steps[-1][1]:.1f}"])


def _chart(shapes: str, series: Series, scale: Scale) -> str:
    """The shapes with axes, outages and a text for each period that shows when the mouse is there."""
    return (
        f'<svg viewBox="0 0 {WIDTH} {HEIGHT}" role="img">{_outages(scale, HEIGHT, WIDTH)}{"".join(_grid(scale))}'
        f"{shapes}{_times(scale, HEIGHT, WIDTH)}{''.join(_notes(series, scale))}</svg>"
    )


def _grid(scale: Scale) -> Iterator[str]:
    for value in (round_times if scale.text is span else round_numbers)(scale.top, 4):
        y = scale.y(value)
        yield f'<path class="grid" d="M{LEFT} {y:.1f}H{WIDTH - RIGHT}"/>'
        yield f'<text class="value" x="{LEFT - 6}" y="{y + 4:.1f}">{escape(scale.text(value))}</text>'


def _times(scale: Scale, height: int, width: int) -> str:
    return "".join(
        [
            f'<text class="time" x="{scale.x(time, width):.1f}" y="{height - 6}">{span(time)}</text>'
            for time in round_times(scale.seconds, 8 if width == WIDTH else 14)
        ]
    )


def _outages(scale: Scale, height: int, width: int) -> str:
    """The times of failures and steps, with their names where there is room."""
    drawn, free = [], 0.0
    for each in sorted(scale.outages, key=lambda outage: outage.begin):
        x, end = scale.x(each.begin, width), scale.x(each.end, width)
        drawn.append(
            f'<rect class="outage" x="{x:.1f}" y="{TOP}" width="{max(end - x, 2):.1f}" height="{height - TOP - BOTTOM}"/>'
        )
        if x >= free:
            drawn.append(f'<text class="event" x="{x:.1f}" y="{TOP - 5}">{escape(each.what)}</text>')
            free = x + 7 * len(each.what)
    return "".join(drawn)


def _notes(series: Series, scale: Scale) -> Iterator[str]:
    for index in range(max(map(len, series.values()), default=0)):
        begin, end = scale.period * index, min(scale.seconds, scale.period * (index + 1))
        values = "\n".join([f"{name}: {scale.text(each[index])}" for name, each in series.items()])
        yield (
            f'<rect class="note" x="{scale.x(begin):.1f}" y="{TOP}" width="{scale.x(end) - scale.x(begin):.1f}" '
            f'height="{HEIGHT - TOP - BOTTOM}"><title>{span(begin)}\n{escape(values)}</title></rect>'
        )


def node_map(rows: Sequence[NodeRow], scale: Scale, width: int) -> str:
    """A row for each node, whose colour shows how full it is."""
    size = max(2.0, min(16.0, 420 / max(1, len(rows))))
    height = int(TOP + size * len(rows) + BOTTOM)
    paths: dict[str, list[str]] = defaultdict(list)
    texts, zone = [], None
    for number, row in enumerate(rows):
        y = TOP + size * number
        for begin, end, colour in _runs(row):
            x, right = (
                scale.x(begin * scale.period, width),
                scale.x(min(scale.seconds, end * scale.period), width),
            )
            paths[colour].append(f"M{x:.1f} {y:.1f}H{right:.1f}v{size - (size > 8):.1f}H{x:.1f}z")
        if row.zone != zone:
            zone = row.zone
            texts.append(f'<text class="value" x="{LEFT - 6}" y="{y + 11:.1f}">{escape(zone[-8:])}</text>')
            if number:
                texts.append(f'<path class="border" d="M0 {y - 0.5:.1f}H{width - RIGHT}"/>')
        names = row.names[0] if len(row.names) == 1 else f"{row.names[0]} to {row.names[-1]}"
        texts.append(
            f'<rect class="note" x="{LEFT}" y="{y:.1f}" width="{width - LEFT - RIGHT}" height="{size:.1f}">'
            f"<title>{escape(names)}</title></rect>"
        )
    drawn = "".join(
        [f'<path class="{colour}" d="{"".join(parts)}"/>' for colour, parts in sorted(paths.items())]
    )
    return f'<svg viewBox="0 0 {width} {height}" role="img">{_outages(scale, height, width)}{drawn}{"".join(texts)}{_times(scale, height, width)}</svg>'


def _runs(row: NodeRow) -> Iterator[tuple[int, int, str]]:
    """The periods, from and up to, in which a row has the same colour. Nodes that don't exist have none."""
    colours = [
        ""
        if not present
        else "down"
        if ready < present / 2
        else f"f{min(LEVELS, ceil(full / present * LEVELS - 0.01))}"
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
