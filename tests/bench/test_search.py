"""The search for the highest rate, on a model of a queue and on a scripted cluster."""

from array import array
from collections import Counter
from xml.etree import ElementTree as ET

import pytest

from kube.apimachinery.config_files import ConfigFileError
from kube.bench import search
from kube.bench.http.load import Sample
from kube.bench.inputs.plan import Plan
from kube.bench.reporting import overview, page
from kube.bench.reporting.results import percentile
from kube.bench.rows import Costs, Measurement
from tests.bench.manifests import obj, patch_step, save, save_steps
from tests.bench.running.test_steps import PAGE, READY, SECRET
from tests.bench.test_run import process, run  # noqa: F401  # a fixture


def queue(rate, seconds, capacity, delay=0.0, answer=0.001, late=0.0, **fields):
    """One worker serves the copies in their order, and each then takes ``delay`` more."""
    measurement = Measurement(**{"costs": Costs(Counter(), 0, 0), "sample": Sample(server=0.0)} | fields)
    free = 0.0
    for number in range(max(round(rate * seconds), 1)):
        free = max(free, number / rate) + 1 / capacity
        measurement.due.append(number / rate)
        measurement.ended.append(free + delay)
    measurement.times["create latency"].append(answer)
    measurement.lateness = array("d", [late])
    return measurement


def judge(rate, seconds, limit, measurement):
    tail = percentile([end - due for due, end in zip(measurement.due, measurement.ended, strict=True)], 99)
    return search.judge_trial(rate, seconds, 1e3 * tail, measurement, is_met=tail <= limit)


def find_limit(capacity, limit=2, delay=0.0, disturbed=None):
    """Returns both last trials, and the seconds of all. The trial with the number ``disturbed`` pauses for 3 s."""
    trials = search.choose_trials(limit)
    rate, seconds = next(trials)
    total = 0
    for number in range(30):
        measurement = queue(rate, seconds, capacity, delay + (3 if number == disturbed else 0))
        total += max(measurement.ended)
        try:
            rate, seconds = trials.send(judge(rate, seconds, limit, measurement))
        except StopIteration as end:
            return *end.value, total
    raise AssertionError("the search does not end")


@pytest.mark.parametrize(("limit", "delay"), [(2, 0), (2, 1.2), (30, 0), (30, 20)])
@pytest.mark.parametrize("capacity", [2, 9, 20, 37, 200, 650])
def test_the_limit_is_within_a_tenth_of_the_capacity_whatever_the_threshold(capacity, limit, delay):
    passed, failed, _ = find_limit(capacity, limit, delay)
    assert passed.rate == pytest.approx(capacity, rel=0.1)
    assert (failed.bottleneck, failed.is_lower_bound) == (search.OPERATOR, False)


@pytest.mark.parametrize("capacity", [20, 200])
def test_a_search_loads_the_operator_for_less_than_a_minute_and_a_half(capacity):
    assert find_limit(capacity)[2] < 90


@pytest.mark.parametrize("disturbed", range(7))
def test_one_pause_of_the_machine_does_not_change_the_limit(disturbed):
    assert find_limit(200, disturbed=disturbed)[0].rate == pytest.approx(200, rel=0.1)


def test_a_threshold_below_the_time_of_a_single_copy_has_no_rate():
    passed, failed, _ = find_limit(200, delay=3)
    assert search.describe_limit(passed, failed).startswith("none. At 0.5/s, the operator")


@pytest.mark.parametrize(
    ("fields", "bottleneck", "is_lower_bound"),
    [
        ({}, search.OPERATOR, False),
        ({"operator_running": 0.95}, search.OPERATOR, False),
        ({"operator_running": 0.2, "operator_queued": 0.3, "server_demand": 0.6}, search.OPERATOR, False),
        ({"operator_running": 0.65, "operator_queued": 0.3}, search.OPERATOR, True),
        ({"proxy_demand": 0.9}, search.PROXY, True),
        ({"proxy_demand": 0.5, "proxy_delay": 0.3}, "the operator or its proxy", True),
        ({"has_seen_pods": True}, search.OPERATOR, False),
        ({"has_seen_pods": True, "sample": Sample()}, "the operator or the cluster", True),
        ({"server_demand": 0.92}, search.OPERATOR, True),
        ({"server_demand": 0.92, "answer": 2}, search.CLUSTER, True),
        ({"server_demand": 0.99}, search.CLUSTER, True),
        ({"answer": 8}, search.CLUSTER, True),
        ({"costs": None}, search.CLUSTER, True),
        ({"answer": 8, "late": 8}, search.GENERATOR, True),
        ({"is_generator_overloaded": True, "server_demand": 1}, search.GENERATOR, True),
    ],
)
def test_the_bottleneck_follows_from_where_the_time_went(fields, bottleneck, is_lower_bound):
    failed = judge(40, 10, 2, queue(40, 10, 20, **fields))
    passed = judge(19, 10, 2, queue(19, 10, 20))
    assert (failed.bottleneck, failed.is_lower_bound) == (bottleneck, is_lower_bound)
    assert ("only a lower bound" in search.describe_limit(passed, failed)) == is_lower_bound


@pytest.mark.parametrize(
    "fields",
    [{"server_demand": 0.99, "server_queued": 0.6}, {"operator_running": 0.4, "operator_queued": 0.55}],
)
def test_a_starved_machine_gives_no_verdict(fields):
    failed = judge(40, 10, 2, queue(40, 10, 20, **fields))
    for passed in (judge(19, 10, 2, queue(19, 10, 20)), None):
        assert search.describe_limit(passed, failed).startswith("no verdict. At 40/s, the machine")


@pytest.mark.parametrize(("rate", "limit"), [(19, "19/s."), (20.8, "20/s.")])
def test_the_limit_is_no_more_than_was_served(rate, limit):
    passed = judge(rate, 10, 2, queue(rate, 10, 20))
    assert not passed.failure
    assert search.describe_limit(passed, judge(40, 10, 2, queue(40, 10, 20))).startswith(limit)


def test_a_pause_of_the_server_is_not_blamed_for_the_operators_backlog():
    measurement = queue(22, 10, 20)
    measurement.times["create latency"].extend([0.001] * 90 + [0.9] * 10)
    assert judge(22, 10, 2, measurement).bottleneck == search.OPERATOR


def test_without_an_operator_the_search_finds_the_clusters_limit_and_plots_it(fake):
    """A controller of the cluster makes five copies ready in each second."""
    free = [0.0]

    def react(change, tree):
        if change == "ADDED" and tree.get("kind") == "Page":
            free[0] = max(free[0], fake.now) + 1 / 5
            fake.put(
                obj("Page", tree["metadata"]["name"], tree["metadata"]) | READY, after=free[0] - fake.now
            )

    fake.on_change = lambda change, tree: react(change, tree | {"metadata": select_name(tree)})
    result = run(Plan(save(PAGE), until="Ready", expect=["p99 <= 2s"], is_search=True))
    [limit] = [row for row in result.rows if not row.is_detail and row.name != "server: peak memory"]
    assert (limit.name, limit.median, limit.is_incomplete) == ("limit: rate", pytest.approx(5, rel=0.1), True)
    assert "the cluster was the bottleneck" in overview.render_markdown(result)
    [best] = [each for each in result.search.trials if not each.failure and each.served == limit.median][-1:]
    assert result.steps["create"].endswith(f"at {best.rate:g}/s")
    assert [each.outcome for each in result.check_thresholds()] == ["holds"]
    plot = ET.fromstring(page.plot(result))
    assert len(plot.findall(".//{*}circle")) == len(result.search.trials)
    assert "Latency by rate" in page.page("", [result])


def select_name(tree):
    return {key: tree["metadata"][key] for key in ("name", "namespace")}


def test_the_step_of_the_first_threshold_is_searched_and_later_steps_are_dropped():
    path = save_steps(SECRET, {"churn": "a"}, {"delete": "a"}, count=7)
    plan = Plan(path, expect=["churn: p99 <= 1s", "max <= 9s"], is_search=True)
    assert [(each.name, each.total) for each in plan.build_trial(4, 10).steps] == [
        ("create", 7),
        ("churn", 40),
    ]
    assert [each.row for each in plan.thresholds] == [
        "churn: copy ready p99",
        "create: copy ready max",
        "churn: copy ready max",
    ]


@pytest.mark.parametrize(
    ("expect", "message"),
    [
        ("throughput >= 5/s", "needs a threshold such as"),
        ("delete: p99 <= 1s", "repeats only create"),
        ("patch: p99 <= 1s", "a patch with"),
    ],
)
def test_a_search_is_refused_if_its_load_could_not_be_sustained_or_judged(expect, message):
    with pytest.raises(ConfigFileError, match=message):
        Plan(save_steps(SECRET, patch_step(type="a"), {"delete": "a"}), expect=[expect], is_search=True)
