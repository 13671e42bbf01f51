import re

import pytest
from hypothesis import given
from hypothesis import strategies as st
from prometheus_client import CollectorRegistry, Histogram, generate_latest
from prometheus_client.parser import text_string_to_metric_families

from kube.base.metrics import Metrics


def samples(metrics):
    return {
        (sample.name, tuple(sorted(sample.labels.items()))): sample.value
        for family in text_string_to_metric_families(metrics.render().decode())
        for sample in family.samples
    }


def test_what_was_counted_is_what_is_scraped():
    metrics = Metrics()
    requests = metrics.counter("apiserver_request_total", "Requests", ["verb", "code"])
    requests.get_or_create_series("GET", "200").inc()
    requests.get_or_create_series("GET", "200").inc(2)
    requests.get_or_create_series("POST", "201").inc()
    depth = metrics.gauge("workqueue_depth", "Depth", ["name"]).get_or_create_series("job")
    depth.inc(5)
    depth.dec()
    metrics.gauge("up", "Up").get_or_create_series().set(1)
    metrics.register_callback("nodes", "Nodes", lambda: [(("ready",), 3)], labels=["state"])
    metrics.register_callback("turns_total", "Turns", lambda: [((), 9)], kind="counter")
    assert samples(metrics) == {
        ("apiserver_request_total", (("code", "200"), ("verb", "GET"))): 3,
        ("apiserver_request_total", (("code", "201"), ("verb", "POST"))): 1,
        ("workqueue_depth", (("name", "job"),)): 4,
        ("up", ()): 1,
        ("nodes", (("state", "ready"),)): 3,
        ("turns_total", ()): 9,
    }


def test_a_reading_may_say_when_it_was_measured():
    metrics = Metrics()
    metrics.register_callback(
        "used", "Used", lambda: [(("a",), 2, 1700000000.25), (("b",), 3)], labels=["pod"]
    )
    lines = metrics.render().decode().splitlines()
    assert lines[2:] == ['used{pod="a"} 2.0 1700000000250', 'used{pod="b"} 3.0']


@given(st.lists(st.floats(0, 20, allow_nan=False), max_size=50))
def test_a_histogram_matches_the_prometheus_client(values):
    metrics = Metrics()
    ours = metrics.histogram("h", "H", buckets=(0.5, 1, 2.5, 10)).get_or_create_series()
    registry = CollectorRegistry()
    theirs = Histogram("h", "H", buckets=(0.5, 1, 2.5, 10), registry=registry)
    for value in values:
        ours.observe(value)
        theirs.observe(value)
    upstream = {
        re.sub(r'\.0(?="})', "", line)  # kube-apiserver writes le="1", and alerts select that
        for line in generate_latest(registry).decode().splitlines()
        if not line.startswith("#") and "created" not in line
    }
    assert {line for line in metrics.render().decode().splitlines() if not line.startswith("#")} == upstream
    assert ours.count == len(values)


def test_recent_values_are_counted_before_a_scrape():
    metrics = Metrics()
    histogram = metrics.histogram("h", "H", buckets=(0.5, 1)).get_or_create_series()
    histogram.observe(1.0)
    histogram.recent += [0.5, 8.0, 0.5]
    metrics.collect("test", lambda: histogram.recent.append(0.25))
    for expected in (
        {'h_bucket{le="0.5"} 3.0', "h_count 5.0", "h_sum 10.25"},
        {'h_bucket{le="0.5"} 4.0', "h_count 6.0", "h_sum 10.5"},
    ):
        assert expected <= set(metrics.render().decode().splitlines())


def test_a_name_is_one_family():
    metrics = Metrics()
    family = metrics.counter("a_total", "A", ["x"])
    assert metrics.counter("a_total", "A", ["x"]) is family
    assert family.get_or_create_series("1") is family.get_or_create_series("1")
    with pytest.raises(ValueError, match="already"):
        metrics.counter("a_total", "A", ["y"])
    with pytest.raises(ValueError, match="already"):
        metrics.gauge("a_total", "A", ["x"])
    with pytest.raises(ValueError, match="already"):
        metrics.register_callback("a_total", "A", list)
    with pytest.raises(ValueError, match="labels"):
        family.get_or_create_series("1", "2")


def test_a_gauge_may_be_read_when_it_is_scraped():
    metrics = Metrics()
    depth = metrics.gauge("depth", "Depth", ["name"])
    items = []
    depth.add_callback_series(lambda: len(items), "jobs")
    items.append(1)
    assert samples(metrics) == {("depth", (("name", "jobs"),)): 1}
    items.append(2)
    assert samples(metrics) == {("depth", (("name", "jobs"),)): 2}
    depth.remove("jobs")
    assert samples(metrics) == {}


def test_children_and_families_can_be_forgotten():
    metrics = Metrics()
    family = metrics.gauge("g", "G", ["pod"])
    family.get_or_create_series("a").set(1)
    family.get_or_create_series("b").set(2)
    family.remove("a")
    family.remove("unknown")
    assert samples(metrics) == {("g", (("pod", "b"),)): 2}


def test_a_clusters_metrics_are_its_own():
    first, second = Metrics(), Metrics()
    first.counter("a_total", "A").get_or_create_series().inc()
    second.counter("a_total", "A").get_or_create_series().inc(5)
    assert samples(first) != samples(second)


def test_bounds_ascend():
    with pytest.raises(ValueError, match="ascend"):
        Metrics().histogram("h", "H", buckets=(2, 1))


def test_text_is_escaped():
    metrics = Metrics()
    odd = 'a "quoted" \\ line\nand another'
    metrics.gauge("g", odd, ["pod", "name"]).get_or_create_series(odd, "b").set(float("inf"))
    (family,) = text_string_to_metric_families(metrics.render().decode())
    assert family.documentation == odd
    assert [(sample.labels, sample.value) for sample in family.samples] == [
        ({"name": "b", "pod": odd}, float("inf"))
    ]


def test_a_subject_is_forgotten_in_all_metrics_that_have_its_labels():
    metrics, dropped = Metrics(), []
    requests = metrics.counter("requests_total", "Requests", ["verb", "resource", "group"])
    for labels in (("GET", "a", "x"), ("PUT", "a", "x"), ("GET", "a", "y")):
        requests.get_or_create_series(*labels).inc()
    metrics.gauge("groups", "Groups", ["group"]).get_or_create_series("x").set(1)
    metrics.on_series_removed("test", lambda: dropped.append(True))
    metrics.remove_series(group="x", resource="a")
    assert set(samples(metrics)) == {
        ("requests_total", (("group", "y"), ("resource", "a"), ("verb", "GET"))),
        ("groups", (("group", "x"),)),
    }
    assert dropped == [True]


def test_a_full_metric_says_so_once_and_takes_new_series_when_others_have_gone(caplog):
    metrics = Metrics()
    family = metrics.counter("calls_total", "Calls", ["name"])
    names = [letter * 3_000_000 for letter in "abcd"]
    for name in names:
        family.get_or_create_series(name).inc()
    assert [labels[0][0] for labels, _ in family.children()] == ["a", "b"]
    assert caplog.text.count("too many series") == 1
    family.remove(names[0])
    family.get_or_create_series(names[3]).inc()
    assert [labels[0][0] for labels, _ in family.children()] == ["b", "d"]
