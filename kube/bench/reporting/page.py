"""Renders results as one self-contained HTML page, with the charts and the style of `kube simulate`."""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from html import escape
from math import log10

from kube.bench.reporting import busy, overview, sweep_plot
from kube.bench.reporting.results import PERCENTILES, RANKS, Row, RunResult, Timeline, figure
from kube.scenarios.reporting import charts
from kube.scenarios.reporting.report_style import STYLE
from kube.scenarios.result import Outage

TITLES = {"1/s": "Throughput", "/s": "Throughput", "s": "Time", "ms": "Time", "us": "Time"} | dict.fromkeys(
    ("B", "KiB", "MiB", "MB"), "Memory"
)
"""The default title of a chart, by unit."""
UNITS = {"1/s": "per second", "/s": "per second", "s": "seconds", "ms": "milliseconds", "us": "microseconds"}
STEP = 34
"""The height of a row in a chart."""
LEFT = 8
RIGHT = 64
OWN_STYLE = """
.charts { align-items: start; }
header, main > figure { margin-bottom: 16px; }
main + main { margin-top: 40px; }
.bar { fill: var(--own); fill-opacity: 0.45; }
.sample { fill: var(--own); }
svg .label { fill: var(--text); }
main > details { margin-bottom: 8px; overflow-x: auto; }
.wide { grid-column: 1 / -1; }
td:first-child { white-space: normal; }
.facts p { margin-bottom: 4px; overflow-wrap: anywhere; }
.verdict { height: auto; white-space: pre-line; }
.outage { fill: var(--dim); }
svg .event { fill: var(--text) !important; }
.failures .outage { fill: var(--c1); fill-opacity: 0.14; }
.warning { color: var(--c1); }
"""


def page(title: str, results: Sequence[RunResult]) -> str:
    return f"""<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<meta name="viewport" content="width=device-width">
<title>kube bench {escape(title)}</title>
<style>{STYLE}{OWN_STYLE}</style>
</head>
<body class="one">
{"".join(f"<main>{''.join(_section(result))}</main>" for result in results)}
</body>
</html>
"""


def plot(result: RunResult) -> str:
    """Returns a search, a sweep, or else the first bar chart, as an SVG document. It is empty if there is neither."""
    width = charts.WIDTH
    if result.search:
        width = sweep_plot.SEARCH_WIDTH
        drawn, height = sweep_plot.draw_search(result.search)
    elif result.sweep:
        width = sweep_plot.WIDTH
        drawn, height = sweep_plot.draw_sweep(result, result.sweep)
    else:
        times = [row for row in result.rows if row.chart == PERCENTILES and not row.too_few_values]
        (title, unit), rows = next(iter(_grouped(result).items()), (("Time", "ms"), times))
        if len(rows) < 2:
            return ""
        drawn, height = _bars(rows, unit, 26)
        drawn += f'<text class="label" x="{LEFT}" y="16" style="font-size: 14px; font-weight: 600">{escape(title)}</text>'
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height}" width="{width}">\n'
        f'<style>{STYLE}{OWN_STYLE}</style>\n<rect width="100%" height="100%" fill="var(--card)"/>\n{drawn}</svg>\n'
    )


def _section(result: RunResult) -> Iterator[str]:
    if result.steps:
        yield from _run_section(result)
        return
    notes = "".join(f'<p class="warning">{escape(note)}</p>' for note in result.notes)
    yield f"<header><h1>{escape(result.benchmark)}</h1><p>{_prose(result.description)}</p></header>"
    if statements := "".join(f"<p>{escape(line)}</p>" for line in result.statements()):
        yield f"<figure><h2>{'This run is invalid' if result.invalid else 'The run'}</h2><div>{statements}</div></figure>"
    yield f"<figure><h2>Figures</h2>{_table(result.table())}{notes}</figure>"
    yield '<section class="columns charts">'
    for timeline in sorted(result.timelines, key=lambda each: each.unit):
        yield _timeline(timeline, [each for each in result.timelines if each.unit == timeline.unit])
    for title, curves in result.distributions.items():
        yield _distribution(title, curves)
    for (title, unit), rows in _grouped(result).items():
        drawn, height = _bars(rows, unit, 0)
        better = {row.better for row in rows}
        remark = f"{better.pop()} is better" if len(better) == 1 else ""
        yield (
            f"<figure><h2>{escape(title)}</h2><p>{remark}</p>"
            f'<svg viewBox="0 0 {charts.WIDTH} {height}" role="img">{drawn}</svg></figure>'
        )
    yield f"</section>{_settings(result)}"


def _run_section(result: RunResult) -> Iterator[str]:
    outcome, verdict = overview.judge_run(result)
    reasons = "".join(f"<p>{escape(line)}</p>" for line in overview.list_reasons(result))
    warnings = "".join(f'<p class="warning">{escape(line)}</p>' for line in busy.warning(result.machine))
    facts = "".join(
        f"<p><strong>{escape(key)}:</strong> {escape(value)}</p>"
        for key, value in overview.list_facts(result)
    )
    yield f"<header><h1>{escape(result.benchmark)}</h1></header>"
    yield f'<figure class="verdict {outcome}"><h3>{escape(verdict)}</h3>{reasons}{warnings}</figure>'
    if result.sweep and result.rows:
        drawn, height = sweep_plot.draw_sweep(result, result.sweep)
        yield f"<figure><h2>By {escape(result.sweep.option)}</h2><p>line: median, dots: turns</p>"
        yield f'<svg viewBox="0 0 {sweep_plot.WIDTH} {height}" role="img">{drawn}</svg></figure>'
    if result.search:
        drawn, height = sweep_plot.draw_search(result.search)
        yield '<section class="columns charts"><figure><h2>Latency by rate</h2><p>each dot is a trial</p>'
        yield f'<svg viewBox="0 0 {sweep_plot.SEARCH_WIDTH} {height}" role="img">{drawn}</svg></figure>'
        yield f"<figure><h2>Trials</h2>{_table(result.search.table())}</figure></section>"
    timelines = _draw_timelines(result, "")
    width = "" if len(timelines) == 1 else "wide"
    yield f'<section class="columns charts"><figure class="facts {width}">{facts}</figure>{"".join(timelines)}</section>'
    if notes := [each for each in result.notes if each not in busy.warning(result.machine)]:
        yield f'<figure class="facts"><h2>Notes</h2><div>{"".join(f"<p>{escape(each)}</p>" for each in notes)}</div></figure>'
    for step, load in overview.list_sections(result).items():
        if table := overview.build_step_table(result, step):
            chart = _step_chart(result, step)
            yield f'<section class="columns charts"><figure class="{"" if chart else "wide"}"><h2>{escape(step)}</h2><p>{escape(load)}</p>{_table(table)}</figure>'
            yield f"{chart}{''.join(_draw_timelines(result, step))}</section>"
    if result.rows:
        yield f"<details><summary>All figures</summary>{_table(result.table())}</details>"
    yield f"<details><summary>Method</summary><p>{_prose(result.description)}</p></details>{_settings(result)}"


def _name_run(result: RunResult) -> str:
    return "the trial at the limit" if result.search else "the last run"


def _draw_timelines(result: RunResult, step: str) -> list[str]:
    own = [each for each in result.timelines if each.step == step]
    return [
        _timeline(each, [other for other in own if other.unit == each.unit], _name_run(result))
        for each in own
    ]


def _step_chart(result: RunResult, step: str) -> str:
    titles = [each for each in result.distributions if each.rpartition(": ")[0] == step]
    main = [f"{step}: {name}" for name in overview.MAIN_TIMES]
    title = next((each for each in (*main, *titles) if each in titles), None)
    if title is None:
        return ""
    if min(map(len, result.distributions[title].values())) > RANKS.index(80):
        return _distribution(title, result.distributions[title], _name_run(result))
    rows = [row for row in result.rows if row.name.startswith(title) and not row.too_few_values]
    if len(rows) < 2:
        return ""
    drawn, height = _bars(rows, "ms", 0)
    return f'<figure><h2>{escape(title)}</h2><svg viewBox="0 0 {charts.WIDTH} {height}" role="img">{drawn}</svg></figure>'


def _settings(result: RunResult) -> str:
    facts = result.settings | result.machine | result.packages
    listed = "\n".join(f"{name}: {value}" for name, value in facts.items() if value is not None)
    return f"<details><summary>Options, machine and versions</summary><pre>{escape(listed)}</pre></details>"


def _table(table: list[list[str]]) -> str:
    headings, *lines = table
    return f"<table>{_cells('th', headings)}{''.join(_cells('td', line) for line in lines)}</table>"


def _prose(text: str) -> str:
    return re.sub("`(.+?)`", r"<code>\1</code>", escape(text))


def _cells(tag: str, cells: Sequence[str]) -> str:
    return f"<tr>{''.join(f'<{tag}>{escape(cell)}</{tag}>' for cell in cells)}</tr>"


def _grouped(result: RunResult) -> dict[tuple[str, str], list[Row]]:
    """Groups the rows by chart title and unit. A single bar would say no more than the table, and is left out."""
    groups: dict[tuple[str, str], list[Row]] = defaultdict(list)
    for row in result.rows:
        if row.chart != PERCENTILES:
            groups[row.chart or TITLES.get(row.unit, row.name.strip()), row.unit].append(row)
    return {key: rows for key, rows in groups.items() if len(rows) > 1}


def _timeline(timeline: Timeline, alike: list[Timeline], run: str = "") -> str:
    """The timelines that are ``alike`` share their scales."""
    values = [series for each in alike for series in each.series.values()]
    if timeline.is_stacked:
        values = [list(map(sum, zip(*each.series.values(), strict=True))) for each in alike]
    marks = [Outage(begin=at, end=at, what=step) for step, at in timeline.marks.items()]
    marks += [Outage(begin=each.begin, end=each.end, what=each.what) for each in timeline.failures]
    scale = charts.ChartScale(
        seconds=max(each.period * len(series) for each in alike for series in each.series.values()),
        period=timeline.period,
        top=1.05 * max(map(max, values)) or 1.0,
        text=figure,
        outages=tuple(marks),
    )
    if timeline.is_stacked:
        drawn = charts.draw_stacked_chart(timeline.series, scale, "l")
    elif timeline.unit == "milliseconds":  # a duration of 0 stands for a period without samples
        with_gaps = {name: [each or None for each in series] for name, series in timeline.series.items()}
        drawn = charts.draw_line_chart(with_gaps, scale)
    else:
        drawn = charts.draw_line_chart(timeline.series, scale)
    if timeline.failures:
        # The chart leaves out a label that would overlap another.
        caption = "; ".join(f"{each.what} at {each.begin:.1f} s" for each in timeline.failures)
        drawn = f'<div class="failures">{drawn}</div><figcaption>{escape(caption)}</figcaption>'
    period = f"{figure(scale.seconds)} s" + (f", in {run}" if run else "")
    return f"<figure><h2>{escape(timeline.title)}</h2><p>{escape(timeline.unit)} over {period}</p>{drawn}</figure>"


def _distribution(title: str, curves: dict[str, list[float]], run: str = "the last run") -> str:
    """Draws latency by percentile. Each further nine gets the same width, so that the tail is visible."""
    top = 1.05 * max(max(values, default=0) for values in curves.values()) or 1.0
    last = RANKS[min(max(2, *map(len, curves.values())), len(RANKS)) - 1]
    scale = charts.ChartScale(seconds=-1.02 * log10(1 - last / 100), period=1, top=top, text=figure)

    def x(rank: float) -> float:
        return round(scale.x_coordinate(-log10(1 - rank / 100)), 1)

    shapes = [
        f'<text class="time" x="{x(rank)}" y="{charts.HEIGHT - 6}">p{rank}</text>'
        for rank in sorted({50, 90, 99, last})
        if rank <= last
    ]
    for tick in charts.compute_numeric_axis_ticks(top, 4):
        y = scale.y_coordinate(tick)
        shapes.append(f'<path class="grid" d="M{x(0)} {y:.1f}H{x(last)}"/>')
        shapes.append(f'<text class="value" x="{x(0) - 6}" y="{y + 4:.1f}">{figure(tick)}</text>')
    legend = ""
    for side, values in curves.items():
        colour = "l1" if side == "before" else "l0"
        points = (
            f"{x(rank)} {scale.y_coordinate(value):.1f}" for rank, value in zip(RANKS, values, strict=False)
        )
        shapes.append(f'<path class="line {colour}" d="M{"L".join(points)}"/>')
        if side:
            legend += f'<li class="{colour}">{escape(side)}</li>'
    return (
        f"<figure><h2>{escape(title)}</h2><p>milliseconds, in {run}</p><ul>{legend}</ul>"
        f'<svg viewBox="0 0 {charts.WIDTH} {charts.HEIGHT}" role="img">{"".join(shapes)}</svg></figure>'
    )


def _bars(rows: Sequence[Row], unit: str, top: int) -> tuple[str, int]:
    """Draws a bar per median and a dot per sample, on one axis. Also returns the height."""
    end = max(max(*row.samples, 0) for row in rows) or 1.0
    bottom = top + STEP * len(rows) + 4

    def x(value: float) -> float:
        return round(LEFT + (charts.WIDTH - LEFT - RIGHT) * max(0.0, value) / end, 1)

    shapes = [
        f'<path class="grid" d="M{x(tick)} {top + 16}V{bottom}"/>'
        f'<text class="time" x="{x(tick)}" y="{bottom + 13}">{figure(tick)}</text>'
        for tick in charts.compute_numeric_axis_ticks(end, 6)
    ]
    for number, row in enumerate(rows):
        y = top + STEP * number + 20
        dots = "".join(f'<circle class="sample" cx="{x(each)}" cy="{y + 6}" r="2"/>' for each in row.samples)
        shapes.append(
            f'<g class="l{row.side}"><text class="label" x="{LEFT}" y="{y - 4}">{escape(row.mark(row.name.strip()))}</text>'
            f'<rect class="bar" x="{LEFT}" y="{y}" width="{x(row.median) - LEFT:.1f}" height="12"/>{dots}'
            f'<text class="label value" x="{charts.WIDTH - 4}" y="{y + 10}">{figure(row.median)}</text></g>'
        )
    axis = f"{UNITS.get(unit, unit)} (bar: median, dots: runs)"
    shapes.append(f'<text class="time" x="{x(end / 2)}" y="{bottom + 29}">{escape(axis)}</text>')
    return "\n".join(shapes), bottom + 36
