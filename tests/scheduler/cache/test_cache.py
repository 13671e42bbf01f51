import numpy as np
import pytest
from msgspec.structs import replace
from scheduler_objects import node, pod

from kube.api.types.core_v1 import ContainerStatus, PodStatus
from kube.scheduler.cache.cache import SchedulerCache


def bound(each, name):
    return replace(each, spec=replace(each.spec, node_name=name))


def cpu(cache, name):
    return cache.columns.resource("cpu")[1][cache.columns.row_of[name]]


@pytest.fixture
def cache():
    cache = SchedulerCache()
    for name in ("a", "b"):
        cache.put_node(node(name))
    return cache


def test_an_assumed_pod_counts_and_is_forgotten(cache):
    each = pod(requests={"cpu": "1"})
    cache.assume(each, cache.facts.get_scheduling_properties(each), "a")
    assert cpu(cache, "a") == 1000
    assert cache.forget(each.metadata.uid)
    assert cpu(cache, "a") == 0
    assert not cache.forget(each.metadata.uid)


def test_a_confirmed_pod_is_not_counted_twice_and_cannot_be_forgotten(cache):
    each = pod(requests={"cpu": "1"})
    cache.assume(each, cache.facts.get_scheduling_properties(each), "a")
    cache.put_pod(bound(each, "a"))
    assert cpu(cache, "a") == 1000
    assert not cache.forget(each.metadata.uid)


@pytest.mark.parametrize(("size", "is_kept"), [(100, True), (100_000, False)])
def test_the_log_of_changes_keeps_no_large_pod_that_is_gone(cache, size, is_kept):
    each, position = bound(pod(image="x" * size), "a"), cache.columns.change_log_position
    cache.put_pod(each)
    cache.remove_pod(each.metadata.uid)
    assert (cache.columns.changes_since_log_position(position) is not None) is is_kept
    assert cache.columns.changes_since_log_position(position + 2) == []


def test_the_api_server_overrides_the_assumed_node_of_a_pod(cache):
    each = pod(requests={"cpu": "1"})
    cache.assume(each, cache.facts.get_scheduling_properties(each), "a")
    cache.put_pod(bound(each, "b"))
    assert (cpu(cache, "a"), cpu(cache, "b")) == (0, 1000)


def test_pods_of_a_node_that_is_not_known_yet_count_when_it_comes(cache):
    each = pod(requests={"cpu": "1"})
    cache.put_pod(bound(each, "late"))
    cache.put_node(node("late"))
    assert cpu(cache, "late") == 1000
    cache.remove_node("late")
    cache.put_node(node("late"))
    assert cpu(cache, "late") == 1000
    cache.remove_pod(each.metadata.uid)
    assert cpu(cache, "late") == 0


def test_rows_are_reused_and_empty(cache):
    each = pod(requests={"cpu": "1"}, ports=(("", "TCP", 80),))
    cache.put_pod(bound(each, "a"))
    row = cache.columns.row_of["a"]
    cache.remove_node("a")
    cache.put_node(node("c", labels={"zone": "z"}))
    assert cache.columns.row_of["c"] == row
    assert cpu(cache, "c") == 0
    assert cache.columns.pod_count[row] == 0
    assert not cache.columns.ports.conflicting_port_counts_by_node(("0.0.0.0", "TCP", 80))


def test_columns_grow_and_keep_what_they_hold(cache):
    column = cache.columns.labels.column("zone")
    for i in range(200):
        cache.put_node(node(f"n{i}", labels={"zone": f"z{i % 3}"}, taints=(("k", str(i % 2), "NoSchedule"),)))
    assert cache.columns.count == 202
    assert column is cache.columns.labels.column("zone")
    values = [column.values[code] for code in column.codes[:202]]
    assert values == [None, None, *(f"z{i % 3}" for i in range(200))]
    assert np.count_nonzero(cache.columns.taints.column[:202]) == 200


def test_a_pod_that_ends_twice_is_gone_once(cache):
    each = pod(requests={"cpu": "1"})
    cache.put_pod(bound(each, "a"))
    cache.remove_pod(each.metadata.uid)
    cache.remove_pod(each.metadata.uid)
    assert cpu(cache, "a") == 0


def test_sums_of_the_largest_amounts_come_back(cache):
    huge = [pod(requests={"cpu": "9E", "memory": "50E", "example.com/x": "5E"}) for _ in range(2000)]
    small = pod(requests={"cpu": "1", "memory": "1Gi", "example.com/x": "1"})
    row = cache.columns.row_of["a"]

    def columns():
        names = ("cpu", "memory", "example.com/x")
        used = [cache.columns.resources.allocatable_and_requested_views(name)[1][row] for name in names]
        return [*used, cache.columns.non_zero_cpu.item(row), cache.columns.non_zero_memory.item(row)]

    for each in (*huge, small):
        cache.put_pod(bound(each, "a"))
    assert min(columns()) > 2000 * 2**52
    for each in huge:
        cache.remove_pod(each.metadata.uid)
    assert columns() == [1000, 2**30, 1, 1000, 2**30]


def test_a_pod_counts_with_what_its_node_has_allocated_until_both_agree(cache):
    def reports(amount):
        status = ContainerStatus(name="c0", allocated_resources={"cpu": amount})
        return replace(each, status=PodStatus(container_statuses=(status,)))

    each = bound(pod(requests={"cpu": "1"}), "a")
    counted = []
    for version in (each, reports("1"), reports("2"), reports("1"), reports("2"), each):
        cache.put_pod(version)
        counted.append(cpu(cache, "a"))
    assert counted == [1000, 1000, 2000, 1000, 2000, 1000]
