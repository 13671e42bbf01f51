"""A plugin that raises fails one pod: the others go on, and nothing of the attempt stays."""

import logging
import random
from functools import partial

import numpy as np
import pytest
from msgspec.structs import replace
from scheduler_objects import node, pod, reasons

from kube.scheduler.framework.events import ASSIGNED_POD_DELETE, ClusterEventWithHint
from kube.scheduler.framework.interface import VectorPlugin
from kube.scheduler.framework.profile import DEFAULT_PLUGINS, Profile
from kube.scheduler.framework.status import SUCCESS, Code, Status, unschedulable
from kube.scheduler.plugins.registry import IN_TREE_PLUGINS
from kube.scheduler.queue.queued_pod import SubQueueName
from kube.scheduler.scheduler import BindPodInstruction, Scheduler, SchedulingFailureReport
from tests.scheduler.comparer import differences


class Picky(VectorPlugin):
    """Raises at one point for pods called "bad", until it is cured."""

    name = "Picky"
    reads_pods = True

    def __init__(self, point, result):
        self.cured = False
        self.reserved = set()

        def call(*args):
            each = next(getattr(arg, "pod", arg) for arg in args if hasattr(getattr(arg, "pod", arg), "spec"))
            if each.metadata.name == "bad" and not self.cured:
                raise ValueError("not this one")
            return result

        setattr(self, point, call)

    def filter_row(self, state, pod, columns, row):
        return 0

    def score_row(self, state, pod, columns, row):
        return 0

    def reserve(self, state, pod, node_name):
        self.reserved.add(pod.metadata.name)
        return SUCCESS

    def unreserve(self, state, pod, node_name):
        self.reserved.discard(pod.metadata.name)


POINTS = {
    "pre_enqueue": SUCCESS,
    "pre_filter": (None, SUCCESS),
    "filter": SUCCESS,
    "filter_all": None,
    "pre_score": SUCCESS,
    "score": 1,
    "score_all": None,
    "reserve": SUCCESS,
    "permit": (SUCCESS, 0.0),
}


def scheduler(plugin, nodes=2):
    profile = Profile(plugins={**DEFAULT_PLUGINS, plugin.name: 1})
    registry = {**IN_TREE_PLUGINS, plugin.name: lambda _, __: plugin}
    made = Scheduler(random.Random(1), profiles=(profile,), registry=registry)
    made.objects = [node(f"n{i}", {"cpu": "4"}) for i in range(nodes)]
    for each in made.objects:
        made.node_changed(None, each, 0.0)
    return made


def confirm(made, bind):
    made.on_bound(bind)
    bound = replace(bind.pod, spec=replace(bind.pod.spec, node_name=bind.node_name))
    made.pod_changed(bind.pod, bound, 0.0)
    return bound


@pytest.mark.parametrize(("point", "result"), POINTS.items(), ids=POINTS)
def test_a_plugin_that_raises_fails_one_pod(point, result):
    plugin = Picky(point, result)
    made = scheduler(plugin)
    bad = pod("bad", {"cpu": "2"})
    for each in (pod("first", {"cpu": "1"}), bad, pod("last", {"cpu": "1"})):
        made.pod_changed(None, each, 0.0)
    decided = [made.schedule_one(0.0) for _ in range(3)]
    (failed,) = (each for each in decided if isinstance(each, SchedulingFailureReport))
    bound = [confirm(made, each) for each in decided if isinstance(each, BindPodInstruction)]
    note = 'plugin "Picky" failed with: ValueError: not this one'
    assert (failed.pod, failed.note, failed.is_error) == (bad, note, True)
    assert failed.condition.reason == "SchedulerError"
    assert {each.metadata.name for each in bound} == {"first", "last"} == plugin.reserved | {"first", "last"}
    assert made.queue.get(bad.metadata.uid).place is SubQueueName.BACKOFF
    assert made.schedule_one(0.5) is None
    assert differences(made, made.objects, [*bound, bad]) == []
    plugin.cured = True
    assert isinstance(made.schedule_one(1.0), BindPodInstruction)


class Crooked:
    name = "Crooked"

    def __init__(self, score):
        self._score = score

    def score(self, state, pod, node):
        return self._score


@pytest.mark.parametrize("score", [101, -1, 2**70, None, "9"])
def test_an_invalid_score_fails_the_pod(score):
    made = scheduler(Crooked(score))
    made.pod_changed(None, pod(), 0.0)
    assert isinstance(made.schedule_one(0.0), SchedulingFailureReport)


class Forgetful:
    """Its hint raises."""

    name = "Forgetful"
    fits = False

    def filter(self, state, pod, node):
        return SUCCESS if self.fits else unschedulable("not yet")

    def events_to_register(self):
        return (ClusterEventWithHint(ASSIGNED_POD_DELETE, lambda *_: 1 // 0),)


def test_a_hint_that_raises_queues_the_pod(caplog):
    plugin = Forgetful()
    made = scheduler(plugin)
    each, other = pod(), pod()
    made.pod_changed(None, each, 0.0)
    made.pod_changed(None, replace(other, spec=replace(other.spec, node_name="n0")), 0.0)
    assert reasons(made.schedule_one(0.0)) == "0/2 nodes are available: 2 not yet."
    plugin.fits = True
    with caplog.at_level(logging.ERROR):
        made.pod_changed(other, None, 20.0)
    assert isinstance(made.schedule_one(20.0), BindPodInstruction)
    assert "ZeroDivisionError" in caplog.text


def test_a_node_that_cannot_be_cached_is_set_aside(caplog):
    made = scheduler(Crooked(1))
    broken = node("n1", {"cpu": "4"})
    broken = replace(broken, status=replace(broken.status, allocatable={"cpu": "two", "memory": "8Gi"}))
    with caplog.at_level(logging.ERROR):
        for _ in range(3):
            made.node_changed(made.objects[1], broken, 0.0)
            made.node_changed(None, replace(broken, metadata=replace(broken.metadata, name="new")), 0.0)
    assert len([r for r in caplog.records if "the scheduler ignores an object" in r.message]) == 2
    assert differences(made, made.objects, []) == []


def test_a_pod_that_cannot_be_cached_leaves_no_trace():
    made = scheduler(Crooked(1))
    first, second = pod(requests={"cpu": "1"}), pod(requests={"cpu": "2"})
    first, second = (replace(each, spec=replace(each.spec, node_name="n0")) for each in (first, second))
    made.pod_changed(None, first, 0.0)
    made.cache.facts.get_scheduling_properties(second).host_ports = (("neither address nor protocol",),)
    made.pod_changed(None, second, 0.0)
    assert differences(made, made.objects, [first]) == []


def test_a_pod_that_was_bound_after_all_keeps_what_is_reserved():
    plugin = Picky("permit", (SUCCESS, 0.0))
    made = scheduler(plugin)
    each = pod("good")
    made.pod_changed(None, each, 0.0)
    bind = made.schedule_one(0.0)
    made.pod_changed(each, replace(each, spec=replace(each.spec, node_name=bind.node_name)), 0.0)
    assert made.on_bind_failed(bind, Status(Code.UNKNOWN, ("timeout",)), 0.0) is None
    assert plugin.reserved == {"good"}


def test_the_next_attempt_takes_the_pod_as_it_has_become():
    made = scheduler(Crooked(1))
    each = pod()
    made.pod_changed(None, each, 0.0)
    bind = made.schedule_one(0.0)
    labelled = replace(each, metadata=replace(each.metadata, labels={"a": "b"}))
    made.pod_changed(each, labelled, 0.0)
    made.on_bind_failed(bind, Status(Code.ERROR, ("conflict",)), 0.0)
    assert made.schedule_one(5.0).pod is labelled
    assert np.count_nonzero(made.cache.columns.pod_count) == 1


def test_an_explanation_names_the_plugin_that_fails():
    made = scheduler(Picky("filter_all", None))
    assert made.explain(pod("bad")).message == 'plugin "Picky" failed with: ValueError: not this one'
    assert made.explain(pod("good")).best


def test_reservations_are_undone_in_reverse_order():
    def create_plugin(name, *_):
        plugin = Picky("permit", (SUCCESS, 0.0))
        plugin.name = name
        plugin.reserve = lambda *_: calls.append(f"reserve {name}") or SUCCESS
        plugin.unreserve = lambda *_: calls.append(f"unreserve {name}")
        return plugin

    calls, profile = [], Profile(plugins={**DEFAULT_PLUGINS, "A": 1, "B": 1})
    registry = {**IN_TREE_PLUGINS, **{name: partial(create_plugin, name) for name in "AB"}}
    made = Scheduler(random.Random(1), profiles=(profile,), registry=registry)
    made.node_changed(None, node("n", {"cpu": "4"}), 0.0)
    made.pod_changed(None, pod("bad", {"cpu": "1"}), 0.0)
    made.schedule_one(0.0)
    assert calls == ["reserve A", "reserve B", "unreserve B", "unreserve A"]
