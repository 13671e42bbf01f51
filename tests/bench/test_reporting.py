"""The tables and pages of ``kube bench run``."""

import pytest
from markdown_it import MarkdownIt

from kube.bench import rows
from kube.bench.definition import Step
from kube.bench.http.load import Sample
from kube.bench.reporting import overview, page
from kube.bench.reporting.report import Report
from kube.bench.reporting.results import Result, Threshold, Timeline
from kube.cli.bench import compare


def build_result(count, step="create", **fields):
    report = Report(Result(benchmark="run/w", rows=[], steps={step: "5 at 2/s"}, **fields))
    measurement = rows.Measurement(sample=Sample(count, 1.0))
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
