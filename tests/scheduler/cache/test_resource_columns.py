"""Resources of many nodes have columns, and those of few nodes cost only as much as these nodes."""

import random

import numpy as np
import pytest
from msgspec.structs import replace
from scheduler_objects import node, pod

from kube.scheduler.cache.cache import SchedulerCache
from kube.scheduler.cache.resource_columns import INITIAL_DENSE_RESOURCES, ResourceColumns
from kube.scheduler.scheduler import BindPodInstruction, Scheduler, SchedulingFailureReport

OWN = "example.com/gpu"


def bound(each, name):
    return replace(each, spec=replace(each.spec, node_name=name))


def test_a_resource_of_few_nodes_has_no_columns():
    cache = SchedulerCache()
    for i in range(100):
        cache.put_node(node(f"n{i}", {f"{OWN}-{i}": 2, "example.com/all": 3}))
        cache.put_pod(bound(pod(f"p{i}", {f"{OWN}-{i}": 1}), f"n{i}"))
    resources = cache.columns.resources
    assert set(resources.common) == {*INITIAL_DENSE_RESOURCES, "example.com/all"}
    row = cache.columns.row_of["n7"]
    for rows in (slice(0, 100), np.arange(100)):
        allocatable, requested = resources.amounts_for_nodes(f"{OWN}-7", rows)
        assert (allocatable[row], requested[row]) == (2, 1)
        assert (allocatable.sum(), requested.sum()) == (2, 1)


def test_resources_go_with_their_last_node():
    cache = SchedulerCache()
    for i in range(3):
        cache.put_node(node(f"n{i}", {f"{OWN}-{i}": 2, OWN: 1}))
        cache.put_pod(bound(pod(f"p{i}", {f"{OWN}-{i}": 1}), f"n{i}"))
    for i in range(2):
        cache.remove_node(f"n{i}")
    assert set(cache.columns.resources.names()) == {*INITIAL_DENSE_RESOURCES, f"{OWN}-2", OWN}


def test_amounts_stay_when_a_resource_gets_columns():
    resources = ResourceColumns(64)
    resources.set_allocatable(5, (), {OWN: 4})
    resources.add_requested(OWN, 5, 3)
    resources.add_requested(OWN, 6, 1)
    before = [
        resources.allocatable_and_requested_views(OWN)[kind][row] for kind in (0, 1) for row in (5, 6, 7)
    ]
    assert resources.ensure_dense_columns(OWN)
    assert not resources.ensure_dense_columns(OWN)
    resources.grow(128)
    assert [
        resources.allocatable_and_requested_views(OWN)[kind][row] for kind in (0, 1) for row in (5, 6, 7)
    ] == before
    resources.set_allocatable(5, (OWN,), {})
    assert resources.allocatable_and_requested_views(OWN)[0][5] == 0


@pytest.mark.parametrize("owners", [1, 60])
def test_a_pod_gets_the_free_node_with_its_resource(owners):
    scheduler = Scheduler(random.Random(1))
    for i in range(60):
        scheduler.node_changed(None, node(f"n{i}", {OWN: 1} if i < owners else {}), 0.0)
    for i in range(owners + 1):
        scheduler.pod_changed(None, pod(f"p{i}", {OWN: 1}), 0.0)
    decisions = [scheduler.schedule_one(0.0) for _ in range(owners + 1)]
    assert all(isinstance(each, BindPodInstruction) for each in decisions[:-1])
    assert {each.node_name for each in decisions[:-1]} == {f"n{i}" for i in range(owners)}
    assert isinstance(decisions[-1], SchedulingFailureReport)
