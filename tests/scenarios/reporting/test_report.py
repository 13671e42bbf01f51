"""The report is one well-formed page that loads nothing, and users' text stays text."""

import re
from html.parser import HTMLParser

import pytest
from msgspec.structs import replace

from kube.scenarios.reporting.charts import (
    ChartScale,
    compute_numeric_axis_ticks,
    draw_line_chart,
    draw_stacked_chart,
    time_ticks,
)
from kube.scenarios.reporting.report import render_html_report
from kube.scenarios.reporting.words import format_number, format_rate, pluralize
from kube.scenarios.result import NodeRow, Outage, ScenarioResult, WaitTimes, WorkloadResult

WAITS = WaitTimes(median=0, p95=90, longest=600)
RESULT = ScenarioResult(
    name="busy",
    description="A busy day",
    scenario="duration: 1m\n",
    seed=1,
    version="0.1.0",
    kubernetes_version="v1",
    scheduler="kube-actors",
    clock="virtual",
    duration=60,
    simulated=30,
    period=10,
    workloads=(
        WorkloadResult(
            name="web",
            created=1200,
            waiting=3,
            succeeded=0,
            failed=0,
            restarts=0,
            disruptions={"PreemptionByScheduler": 2},
            waits=WAITS,
            reason="no room",
            refused=0,
            refusal="",
        ),
    ),
    waits=WAITS,
    pods={"ready": (1, 2, 2), "waiting for a node": (0, 0, 1)},
    wait={"web": (0, 90, 0)},
    decisions=(0.1, 0, 0),
    refusals=(0, 0, 0),
    requested={"cpu": (0.5, 1, 1)},
    nodes=(NodeRow(names=("node-0",), zone="a", fullness=(0.5, 1, 1), readiness=(1, 1, 0)),),
    outages=(Outage(begin=10, end=20, what="zone a"),),
)


class Page(HTMLParser):
    """Checks that every element is closed, and collects the text and all attributes."""

    def __init__(self, text: str) -> None:
        super().__init__()
        self.open: list[str] = []
        self.tags: set[str] = set()
        self.text: list[str] = []
        self.attributes: list[tuple[str, str | None]] = []
        self.feed(text)
        assert self.open == []

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.attributes += attrs
        self.tags.add(tag)
        if tag != "meta":
            self.open.append(tag)

    def handle_startendtag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.attributes += attrs

    def handle_endtag(self, tag: str) -> None:
        assert self.open.pop() == tag

    def handle_data(self, data: str) -> None:
        self.text.append(data)


def test_a_page_for_one_run_and_for_two() -> None:
    one = Page(render_html_report([RESULT]))
    assert {"busy", "1,200", "90s", "A busy day", "duration: 1m\n", "web: 3 pods wait: no room"} <= set(
        one.text
    )
    other = Page(render_html_report([RESULT, replace(RESULT, name="calm")]))
    assert other.text.count("Pods") == 2
    assert "calm" in other.text


def test_a_report_loads_no_external_resources() -> None:
    page = render_html_report([RESULT])
    names = {name for name, _ in Page(page).attributes}
    assert not names & {"src", "href", "xlink:href", "style", "onclick"}
    assert not re.search(r"url\(|@import|https?:", page)


def test_users_text_stays_text() -> None:
    attack = "<script>alert('1')</script>\" onload=x&amp;"
    (workload,), (node,), (outage,) = RESULT.workloads, RESULT.nodes, RESULT.outages
    result = replace(
        RESULT,
        name=attack,
        description=attack,
        scenario=attack,
        workloads=(replace(workload, name=attack, reason=attack, refused=1, refusal=attack),),
        nodes=(replace(node, names=(attack,), zone=attack),),
        outages=(replace(outage, what=attack),),
        requested={attack: (1, 1, 1)},
    )
    page = Page(render_html_report([result]))
    assert "script" not in page.tags
    assert page.text.count(attack) >= 6
    assert "onload" not in {name for name, _ in page.attributes}


def test_chart_shapes_are_flat_within_each_period() -> None:
    scale = ChartScale(seconds=40, period=10, top=4, text=format_number)
    x, y = (
        [f"{scale.x_coordinate(10 * index):.1f}" for index in range(5)],
        [f"{scale.y_coordinate(index):.1f}" for index in range(4)],
    )
    assert f'd="M{x[0]} {y[1]}H{x[1]}V{y[3]}H{x[3]}"' in draw_line_chart({"a": (1, 3, 3)}, scale)
    areas = draw_stacked_chart({"a": (1, 1), "b": (0, 2)}, scale)
    assert f'd="M{x[0]} {y[1]}H{x[1]}V{y[3]}H{x[2]}L{x[2]} {y[1]}H{x[0]}Z"' in areas


@pytest.mark.parametrize(
    ("end", "times"),
    [(60, [0, 10, 20, 30, 40, 50, 60]), (3600, [0, 600, 1200, 1800, 2400, 3000, 3600]), (7 * 86400, None)],
)
def test_time_axis_ticks_are_round(end: float, times: list[float] | None) -> None:
    found = time_ticks(end, 8)
    assert found == (times or [86400 * day for day in range(8)])


@pytest.mark.parametrize(
    ("end", "numbers"), [(3, [0, 1, 2, 3]), (107, [0, 50, 100]), (0.04, [0, 0.01, 0.02, 0.03, 0.04])]
)
def test_numeric_axis_ticks_are_round(end: float, numbers: list[float]) -> None:
    assert compute_numeric_axis_ticks(end, 4) == pytest.approx(numbers)


def test_numbers_are_written_out() -> None:
    assert [format_rate(number) for number in (0, 0.25, 12.5, 1500.0, 20_000.0)] == [
        "0",
        "0.25",
        "12.5",
        "1,500",
        "20,000",
    ]
    assert [pluralize(number, "node") for number in (0, 1, 5000)] == ["0 nodes", "1 node", "5,000 nodes"]
