"""Renders one or more runs as a single self-contained HTML page. Does no I/O."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from html import escape
from typing import Final

from msgspec import Struct

from kube.scenarios.reporting import charts, verdict
from kube.scenarios.reporting.charts import ChartScale, Series
from kube.scenarios.reporting.report_style import STYLE
from kube.scenarios.reporting.summary import (
    MAX_TEXT_ROWS,
    WORKLOAD_HEADINGS,
    build_comparison_table,
    describe_non_availability_problems,
    format_key_figures,
    format_title,
    format_workload_table_row,
    select_eventful_workloads,
)
from kube.scenarios.reporting.unchecked import describe_assumptions, describe_unchecked
from kube.scenarios.reporting.words import (
    format_duration,
    format_number,
    format_percent,
    format_rate,
    pluralize,
)
from kube.scenarios.result import Outage, ScenarioResult

GENERATOR_META_TAG: Final = '<meta name="generator" content="kube simulate">'
"""Identifies an HTML file as a generated report."""
_MAX_ROWS: Final = 200
_MAX_OPEN_NOTES: Final = 3
_MAX_LINES: Final = 6
"""The most series in a chart of workloads. The style sheet has this many colors."""


class _ChartSpec(Struct, frozen=True):
    """Describes one type of chart in the report."""

    heading: str
    remark: str
    series: Callable[[ScenarioResult], Series]
    draw: Callable[[Series, ChartScale], str]
    text: Callable[[float], str]
    """Formats a y-axis value."""


def _select_longest_waits(result: ScenarioResult) -> Series:
    longest = sorted(result.wait, key=lambda name: -max(result.wait[name], default=0))[:_MAX_LINES]
    return {name: values for name, values in result.wait.items() if name in longest}


_CHARTS: Final = (
    _ChartSpec(
        "Pods", "by what they are doing", lambda result: result.pods, charts.draw_stacked_chart, format_number
    ),
    _ChartSpec(
        "Number of nodes",
        "by group",
        lambda result: result.node_counts,
        partial(charts.draw_stacked_chart, palette="l"),
        format_rate,
    ),
    _ChartSpec(
        "Waiting time",
        "of 95% of the pods, by the time of their creation",
        _select_longest_waits,
        charts.draw_line_chart,
        format_duration,
    ),
    _ChartSpec(
        "Requested resources",
        "share of what the schedulable nodes have",
        lambda result: result.requested,
        charts.draw_line_chart,
        format_percent,
    ),
    _ChartSpec(
        "Scheduling",
        "decisions per second",
        lambda result: {"pods that got a node": result.decisions, "attempts without a node": result.refusals},
        charts.draw_line_chart,
        format_rate,
    ),
)


def render_html_report(results: Sequence[ScenarioResult]) -> str:
    """Returns the HTML page. Multiple results are shown side by side with the same scales."""
    names = " and ".join([result.name for result in results])
    return f"""<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
{GENERATOR_META_TAG}
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<meta name="viewport" content="width=device-width">
<title>{escape(names)}</title>
<style>{STYLE}</style>
</head>
<body class="{"one" if len(results) == 1 else "several"}">
{"".join(_render_report_body(results))}
</body>
</html>
"""


def _render_report_body(results: Sequence[ScenarioResult]) -> Iterator[str]:
    yield f'<header class="columns">{_render_div_per_result(results, _render_heading)}</header>'
    yield f'<section class="columns">{_render_div_per_result(results, _render_verdict)}</section>'
    if len(results) == 1:
        yield f'<section class="columns">{_render_div_per_result(results, _render_key_figures)}</section>'
    else:
        yield f'<section class="columns"><figure><h2>Comparison</h2>{_render_table(*build_comparison_table(results))}</figure></section>'
    if any(result.availability for result in results):
        yield f'<section class="columns">{_render_div_per_result(results, lambda result: _render_replica_table(result, results))}</section>'
    loaded = dict.fromkeys(each.name for result in results for each in result.load)
    yield from _render_charts([*map(_build_load_chart, loaded), *_CHARTS[:2]], results)
    yield f'<section class="columns">{_render_div_per_result(results, lambda result: _render_node_heatmap(result, results))}</section>'
    yield from _render_charts(_CHARTS[2:], results)
    yield f'<section class="columns one">{_render_workload_table(results)}</section>'
    yield f'<section class="columns">{_render_div_per_result(results, _render_scenario_source)}</section>'


def _build_load_chart(name: str) -> _ChartSpec:
    def series(result: ScenarioResult) -> Series:
        found = [each for each in result.load if each.name == name]
        return {"capacity of the ready pods": found[0].capacity, "load": found[0].load} if found else {}

    return _ChartSpec(
        "Load against capacity", f"of {escape(name)}, in CPUs", series, charts.draw_line_chart, format_rate
    )


def _render_charts(kinds: Sequence[_ChartSpec], results: Sequence[ScenarioResult]) -> Iterator[str]:
    yield '<section class="columns charts">'
    for kind in kinds:
        stacked = kind.draw is not charts.draw_line_chart
        top = 1.05 * max([_max_series_value(kind.series(result), stacked=stacked) for result in results])
        for result in results:
            drawn = kind.draw(kind.series(result), _build_chart_scale(result, results, top or 1.0, kind))
            yield f"<figure><h2>{kind.heading}</h2><p>{kind.remark}</p>{drawn}</figure>"
    yield "</section>"


def _render_div_per_result(results: Sequence[ScenarioResult], part: Callable[[ScenarioResult], str]) -> str:
    return "".join([f'<div data-name="{escape(each.name)}">{part(each)}</div>' for each in results])


def _render_heading(result: ScenarioResult) -> str:
    lasted = format_title(result).removeprefix(f"{result.name}: ")
    return f"<h1>{escape(result.name)}</h1><p>{escape(result.description)}</p><p>{escape(lasted)}</p>"


def _render_verdict(result: ScenarioResult) -> str:
    checks = [
        f'<p><b class="{each.outcome}">{each.outcome}</b> {escape(f"{each.what}: {each.detail}")}</p>'
        for each in result.expectations
    ]
    notes = (
        f"<details{' open' * (len(result.notes) <= _MAX_OPEN_NOTES)}><summary>What the model leaves out</summary>"
        f"{_render_paragraphs(result.notes)}</details>"
    ) * bool(result.notes)
    return (
        f'<figure class="verdict {result.outcome}">'
        f"<h3>{escape(verdict.format_headline(result))}</h3>{''.join(checks)}"
        f"{_render_paragraphs([*verdict.describe_steps(result), *describe_unchecked(result.ledger)])}"
        f"{_render_paragraphs(describe_assumptions(result.outcome, result.assumptions))}<div>{notes}</div></figure>"
    )


def _render_replica_table(result: ScenarioResult, results: Sequence[ScenarioResult]) -> str:
    """Renders each workload's ready replicas as a sparkline, and lists why replicas were unavailable."""
    named, grouped = verdict.group_expected_gaps(verdict.sort_workloads_by_severity(result))
    calm = [name for name, each in named if not each.gaps]
    if len(calm) > MAX_TEXT_ROWS:
        named = [(name, each) for name, each in named if each.gaps]
        grouped.append(f"{len(calm):,} workloads kept all their replicas ready.")
    rows = []
    for name, each in named[:_MAX_ROWS]:
        top = max(*each.desired_over_time, *each.ready_over_time, 1, 1)
        chart = charts.draw_replica_sparkline(
            each.ready_over_time, each.desired_over_time, _build_chart_scale(result, results, top, _CHARTS[0])
        )
        rows.append(
            f"{_render_table_row('td', verdict.format_availability_row(name, each)).removesuffix('</tr>')}<td>{chart}</td></tr>"
        )
    more = (
        [f"{pluralize(len(named) - _MAX_ROWS, 'more workload')} fared no worse."] if named[_MAX_ROWS:] else []
    )
    return (
        "<figure><h2>Replicas</h2><p>ready against desired</p>"
        f"<table>{_render_table_row('th', (*verdict.HEADINGS, 'over time'))}{''.join(rows)}</table>"
        f"{_render_paragraphs([*more, *grouped, *verdict.describe_availability_gaps(named[:_MAX_ROWS])])}</figure>"
    )


def _render_paragraphs(texts: Iterable[str]) -> str:
    return "".join([f"<p>{escape(text)}</p>" for text in texts])


def _render_key_figures(result: ScenarioResult) -> str:
    tiles = [
        f"<div><dd>{escape(value)}</dd><dt>{escape(name)}</dt></div>"
        for name, value in format_key_figures(result)
    ]
    return f"<dl>{''.join(tiles)}</dl>"


def _max_series_value(series: Series, *, stacked: bool) -> float:
    columns = zip(*series.values(), strict=True)
    return max([sum(column) if stacked else max(column) for column in columns], default=0.0)


def _build_chart_scale(
    result: ScenarioResult, results: Sequence[ScenarioResult], top: float, kind: _ChartSpec
) -> ChartScale:
    steps = [
        Outage(begin=each.begin, end=each.begin, what=each.what) for each in result.steps if not each.node
    ]
    return ChartScale(
        seconds=max([each.simulated for each in results]),
        period=result.period,
        top=top,
        text=kind.text,
        outages=(*result.outages, *steps),
    )


def _render_node_heatmap(result: ScenarioResult, results: Sequence[ScenarioResult]) -> str:
    scale = _build_chart_scale(result, results, 1.0, _CHARTS[0])
    width = charts.WIDTH * 2 if len(results) == 1 else charts.WIDTH
    steps = "".join([f'<i class="f{level}"></i>' for level in range(charts.UTILIZATION_COLOR_LEVELS + 1)])
    return (
        "<figure><h2>Nodes</h2><p>how much of its scarcest resource the pods of each node request</p>"
        f'<ul><li class="steps">empty {steps} full</li><li class="down">not ready</li></ul>'
        f"{charts.draw_node_heatmap(result.nodes, scale, width)}</figure>"
    )


def _render_workload_table(results: Sequence[ScenarioResult]) -> str:
    """Renders a single table in which each workload's rows from all runs are adjacent."""
    heads: tuple[str, ...] = WORKLOAD_HEADINGS
    rows: list[tuple[str, ...]] = []
    for name in dict.fromkeys(
        [each.name for result in results for each in select_eventful_workloads(result)[:_MAX_ROWS]]
    ):
        for result in results:
            cells = [format_workload_table_row(each) for each in result.workloads if each.name == name]
            rows += cells if len(results) == 1 else [(first, result.name, *rest) for first, *rest in cells]
    if len(results) > 1:
        heads = (heads[0], "run", *heads[1:])
    notes = [
        text if len(results) == 1 else f"{result.name}: {text}"
        for result in results
        for text in describe_non_availability_problems(result)
    ]
    return (
        f"<figure><h2>Pods by workload</h2>{_render_table(heads, rows)}{_render_paragraphs(notes)}</figure>"
    )


def _render_table(headings: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    return f"<table>{_render_table_row('th', headings)}{''.join([_render_table_row('td', row) for row in rows])}</table>"


def _render_table_row(tag: str, cells: Sequence[str]) -> str:
    return f"<tr>{''.join([f'<{tag}>{escape(cell)}</{tag}>' for cell in cells])}</tr>"


def _render_scenario_source(result: ScenarioResult) -> str:
    made = f"kube-actors {result.version}, Kubernetes {result.kubernetes_version}, {result.clock} time"
    return (
        f"<details><summary>The scenario</summary><pre>{escape(result.scenario)}</pre></details>"
        f"<footer>{escape(made)}, scheduler: {escape(result.scheduler)}, seed {result.seed}</footer>"
    )
