"""The tables and pages of ``kube bench run``."""

import re
from array import array

import pytest
from markdown_it import MarkdownIt
from msgspec.structs import replace

from kube.bench import rows
from kube.bench.definition import Step
from kube.bench.http.load import Sample
from kube.bench.reporting import busy, compare, overview, page
from kube.bench.reporting.report import Report
from kube.bench.reporting.results import Check, Row, RunResult, Sweep, Threshold, Timeline
from kube.bench.running.monitor import build_step_timelines


def build_result(count, step="create", **fields):
    report = Report(RunResult(benchmark="run/w", rows=[], steps={step: "5 at 2/s"}, **fields))
    measurement = rows.Measurement(sample=Sample(count, 1.0), pod_seconds=1.0)
    for name in ("request to pod ready", "pod ready"):
        measurement.times[name].extend(range(1, count + 1))
    rows.add_rows(report, Step(name=step, create="a", rate=2), measurement)
    report.result.summary = rows.summarize(report.result.rows)
    report.result.checks = report.result.check_thresholds()
    return report.result


@pytest.mark.parametrize(
    ("count", "shown"), [(1, ""), (19, "p50"), (20, "p50 p95"), (99, "p50 p95"), (100, "p50 p95 p99")]
)
def test_only_percentiles_that_the_sample_supports_are_shown(count, shown):
    html = page.page("w", [build_result(count)])
    assert [each for each in ("p50", "p95", "p99", "p99.9") if each in html] == shown.split()


def test_a_comparison_judges_the_time_from_the_request():
    lines = compare.compare(build_result(50), build_result(50)).summary
    assert [line[0] for line in lines if "ready" in line[0]] == [
        "create: request to pod ready p50",
        "create: request to pod ready max",
    ]


def test_the_verdict_the_nodes_and_the_marked_timeline_come_before_any_table():
    result = build_result(
        5,
        facts={"Nodes": "3 simulated"},
        thresholds=[Threshold("create: pod ready p99", 4500, False)],
        timelines=[Timeline("Pods", "pods", 1, {"ready": [1, 2]}, True, {"create": 0})],
    )
    top, _, rest = page.page("w", [result]).partition("<table>")
    for text in ("1 of 1 failed", "judged by the maximum", "3 simulated", ">create</text>"):
        assert text in top
    assert rest.count("<svg") == 1


def test_users_text_stays_text():
    text = "<img src=x> | [a](b) *c* `d`\n# e"
    result = build_result(5, text, facts={"Description": text}, notes=[text])
    rendered = MarkdownIt().enable("table").render(overview.render_markdown(result))
    assert rendered.count("&lt;img src=x&gt; | [a](b) *c* `d` # e") == 3
    assert "<img" not in page.page("w", [result])


def list_headings(result):
    return re.findall("<(?:h2|summary)>(.*?)<", page.page("w", [result]))


@pytest.mark.parametrize(
    ("verb", "is_watched", "times"),
    [
        ("create", True, "copy ready, watch lag, create latency"),
        ("delete", True, "copy gone, delete latency"),
        ("churn", True, "copy gone, copy ready, watch lag, delete latency, create latency"),
        ("churn", False, "delete latency, create latency"),
    ],
)
def test_a_step_has_only_the_rows_that_it_can_measure(verb, is_watched, times):
    names = rows.list_possible_rows(Step(**{verb: "a"}), is_watched=is_watched, may_start_pods=False)
    assert ", ".join(each.removesuffix(" max") for each in names if each.endswith(" max")) == times


@pytest.mark.parametrize(
    ("load", "judged"),
    [
        ({}, ["copy ready"]),
        ({"connections": 1}, ["create latency"]),
        ({"rate": 1}, ["copy ready", "create latency"]),
    ],
)
def test_the_load_decides_which_times_are_judged(load, judged):
    report = Report(RunResult(benchmark="b", rows=[]))
    measurement = rows.Measurement(sample=Sample(1, 1.0), notes=["late", "late"])
    for name in ("copy ready", "create latency"):
        measurement.times[name].append(1)
    rows.add_rows(report, Step(name="s", create="a", **load), measurement)
    rows.add_notes(report, Step(name="s", create="a", **load), measurement)
    assert [row.name for row in report.result.rows if not row.is_detail] == [
        "s: throughput",
        *(f"s: {each} max" for each in judged),
    ]
    assert report.result.notes == ["s: late"]


def test_a_threshold_is_checked_only_against_a_valid_measurement():
    result = RunResult(
        benchmark="b", rows=[Row("a", "ms", [1])], thresholds=[Threshold(name, 2, False) for name in "ab"]
    )
    assert result.check_thresholds() == [
        Check("holds", "a is 1 ms, and must be at most 2 ms"),
        Check("not checked", "b has no valid measurement"),
    ]
    assert replace(result, invalid=["why"]).check_thresholds()[0].outcome == "not checked"


@pytest.mark.parametrize(
    ("fields", "verdict"),
    [
        ({}, ("holds", "The run is valid. It has no thresholds")),
        ({"invalid": ["why"]}, ("unchecked", "This run is invalid")),
        ({"checks": [Check("fails", "")]}, ("fails", "Thresholds: 1 of 1 failed")),
        ({"summary": [["", "verdict"], ["a", "worse"], ["b", ""]]}, ("fails", "Compared rows: 1 of 1 worse")),
    ],
)
def test_the_verdict_counts_thresholds_and_judged_rows(fields, verdict):
    assert overview.judge_run(RunResult(benchmark="b", rows=[], **fields)) == verdict


def test_a_steps_table_has_a_detail_only_if_it_has_changed():
    summary = [
        ["", "p99", "verdict"],
        ["a: watch lag", "", "worse"],
        ["a: pod ready", "", "noise"],
        ["b: x", "1", ""],
    ]
    result = RunResult(benchmark="b", rows=[], summary=summary)
    assert overview.build_step_table(result, "a") == [["", "verdict"], ["watch lag", "worse"]]
    assert overview.render_markdown(result).startswith("|  | p99 | verdict |")


def test_an_invalid_run_has_no_empty_sections_and_one_warning():
    machine = {"busy": 0.5, "load": None}
    result = RunResult(
        benchmark="b",
        rows=[],
        steps={"a": "1"},
        invalid=["why"],
        machine=machine,
        notes=busy.warning(machine),
    )
    assert list_headings(result) == ["Method", "Options, machine and versions"]
    assert "load: None" not in page.page("w", [result])
    assert "##" not in overview.render_markdown(result)


@pytest.mark.parametrize(("count", "bars", "curves"), [(2, 2, 0), (5, 0, 1)])
def test_a_few_values_are_drawn_as_bars_and_more_as_a_curve(count, bars, curves):
    html = page.page("w", [build_result(count)])
    assert (html.count('class="bar"'), html.count('class="line'), html.count("<li ")) == (bars, curves, 0)


@pytest.mark.parametrize(
    "distributions", [{"other: copy ready": {"": [1] * 10}}, {"create: copy ready": {"": [1]}}]
)
def test_a_step_without_times_of_its_own_has_no_chart(distributions):
    assert "<svg" not in page.page("w", [replace(build_result(5), distributions=distributions)])


def test_a_page_without_steps_draws_percentiles_only_as_distributions():
    assert {"The run", "Percentiles"}.isdisjoint(list_headings(replace(build_result(5), steps={})))


def test_the_scale_of_lines_depends_neither_on_their_sum_nor_on_other_units():
    def read_axis(*timelines):
        html = page.page("w", [RunResult(benchmark="b", rows=[], timelines=list(timelines))])
        return re.findall('class="value".*?>(.*?)<', html.partition("</svg>")[0])

    one, two = (Timeline("Memory", "MB", 1, {name: [5, 10] for name in names}) for names in ("a", "ab"))
    assert read_axis(one) == read_axis(two, Timeline("Time", "s", 1, {"a": [1, 900]})) != []


def test_a_period_without_copies_is_a_gap_in_the_chart_that_is_named_like_its_row():
    measurement = rows.Measurement(due=array("d", [0, 9]), ended=array("d", [0.5, 10]))
    measurement.times["copy ready"].extend([0.5, 1])
    _, times = build_step_timelines("create", measurement)
    # Scripts call max and sum on the stored values, so they stay numbers.
    assert (times.title, times.series["max"]) == ("create: copy ready", [500, *[0] * 8, 1000])
    drawn = page.page("w", [RunResult(benchmark="b", rows=[], timelines=[times])])
    assert [each.count("M") for each in re.findall(r'class="line l\d" d="([^"]*)"', drawn)] == [2, 2]
    assert "max: no samples" in drawn


def test_a_sweeps_label_stands_at_its_median_and_an_invalid_value_is_a_gap():
    sweep = Sweep("count", ["1", "2", "3"])
    values = [Row(f"a: throughput, count={count}", "1/s", [count, 10 * count, 90]) for count in (1, 3)]
    drawn = page.plot(RunResult(benchmark="b", rows=values, steps={"a": ""}, sweep=sweep))
    points = re.findall(r"M([\d.]+) ([\d.]+)", re.search(r'class="line" d="([^"]*)"', drawn)[1])
    assert re.findall(r'class="label time" x="([^"]*)" y="([^"]*)"', drawn) == points
