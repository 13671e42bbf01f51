from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from scheduler_objects import pod

from kube.api.types.core_v1 import PodSchedulingGate
from kube.scheduler.framework.events import (
    ASSIGNED_POD_DELETE,
    NODE_ADD,
    ActionType,
    ClusterEvent,
    ClusterEventWithHint,
    EventResource,
)
from kube.scheduler.framework.status import SUCCESS, unresolvable
from kube.scheduler.plugins.queue_sort import PrioritySort
from kube.scheduler.plugins.scheduling_gates import SchedulingGates
from kube.scheduler.queue.queued_pod import SubQueueName
from kube.scheduler.queue.scheduling_queue import MAX_EARLY_REJECTIONS, SchedulingQueue
from tests.models import for_each_seed
from tests.scheduler.comparer import find_inconsistencies

ROOM = frozenset({"Room"})
HINTS = {
    "Room": (ClusterEventWithHint(NODE_ADD, lambda waiting, _, new: new == waiting.metadata.name),),
    "Any": (ClusterEventWithHint(ASSIGNED_POD_DELETE),),
    "SchedulingGates": SchedulingGates().events_to_register(),
}


def gates(pod):
    return SchedulingGates().pre_enqueue(pod).said_by("SchedulingGates")


@pytest.fixture
def queue():
    return SchedulingQueue(PrioritySort().sort_key, gates, {"default-scheduler": HINTS})


def drain(queue, now=0.0):
    names = []
    while (queued := queue.pop(now)) is not None:
        names.append(queued.pod.metadata.name)
    return names


def test_only_what_a_hint_says_queues_an_unschedulable_pod(queue):
    queue.add(pod("a"), 0.0)
    queue.add(pod("b"), 0.0)
    for _ in range(2):
        queue.add_unschedulable(queue.pop(0.0), ROOM, 0.0)
    assert queue.requeue_pods_for_event(ASSIGNED_POD_DELETE, None, None, 20.0) == 0
    assert queue.requeue_pods_for_event(NODE_ADD, None, "b", 20.0) == 1
    assert drain(queue, 20.0) == ["b"]


def test_a_plugin_without_hints_is_helped_by_every_event(queue):
    queue.add(pod("a"), 0.0)
    queue.add_unschedulable(queue.pop(0.0), frozenset({"Unknown"}), 0.0)
    assert queue.requeue_pods_for_event(NODE_ADD, None, "other", 20.0) == 1


def test_an_idle_scheduler_takes_pods_that_back_off_but_not_those_that_failed_by_an_error(queue):
    queue.add(pod("rejected"), 0.0)
    queue.add_unschedulable(queue.pop(0.0), ROOM, 0.0)
    queue.add(pod("error"), 0.0)
    queue.add_unschedulable(queue.pop(0.0), frozenset(), 0.0)
    queue.requeue_pods_for_event(NODE_ADD, None, "rejected", 0.1)
    assert queue.counts[SubQueueName.BACKOFF] == 2
    assert drain(queue, 0.2) == ["rejected"]
    assert drain(queue, 1.0) == ["error"]


def test_after_many_rejections_an_idle_scheduler_waits_for_the_next_event_or_the_end_of_the_back_off(queue):
    count = 2 * MAX_EARLY_REJECTIONS
    for number in range(count):
        queue.add(pod(f"{number}"), 0.0)

    def reject_all(now):
        tried = 0
        while (queued := queue.pop(now)) is not None:
            queue.add_unschedulable(queued, frozenset({"Any"}), now)
            tried += 1
        return tried

    assert reject_all(0.0) == count
    for _ in range(3):
        queue.requeue_pods_for_event(ASSIGNED_POD_DELETE, None, None, 0.1)
        assert reject_all(0.1) == MAX_EARLY_REJECTIONS
    assert queue.counts[SubQueueName.BACKOFF] == MAX_EARLY_REJECTIONS
    assert reject_all(20.0) == MAX_EARLY_REJECTIONS


def test_a_gated_pod_moves_only_when_its_gates_are_gone(queue):
    gated = pod("gated", scheduling_gates=(PodSchedulingGate(name="wait"),))
    queue.add(gated, 0.0)
    assert queue.counts[SubQueueName.GATED] == 1
    queue.requeue_pods_for_event(NODE_ADD, None, "gated", 20.0)
    assert drain(queue, 400.0) == []
    event = ClusterEvent(EventResource.UNSCHEDULED_POD, ActionType.UPDATE_POD_GATES)
    queue.update(replace(gated, spec=replace(gated.spec, scheduling_gates=())), (event,), 1.0)
    assert drain(queue, 1.0) == ["gated"]


def test_a_gated_pod_is_requeued_by_the_events_of_its_gate():
    doors = {"open": False}
    hints = {"Door": (ClusterEventWithHint(NODE_ADD),), "Other": (ClusterEventWithHint(ASSIGNED_POD_DELETE),)}
    queue = SchedulingQueue(
        PrioritySort().sort_key,
        lambda _: SUCCESS if doors["open"] else unresolvable("closed").said_by("Door"),
        {"default-scheduler": hints},
    )
    queue.add(pod("a"), 0.0)
    assert queue.requeue_pods_for_event(NODE_ADD, None, None, 1.0) == 1
    assert queue.counts[SubQueueName.GATED] == 1, "it was asked again in vain"
    doors["open"] = True
    assert queue.requeue_pods_for_event(ASSIGNED_POD_DELETE, None, None, 1.0) == 0
    assert queue.requeue_pods_for_event(NODE_ADD, None, None, 1.0) == 1
    assert drain(queue, 1.0) == ["a"]


@pytest.mark.parametrize(
    ("pending", "place"), [(ROOM, SubQueueName.ACTIVE), (frozenset(), SubQueueName.BACKOFF)]
)
def test_what_a_plugin_has_expected_ends_the_back_off(queue, pending, place):
    queue.add(pod("a"), 0.0)
    queued = queue.pop(0.0)
    queue.add_unschedulable(queued, ROOM, 0.0, pending=pending)
    queue.requeue_pods_for_event(NODE_ADD, None, "a", 0.1)
    assert queued.place is place


@pytest.mark.parametrize(("name", "place"), [("a", SubQueueName.BACKOFF), ("b", SubQueueName.UNSCHEDULABLE)])
def test_only_a_helpful_event_during_an_attempt_counts(queue, name, place):
    queue.add(pod("a"), 0.0)
    queued = queue.pop(0.0)
    queue.requeue_pods_for_event(NODE_ADD, None, name, 0.0)
    queue.add_unschedulable(queued, ROOM, 0.0)
    assert queued.place is place


@pytest.mark.parametrize(
    ("size", "place"), [(100, SubQueueName.UNSCHEDULABLE), (100_000, SubQueueName.BACKOFF)]
)
def test_an_event_with_a_large_old_object_is_not_kept_and_counts_as_helpful(queue, size, place):
    queue.add(pod("a"), 0.0)
    queued = queue.pop(0.0)
    queue.requeue_pods_for_event(ASSIGNED_POD_DELETE, pod("gone", image="x" * size), None, 0.0)
    queue.add_unschedulable(queued, ROOM, 0.0)
    assert queued.place is place


def test_a_new_priority_counts_at_once(queue):
    queue.add(pod("first", priority=5), 0.0)
    late = pod("late", priority=0)
    queue.add(late, 0.0)
    queue.update(replace(late, spec=replace(late.spec, priority=9)), (), 1.0)
    assert drain(queue) == ["late", "first"]


def test_a_pod_that_was_deleted_while_it_was_tried_does_not_come_back(queue):
    queue.add(pod("a"), 0.0)
    queued = queue.pop(0.0)
    queue.delete(queued.pod.metadata.uid)
    queue.add_unschedulable(queued, ROOM, 0.0)
    assert len(queue) == 0
    assert sum(queue.counts.values()) == 0


@for_each_seed
def test_pods_are_tried_by_priority_and_age_once_their_back_off_or_five_minutes_have_passed(rng):
    def select(*places):
        return [each for each in pods.values() if each.place in places]

    queue = SchedulingQueue(PrioritySort().sort_key, gates, {"default-scheduler": HINTS})
    pods, now = {}, 0
    for name in rng.choices("abcde", k=400):
        now += rng.random() * rng.choice([0.5] * 30 + [10, 400])
        known = pods.get(name)
        if known is None:
            new = pod(name, priority=rng.choice([None, 0, 5, -5]))
            queue.add(new, now)
            pods[name] = SimpleNamespace(pod=new, place="active", since=now, errors=0, rejections=0)
        elif rng.random() < 0.03:
            queue.delete(pods.pop(name).pod.metadata.uid)
        elif known.place == "in flight":
            is_error = rng.random() < 0.5
            queue.add_unschedulable(queue.get(known.pod.metadata.uid), frozenset() if is_error else ROOM, now)
            known.errors = known.errors + 1 if is_error else 0
            known.rejections += not is_error
            known.place = "failed" if is_error else "unschedulable"
            known.since, known.end = now, now + min(2 ** ((known.errors or known.rejections) - 1), 10)
        elif known.place == "unschedulable":
            assert queue.requeue_pods_for_event(NODE_ADD, None, name, now) == 1
            known.place = "rejected"
        queue.flush_unschedulable(now)
        queue.flush_backoff(now)
        deadlines = []
        for each in select("failed", "rejected", "unschedulable"):
            deadline = each.since + 300 if each.place == "unschedulable" else each.end
            if deadline <= now:
                each.place = "active"
            else:
                deadlines.append(deadline)
        assert queue.next_deadline() == min(deadlines, default=None)
        assert not list(find_inconsistencies(queue))
        order = sorted(select("active"), key=lambda each: (-(each.pod.spec.priority or 0), each.since))
        order += sorted(select("rejected"), key=lambda each: each.end)
        if not order:
            assert queue.pop(now) is None
        elif rng.random() < 0.4:
            assert queue.pop(now).pod is order[0].pod
            order[0].place = "in flight"


def test_a_pod_can_be_popped_at_the_very_end_of_its_back_off(queue):
    queue.add(pod(), 0.0)
    queue.add_unschedulable(queue.pop(0.0), frozenset(), 0.0)
    assert queue.pop(0.999) is None
    assert queue.pop(1.0)
