"""The informers' events, and their effects on the queue and the cache."""

import random

import pytest
from msgspec.structs import replace
from scheduler_objects import node, pod, reasons

from kube.api.types.core_v1 import ContainerStatus, PodStatus, Toleration
from kube.scheduler.framework.events import ActionType, ClusterEvent, ClusterEventWithHint, EventResource
from kube.scheduler.framework.profile import DEFAULT_PLUGINS, Profile
from kube.scheduler.framework.status import SUCCESS, Code, Status, unschedulable
from kube.scheduler.instructions import (
    MAX_EVENT_MESSAGE_LENGTH,
    BindPodInstruction,
    SchedulingFailureReport,
    truncate_event_message,
)
from kube.scheduler.plugins.registry import IN_TREE_PLUGINS
from kube.scheduler.queue.queued_pod import SubQueueName
from kube.scheduler.scheduler import Scheduler


@pytest.fixture
def scheduler():
    made = Scheduler(random.Random(1))
    made.node_changed(None, node("n", {"cpu": "1"}), 0.0)
    return made


def waiting(scheduler, each, now=0.0):
    scheduler.pod_changed(None, each, now)
    failed = scheduler.schedule_one(now)
    assert isinstance(failed, SchedulingFailureReport)
    return failed


def place(scheduler, each):
    return scheduler.queue.get(each.metadata.uid).place


def bound(each, name="n"):
    return replace(each, spec=replace(each.spec, node_name=name))


def test_its_own_condition_does_not_queue_a_pod(scheduler):
    each = pod(requests={"cpu": "2"})
    failed = waiting(scheduler, each)
    written = replace(each, status=PodStatus(conditions=(failed.condition,)))
    scheduler.pod_changed(each, written, 20.0)
    assert place(scheduler, each) is SubQueueName.UNSCHEDULABLE


def test_the_same_condition_is_not_written_again(scheduler):
    each = pod(requests={"cpu": "2"})
    failed = waiting(scheduler, each)
    scheduler.pod_changed(each, replace(each, status=PodStatus(conditions=(failed.condition,))), 0.0)
    scheduler.node_changed(None, node("m", {"cpu": "2", "pods": "0"}), 20.0)
    scheduler.queue.flush_unschedulable(400.0)
    again = scheduler.schedule_one(400.0)
    assert again.condition is not None, "there are two nodes now, so the message is another"
    scheduler.pod_changed(each, replace(each, status=PodStatus(conditions=(again.condition,))), 400.0)
    scheduler.queue.flush_unschedulable(800.0)
    assert scheduler.schedule_one(800.0).condition is None


EVENTS = {
    "a heartbeat": (node("n", {"cpu": "1"}), False),
    "room": (node("n", {"cpu": "4"}), True),
    "not enough room": (node("n", {"cpu": "1500m"}), False),
    "a label that nobody asked for": (node("n", {"cpu": "1"}, labels={"x": "y"}), False),
}


@pytest.mark.parametrize(("new", "queued"), EVENTS.values(), ids=EVENTS)
def test_only_what_may_help_queues_a_pod(scheduler, new, queued):
    each = pod(requests={"cpu": "2"})
    waiting(scheduler, each)
    scheduler.node_changed(node("n", {"cpu": "1"}), new, 20.0)
    assert place(scheduler, each) is (SubQueueName.ACTIVE if queued else SubQueueName.UNSCHEDULABLE)


def test_a_deleted_pod_frees_resources(scheduler):
    first, second = pod(requests={"cpu": "1"}), pod(requests={"cpu": "1"})
    scheduler.pod_changed(None, bound(first), 0.0)
    waiting(scheduler, second)
    scheduler.pod_changed(bound(first), replace(bound(first), status=PodStatus(phase="Succeeded")), 20.0)
    assert isinstance(scheduler.schedule_one(20.0), BindPodInstruction)


def test_a_pod_makes_room_when_the_kubelet_has_carried_out_its_resize(scheduler):
    def resized(requests):
        status = ContainerStatus(
            name=container.name, resources=replace(container.resources, requests=requests)
        )
        return replace(small, status=PodStatus(phase="Running", container_statuses=(status,)))

    small = bound(pod(requests={"cpu": "100m"}))
    (container,) = small.spec.containers
    scheduler.pod_changed(None, resized({"cpu": "1"}), 0.0)
    waiting(scheduler, pod(requests={"cpu": "500m"}))
    scheduler.pod_changed(resized({"cpu": "1"}), resized({"cpu": "100m"}), 20.0)
    assert isinstance(scheduler.schedule_one(20.0), BindPodInstruction)


def test_a_toleration_that_was_added_queues_the_pod():
    made = Scheduler(random.Random(1))
    made.node_changed(None, node("n", taints=(("k", "v", "NoSchedule"),)), 0.0)
    each = pod()
    waiting(made, each)
    tolerant = replace(each, spec=replace(each.spec, tolerations=(Toleration(operator="Exists"),)))
    made.pod_changed(each, tolerant, 20.0)
    assert isinstance(made.schedule_one(20.0), BindPodInstruction)


def test_a_failed_binding_frees_the_room_and_backs_off(scheduler):
    each = pod(requests={"cpu": "1"})
    scheduler.pod_changed(None, each, 0.0)
    bind = scheduler.schedule_one(0.0)
    failed = scheduler.on_bind_failed(bind, Status(Code.ERROR, ("the wind",)), 0.0)
    assert (failed.is_error, failed.condition.reason, failed.note) == (True, "SchedulerError", "the wind")
    assert place(scheduler, each) is SubQueueName.BACKOFF
    assert scheduler.cache.columns.pod_count[0] == 0


def test_a_failed_binding_of_a_deleted_or_bound_pod_is_ignored(scheduler):
    for says in (None, bound):
        each = pod(requests={"cpu": "500m"})
        scheduler.pod_changed(None, each, 0.0)
        bind = scheduler.schedule_one(0.0)
        scheduler.pod_changed(each, says and says(each), 0.0)
        assert scheduler.on_bind_failed(bind, Status(Code.ERROR, ("conflict",)), 0.0) is None
    assert scheduler.cache.columns.pod_count[0] == 1


def test_a_pod_that_is_being_deleted_is_not_scheduled(scheduler):
    each = pod()
    scheduler.pod_changed(None, each, 0.0)
    going = replace(each, metadata=replace(each.metadata, deletion_timestamp="2026-01-01T00:00:00Z"))
    scheduler.pod_changed(each, going, 0.0)
    assert scheduler.schedule_one(0.0) is None


def test_the_lack_of_nodes_is_reported_and_the_first_node_requeues_the_pod():
    made = Scheduler(random.Random(1))
    assert waiting(made, pod()).note == "no nodes available to schedule pods"
    made.node_changed(None, node("n"), 0.0)
    assert isinstance(made.schedule_one(0.0), BindPodInstruction)


def test_long_notes_are_cut():
    assert truncate_event_message("x" * MAX_EVENT_MESSAGE_LENGTH) == "x" * MAX_EVENT_MESSAGE_LENGTH
    assert truncate_event_message("x" * 2000) == "x" * (MAX_EVENT_MESSAGE_LENGTH - 4) + " ..."


def test_equal_seeds_choose_equal_nodes():
    def choose(seed):
        made = Scheduler(random.Random(seed))
        for i in range(50):
            made.node_changed(None, node(f"n{i}"), 0.0)
        for i in range(20):
            made.pod_changed(None, pod(f"p{i}"), 0.0)
        return [made.schedule_one(0.0).node_name for _ in range(20)]

    assert choose(1) == choose(1)
    assert choose(1) != choose(2)
    assert len(set(choose(1))) == 20, "what a pod has taken counts for the next"


def test_a_pod_that_asks_for_too_much_waits_and_the_others_go_on(scheduler):
    absurd = waiting(scheduler, pod(requests={"memory": "50E", "cpu": "1E"}))
    assert reasons(absurd) == "0/1 nodes are available: 1 Insufficient cpu, 1 Insufficient memory."
    scheduler.pod_changed(None, pod(), 0.0)
    assert isinstance(scheduler.schedule_one(0.0), BindPodInstruction)


def test_a_pod_may_ask_for_more_resources_than_an_integer_has_bits(scheduler):
    names = [f"example.com/r{i:03}" for i in range(100)]
    failed = waiting(scheduler, pod(requests=dict.fromkeys(names, "1")))
    assert failed.note == f"0/1 nodes are available: {', '.join(f'1 Insufficient {n}' for n in names)}."[
        : MAX_EVENT_MESSAGE_LENGTH - 4
    ] + (" ..." if len(failed.note) == MAX_EVENT_MESSAGE_LENGTH else "")


def test_a_pod_that_changes_while_it_is_being_bound_is_not_scheduled_again(scheduler):
    each = pod(requests={"cpu": "100m"})
    labelled = replace(each, metadata=replace(each.metadata, labels={"a": "b"}, resource_version="2"))
    scheduler.pod_changed(None, each, 0.0)
    bind = scheduler.schedule_one(0.0)
    scheduler.pod_changed(each, labelled, 0.0)
    assert scheduler.schedule_one(0.0) is None
    scheduler.on_bound(bind)
    scheduler.pod_changed(labelled, replace(labelled, status=PodStatus(message="x")), 0.0)
    assert scheduler.schedule_one(0.0) is None
    assert scheduler.cache.columns.pod_count[0] == 1


class WaitsForALabel:
    """Lets pods go as soon as any placed pod has a label."""

    name = "WaitsForALabel"

    def __init__(self, *, gates):
        self.gates = gates
        self.status = unschedulable("no label")

    def pre_enqueue(self, _pod):
        return self.status if self.gates else SUCCESS

    def events_to_register(self):
        event = ClusterEvent(EventResource.ASSIGNED_POD, ActionType.UPDATE_POD_LABEL)
        return (ClusterEventWithHint(event, self._has_label),)

    def _has_label(self, _pod, _old, new):
        if new.metadata.labels:
            self.status = SUCCESS
        return bool(new.metadata.labels)


@pytest.mark.parametrize("gates", [True, False], ids=["gated", "in flight"])
def test_labels_of_placed_pods_that_change_while_no_pod_is_unschedulable_help(gates):
    plugin = WaitsForALabel(gates=gates)
    profile = Profile(plugins={**DEFAULT_PLUGINS, plugin.name: 0})
    made = Scheduler(
        random.Random(1), profiles=(profile,), registry={**IN_TREE_PLUGINS, plugin.name: lambda _, __: plugin}
    )
    made.node_changed(None, node("n"), 0.0)
    placed, each = bound(pod()), pod()
    made.pod_changed(None, placed, 0.0)
    made.pod_changed(None, each, 0.0)
    bind = made.schedule_one(0.0)
    made.pod_changed(placed, replace(placed, metadata=replace(placed.metadata, labels={"a": "b"})), 0.0)
    if bind is not None:
        made.on_bind_failed(bind, unschedulable("no label").said_by(plugin.name), 0.0)
    assert place(made, each) is (SubQueueName.ACTIVE if gates else SubQueueName.BACKOFF)
