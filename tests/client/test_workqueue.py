import math

import pytest
from hypothesis import given
from hypothesis import strategies as st
from prometheus_client.parser import text_string_to_metric_families

from kube.base.metrics import Metrics
from kube.client.workqueue import (
    RateLimiter,
    WorkQueue,
)
from tests.clock import FakeClock
from tests.models import for_each_seed


@pytest.fixture
def clock():
    return FakeClock()


@pytest.fixture
def queue(clock):
    return WorkQueue(clock.monotonic)


def drain(queue):
    items = []
    while (item := queue.get()) is not None:
        items.append(item)
        queue.done(item)
    return items


def test_done_without_get_is_an_error(queue):
    queue.add("a")
    with pytest.raises(KeyError):
        queue.done("a")


def test_a_timer_that_fires_slightly_early_still_releases_its_item(queue, clock):
    clock.advance(0.1)
    queue.add_after("a", 0.2)
    clock.advance(0.2 - 1e-9)
    assert drain(queue) == ["a"]


def test_an_item_requeued_for_a_tiny_delay_waits_for_the_clock(queue, clock):
    """Otherwise the item would return forever under a clock that stands still while there is work."""
    queue.add_after("a", 5)
    clock.advance(5 - 5e-7)
    assert drain(queue) == ["a"]
    queue.add_after("a", 5e-7)
    assert drain(queue) == []
    clock.advance(queue.seconds_until_ready())
    assert drain(queue) == ["a"]


def test_shutdown_returns_the_queued_items_and_accepts_no_more(queue, clock):
    queue.add("a")
    queue.add("b")
    queue.add_after("later", 1)
    assert queue.get() == "a"
    queue.add("a")
    queue.shut_down()
    queue.add("c")
    queue.add_after("d", 0)
    clock.advance(5)
    assert queue.get() == "b"
    assert queue.get() is None
    queue.done("b")
    queue.done("a")
    assert drain(queue) == ["a"]


# Rate limits


def test_an_items_delay_doubles_with_its_failures_until_it_is_forgotten(queue, clock):
    delays = []
    for _ in range(4):
        queue.add_rate_limited("a")
        delays.append(round(queue.seconds_until_ready(), 6))
        clock.advance(queue.seconds_until_ready())
        drain(queue)
    assert delays == [0.005, 0.01, 0.02, 0.04]
    assert queue.num_requeues("a") == 4
    assert queue.num_requeues("b") == 0
    queue.forget("a")
    queue.add_rate_limited("a")
    assert queue.num_requeues("a") == 1
    assert queue.seconds_until_ready() == pytest.approx(0.005)


def test_an_items_delay_has_a_limit():
    limiter = RateLimiter(0.005, 1000, burst=math.inf)
    delays = [limiter.when("a", 0) for _ in range(3000)]
    assert delays[17] == pytest.approx(0.005 * 2**17)
    assert delays[18:] == [1000] * 2982


def test_the_rate_limiter_allows_a_burst_and_then_one_item_at_a_time():
    limiter = RateLimiter(0, 0, qps=10, burst=3)
    assert [limiter.when(n, 0) for n in range(5)] == pytest.approx([0, 0, 0, 0.1, 0.2])
    assert limiter.when("x", 0.1) == pytest.approx(0.2)
    assert limiter.when("y", 100) == 0
    assert [limiter.when(n, 100) for n in range(3)] == pytest.approx([0, 0, 0.1])


@given(
    st.lists(st.tuples(st.floats(0, 2), st.integers(0, 3)), max_size=60),
    st.integers(1, 20),
    st.integers(1, 10),
)
def test_no_more_than_the_rate_is_let_through(steps, qps, burst):
    limiter = RateLimiter(0, 0, qps=qps, burst=burst)
    now, admitted = 0.0, []
    for pause, count in steps:
        now += pause
        admitted += [now + limiter.when("x", now) for _ in range(count)]
    admitted.sort()
    for start, begin in enumerate(admitted):
        for stop in range(start, len(admitted)):
            assert stop - start + 1 <= burst + (admitted[stop] - begin) * qps + 1e-6


def test_the_longer_of_both_delays_counts():
    limiter = RateLimiter()
    assert [limiter.when(n, 0) for n in range(100)] == [0.005] * 100
    assert limiter.when("x", 0) == pytest.approx(0.1)
    assert limiter.num_requeues("x") == 1
    limiter.forget("x")
    assert limiter.num_requeues("x") == 0


# Metrics


def test_the_queue_exports_upstreams_workqueue_metrics(clock):
    metrics = Metrics()
    queue = WorkQueue(clock.monotonic, name="deployment", metrics=metrics)
    queue.add("a")
    queue.add("a")
    queue.add("b")
    clock.advance(2)
    queue.get()
    queue.add("a")
    clock.advance(3)
    queue.get()
    queue.done("b")
    queue.add_rate_limited("c")
    clock.advance(1)
    samples = {
        sample.name: sample.value
        for family in text_string_to_metric_families(metrics.render().decode())
        for sample in family.samples
        if sample.labels["name"] == "deployment" and "le" not in sample.labels
    }
    assert samples == {
        "workqueue_adds_total": 3,
        "workqueue_retries_total": 1,
        "workqueue_depth": 1,
        "workqueue_queue_duration_seconds_count": 2,
        "workqueue_queue_duration_seconds_sum": 7,
        "workqueue_work_duration_seconds_count": 1,
        "workqueue_work_duration_seconds_sum": 0,
        "workqueue_unfinished_work_seconds": 4,
        "workqueue_longest_running_processor_seconds": 4,
    }
    buckets = [
        sample.labels["le"]
        for family in text_string_to_metric_families(metrics.render().decode())
        for sample in family.samples
        if sample.name == "workqueue_work_duration_seconds_bucket"
    ]
    assert [float(bound) for bound in buckets] == pytest.approx(
        [10.0**n for n in range(-8, 2)] + [float("inf")]
    )
    queue.close_metrics()
    assert b"workqueue_depth{" not in metrics.render()
    assert b"workqueue_adds_total{" in metrics.render()
    queue.add("z")


def test_a_queue_without_a_name_reports_nothing(clock):
    metrics = Metrics()
    WorkQueue(clock.monotonic, metrics=metrics).add("a")
    assert metrics.render() == b""


@for_each_seed
def test_keys_are_handed_out_once_and_in_the_order_in_which_they_became_ready(rng):
    def mark(key):
        if key not in dirty:
            dirty.append(key)

    clock = FakeClock()
    queue = WorkQueue(clock.monotonic)
    dirty, working, due = [], [], {}
    for _ in range(300):
        key = rng.choice("abcde")
        match rng.choice(["add", "delay", "get", "done"]):
            case "add":
                queue.add_after(key, 0)
                mark(key)
            case "delay":
                queue.add_after(key, seconds := rng.uniform(1, 9))
                due[key] = min(due.get(key, math.inf), clock.monotonic() + seconds)
            case "get":
                clock.advance(rng.choice([0, 1, 3]))
                for each in sorted(due, key=due.get):
                    if due[each] <= clock.monotonic():
                        del due[each]
                        mark(each)
                first = next((each for each in dirty if each not in working), None)
                assert queue.get() == first
                if first:
                    dirty.remove(first)
                    working.append(first)
            case "done" if key in working:
                queue.done(key)
                working.remove(key)
                dirty.sort(key=key.__eq__)  # a key that was added again goes to the end
        assert (queue.depth, len(queue)) == (len(dirty), len(set(dirty) - set(working)))
        assert queue.seconds_until_ready() == (min(due.values()) - clock.monotonic() if due else None)
