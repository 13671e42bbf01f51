"""Renders one or more runs as a single self-contained HTML page. Does no I/O."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from html import escape
from typing import Final

from msgspec import Struct

from kube.simulation.scenario.reporting import charts, verdict
from kube.simulation.scenario.reporting.charts import Scale, Series
from kube.simulation.scenario.reporting.report_style import STYLE
from kube.simulation.scenario.reporting.summary import (
    WORKLOAD_HEADINGS,
    comparison,
    figures,
    remarks,
    title,
    workload_row,
)
from kube.simulation.scenario.reporting.words import count, rate, several, share, span
from kube.simulation.scenario.result import Outage, Result

MARK: Final = '<meta name="generator" content="kube simulate">'
"""Identifies an HTML file as a generated report."""
_MOST_ROWS: Final = 200


class _Kind(Struct, frozen=True):
    """Describes one type of chart in the report."""

    heading: str
    remark: str
    series: Callable[[Result], Series]
    draw: Callable[[Series, Scale], str]
    text: Callable[[float], str]
    """Formats a y-axis value."""


_CHARTS: Final = (
    _Kind("Pods", "by what they are doing", lambda result: result.pods, charts.stacked, count),
    _Kind(
        "Number of nodes",
        "by group",
        lambda result: result.node_counts,
        partial(charts.stacked, palette="l"),
        rate,
    ),
    _Kind(
        "Waiting time",
        "of 95% of the pods, by the time of their creation",
        lambda result: result.wait,
        charts.lines,
        span,
    ),
    _Kind(
        "Requested resources",
        "share of what the schedulable nodes have",
        lambda result: result.requested,
        charts.lines,
        share,
    ),
    _Kind(
        "Scheduling",
        "decisions per second",
        lambda result: {"pods that got a node": result.decisions, "attempts without a node": result.refusals},
        charts.lines,
        rate,
    ),
)


def report(results: Sequence[Result]) -> str:
    """Returns the HTML page. Multiple results are shown side by side with the same scales."""
    names = " and ".join([result.name for result in results])
    return f"""<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
{MARK}
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<meta name="viewport" content="width=device-width">
<title>{escape(names)}</title>
<style>{STYLE}</style>
</head>
<body class="{"one" if len(results) == 1 else "several"}">
{"".join(_page(results))}
</body>
</html>
"""


def _page(results: Sequence[Result]) -> Iterator[str]:
    yield f'<header class="columns">{_each(results, _heading)}</header>'
    yield f'<section class="columns">{_each(results, _verdict)}</section>'
    if len(results) == 1:
        yield f'<section class="columns">{_each(results, _figures)}</section>'
    else:
        yield f'<section class="columns"><figure><h2>Comparison</h2>{_table(*comparison(results))}</figure></section>'
    if any(result.availability for result in results):
        yield f'<section class="columns">{_each(results, lambda result: _replicas(result, results))}</section>'
    yield from _charts(_CHARTS[:2], results)
    yield f'<section class="columns">{_each(results, lambda result: _nodes(result, results))}</section>'
    yield from _charts(_CHARTS[2:], results)
    yield f'<section class="columns one">{_workloads(results)}</section>'
    yield f'<section class="columns">{_each(results, _source)}</section>'


def _charts(kinds: Sequence[_Kind], results: Sequence[Result]) -> Iterator[str]:
    yield '<section class="columns charts">'
    for kind in kinds:
        stacked = kind.draw is not charts.lines
        top = 1.05 * max([_top(kind.series(result), stacked=stacked) for result in results])
        for result in results:
            drawn = kind.draw(kind.series(result), _scale(result, results, top or 1.0, kind))
            yield f"<figure><h2>{kind.heading}</h2><p>{kind.remark}</p>{drawn}</figure>"
    yield "</section>"


def _each(results: Sequence[Result], part: Callable[[Result], str]) -> str:
    return "".join([f"<div>{part(result)}</div>" for result in results])


def _heading(result: Result) -> str:
    lasted = title(result).removeprefix(f"{result.name}: ")
    return f"<h1>{escape(result.name)}</h1><p>{escape(result.description)}</p><p>{escape(lasted)}</p>"


def _verdict(result: Result) -> str:
    checks = [
        f'<p><b class="{each.outcome}">{each.outcome}</b> {escape(f"{each.what}: {each.detail}")}</p>'
        for each in result.expectations
    ]
    notes = f"<h2>What the model leaves out</h2>{_paragraphs(result.notes)}" if result.notes else ""
    return (
        f'<figure class="verdict {"fails" if verdict.problems(result) else "holds"}">'
        f"<h3>{escape(verdict.headline(result))}</h3>{''.join(checks)}"
        f"{_paragraphs(verdict.step_remarks(result))}<div>{notes}</div></figure>"
    )


def _replicas(result: Result, results: Sequence[Result]) -> str:
    """Renders a table with a row and sparkline for each workload, followed by the causes of its gaps."""
    named, rows = verdict.ranked(result), []
    for name, each in named[:_MOST_ROWS]:
        top = max(*each.desired_over_time, *each.ready_over_time, 1, 1)
        chart = charts.replicas(
            each.ready_over_time, each.desired_over_time, _scale(result, results, top, _CHARTS[0])
        )
        rows.append(f"{_table_row('td', verdict.row(name, each)).removesuffix('</tr>')}<td>{chart}</td></tr>")
    more = (
        [f"{several(len(named) - _MOST_ROWS, 'more workload')} fared no worse."] if named[_MOST_ROWS:] else []
    )
    return (
        "<figure><h2>Replicas</h2><p>ready against desired</p>"
        f"<table>{_table_row('th', (*verdict.HEADINGS, 'over time'))}{''.join(rows)}</table>"
        f"{_paragraphs([*more, *verdict.gap_remarks(named[:_MOST_ROWS])])}</figure>"
    )


def _paragraphs(texts: Iterable[str]) -> str:
    return "".join([f"<p>{escape(text)}</p>" for text in texts])


def _figures(result: Result) -> str:
    tiles = [f"<div><dd>{escape(value)}</dd><dt>{escape(name)}</dt></div>" for name, value in figures(result)]
    return f"<dl>{''.join(tiles)}</dl>"


def _top(series: Series, *, stacked: bool) -> float:
    columns = zip(*series.values(), strict=True)
    return max([sum(column) if stacked else max(column) for column in columns], default=0.0)


def _scale(result: Result, results: Sequence[Result], top: float, kind: _Kind) -> Scale:
    steps = [
        Outage(begin=each.begin, end=each.begin, what=each.what) for each in result.steps if not each.node
    ]
    return Scale(
        seconds=max([each.simulated for each in results]),
        period=result.period,
        top=top,
        text=kind.text,
        outages=(*result.outages, *steps),
    )


def _nodes(result: Result, results: Sequence[Result]) -> str:
    scale = _scale(result, results, 1.0, _CHARTS[0])
    width = charts.WIDTH * 2 if len(results) == 1 else charts.WIDTH
    steps = "".join([f'<i class="f{level}"></i>' for level in range(charts.LEVELS + 1)])
    return (
        "<figure><h2>Nodes</h2><p>how much of its scarcest resource the pods of each node request</p>"
        f'<ul><li class="steps">empty {steps} full</li><li class="down">not ready</li></ul>'
        f"{charts.node_map(result.nodes, scale, width)}</figure>"
    )


def _workloads(results: Sequence[Result]) -> str:
    """Renders a single table in which each workload's rows from all runs are adjacent."""
    heads: tuple[str, ...] = WORKLOAD_HEADINGS
    rows: list[tuple[str, ...]] = []
    for name in dict.fromkeys([each.name for result in results for each in result.workloads]):
        for result in results:
            cells = [workload_row(each) for each in result.workloads if each.name == name]
            rows += cells if len(results) == 1 else [(first, result.name, *rest) for first, *rest in cells]
    if len(results) > 1:
        heads = (heads[0], "run", *heads[1:])
    notes = [
        text if len(results) == 1 else f"{result.name}: {text}"
        for result in results
        for text in remarks(result)
    ]
    return f"<figure><h2>Pods by workload</h2>{_table(heads, rows)}{_paragraphs(notes)}</figure>"


def _table(headings: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    return f"<table>{_table_row('th', headings)}{''.join([_table_row('td', row) for row in rows])}</table>"


def _table_row(tag: str, cells: Sequence[str]) -> str:
    return f"<tr>{''.join([f'<{tag}>{escape(cell)}</{tag}>' for cell in cells])}</tr>"


def _source(result: Result) -> str:
    made = f"kube-actors {result.version}, Kubernetes {result.kubernetes_version}, {result.clock} time"
    return (
        f"<details><summary>The scenario</summary><pre>{escape(result.scenario)}</pre></details>"
        f"<footer>{escape(made)}, scheduler: {escape(result.scheduler)}, seed {result.seed}</footer>"
    )
