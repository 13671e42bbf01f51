"""Which pods make room for one with a higher priority."""

import random
from collections import defaultdict

import pytest
from msgspec.structs import replace
from scheduler_objects import node, pod, preemption, reasons

from kube.api.helpers.pods import DISRUPTION_TARGET
from kube.api.types.core_v1 import (
    NodeSelectorRequirement,
    NodeSelectorTerm,
    Pod,
    PodCondition,
    PodSchedulingGate,
)
from kube.api.types.policy_v1 import (
    PodDisruptionBudget,
    PodDisruptionBudgetSpec,
    PodDisruptionBudgetStatus,
)
from kube.apimachinery.meta.v1 import LabelSelector, ObjectMeta
from kube.client.cache.store import Indexer
from kube.scheduler.preemption.candidates import REASON_PREEMPTION_BY_SCHEDULER
from kube.scheduler.scheduler import BindPodInstruction, Scheduler

GATES = (PodSchedulingGate(name="wait"),)
START = "2024-01-01T00:00:0{}Z"


def on(where, name, cpu, priority=0, *, started=0, memory="1Mi", **labels):
    made = pod(name, {"cpu": cpu, "memory": memory}, priority=priority, node_name=where)
    metadata = replace(made.metadata, labels=labels)
    return replace(made, metadata=metadata, status=replace(made.status, start_time=START.format(started)))


def budget(allowed, **labels):
    spec = PodDisruptionBudgetSpec(selector=LabelSelector(match_labels=labels))
    status = PodDisruptionBudgetStatus(disruptions_allowed=allowed)
    return PodDisruptionBudget(metadata=ObjectMeta(name="b", namespace="default"), spec=spec, status=status)


def scheduler(*objects):
    """Two nodes with 4 CPUs each."""
    caches = defaultdict(Indexer)
    made = Scheduler(random.Random(1), lister=caches.__getitem__)
    for name in "ab":
        made.node_changed(None, node(name), 0.0)
    for each in objects:
        if isinstance(each, Pod):
            made.pod_changed(None, each, 0.0)
        else:
            caches[type(each)].put(each)
    return made


def preempts(made, cpu=2, priority=10, **spec):
    made.pod_changed(None, pod("new", {"cpu": cpu}, priority=priority, **spec), 0.0)
    found = made.schedule_one(0.0)
    return found.nominated, sorted(victim.metadata.name for victim in found.victims), preemption(found)


CHOICES = {
    "the lower priority": ([on("a", "x", 4, 5), on("b", "y", 4, 1)], "b", ["y"]),
    "as few as possible": ([on("a", "x", 2), on("a", "y", 2), on("b", "z", 4)], "a", ["y"]),
    "the younger ones": ([on("a", "x", 4, started=1), on("b", "y", 4, started=2)], "b", ["y"]),
    "not those with a budget": (
        [on("a", "x", 4, app="x"), on("b", "y", 4, 5), budget(0, app="x")],
        "b",
        ["y"],
    ),
    "those with a budget if there are no others": (
        [on("a", "x", 4, app="x"), on("b", "y", 4, 50), budget(0, app="x")],
        "a",
        ["x"],
    ),
}


@pytest.mark.parametrize(("objects", "where", "victims"), CHOICES.values(), ids=CHOICES)
def test_preemption_chooses_the_expected_victims(objects, where, victims):
    assert preempts(scheduler(*objects))[:2] == (where, victims)


def test_no_pod_is_preempted_in_vain():
    full = [on("a", "x", 4, 10), on("b", "y", 4, 50)]
    why = "0/2 nodes are available: 2 {}."
    assert preempts(scheduler(*full)) == (
        None,
        [],
        why.format("No preemption victims found for incoming pod"),
    )
    low = [on("a", "x", 4), on("b", "y", 4)]
    found = preempts(scheduler(*low), cpu=5)
    assert found == (None, [], why.format("Preemption is not helpful for scheduling"))
    *_, note = preempts(scheduler(*low), preemption_policy="Never")
    assert note == "not eligible due to preemptionPolicy=Never."


def test_a_pod_waits_for_its_room_unless_the_node_no_longer_fits():
    condition = PodCondition(type=DISRUPTION_TARGET, status="True", reason=REASON_PREEMPTION_BY_SCHEDULER)
    victim = on("a", "x", 4)
    leaving = replace(
        victim,
        metadata=replace(victim.metadata, deletion_timestamp=START.format(1)),
        status=replace(victim.status, conditions=(condition,)),
    )
    incoming = pod("new", {"cpu": 2}, priority=10)
    incoming = replace(incoming, status=replace(incoming.status, nominated_node_name="a"))
    made = scheduler(leaving, on("b", "y", 4))
    made.pod_changed(None, incoming, 0.0)
    assert made.schedule_one(0.0).note.endswith("due to a terminating pod on the nominated node.")

    made = scheduler(leaving, on("b", "y", 4))
    made.node_changed(node("a"), node("a", unschedulable=True), 0.0)
    made.pod_changed(None, incoming, 0.0)
    assert made.schedule_one(0.0).nominated == "b"


def test_freed_resources_are_reserved_for_the_nominated_pod():
    victim = on("a", "x", 4)
    made = scheduler(victim, on("b", "y", 4, 50))
    made.pod_changed(None, pod("new", {"cpu": 3}, priority=10), 0.0)
    failed = made.schedule_one(0.0)
    assert (failed.nominated, failed.victims) == ("a", (victim,))
    made.pod_changed(victim, None, 1.0)
    assert made.schedule_one(1.0) is None, "its victims are still being deleted"
    made.on_victims_deleted(failed, 1.0)
    made.pod_changed(None, pod("other", {"cpu": 2}), 1.0)
    placed = {}
    for now in (1.0, 2.0, 3.0):
        found = made.schedule_one(now)
        if isinstance(found, BindPodInstruction):
            placed[found.pod.metadata.name] = found.node_name
    assert placed == {"new": "a"}
    made.pod_changed(None, pod("small", {"cpu": 1}), 3.0)
    assert made.schedule_one(3.0).node_name == "a"


def nominated(node, name="new", **spec):
    made = pod(name, **spec)
    return replace(made, status=replace(made.status, nominated_node_name=node))


def test_a_nominated_node_comes_before_a_better_one():
    made = scheduler(on("a", "x", 3))
    made.pod_changed(None, nominated("a", requests={"cpu": 1}), 0.0)
    assert made.schedule_one(0.0).node_name == "a"


def test_only_pods_that_are_not_more_important_respect_a_nomination():
    made = scheduler(on("b", "y", 4, 50))
    made.pod_changed(None, nominated("a", requests={"cpu": 3}, priority=5, scheduling_gates=GATES), 0.0)
    for priority, fits in ((4, False), (5, False), (6, True)):
        made.pod_changed(None, pod("p", {"cpu": 2}, priority=priority, preemption_policy="Never"), 0.0)
        assert isinstance(made.schedule_one(0.0), BindPodInstruction) is fits


def test_a_nomination_that_is_taken_back_helps_others():
    made = scheduler(on("b", "y", 4, 50))
    waiting = nominated("a", requests={"cpu": 3}, priority=5, scheduling_gates=GATES)
    made.pod_changed(None, waiting, 0.0)
    made.pod_changed(None, pod("other", {"cpu": 2}), 0.0)
    assert not isinstance(made.schedule_one(0.0), BindPodInstruction)
    made.pod_changed(waiting, replace(waiting, status=replace(waiting.status, nominated_node_name="")), 9.0)
    assert made.schedule_one(9.0).node_name == "a"


def test_less_important_pods_lose_their_nomination_for_the_node():
    made = scheduler(on("a", "x", 4), on("b", "y", 4, 50))
    waiting = nominated("a", "low", requests={"cpu": 1}, priority=5, scheduling_gates=GATES)
    made.pod_changed(None, waiting, 0.0)
    made.pod_changed(None, pod("new", {"cpu": 4}, priority=10), 0.0)
    assert made.schedule_one(0.0).displaced == (waiting,)


def test_the_reason_of_a_node_is_the_one_without_its_victims():
    made = scheduler(on("a", "x", 4), on("b", "y", 4))
    for name in "ab":
        made.node_changed(node(name), node(name, {"memory": "1Gi"}), 0.0)
        made.pod_changed(None, on(name, f"big-{name}", 0, 90, memory="1Gi"), 0.0)
    made.pod_changed(None, pod("new", {"cpu": 2, "memory": "1Gi"}, priority=10), 0.0)
    failed = made.schedule_one(0.0)
    assert reasons(failed) == "0/2 nodes are available: 2 Insufficient cpu, 2 Insufficient memory."
    assert preemption(failed) == "0/2 nodes are available: 2 Insufficient memory."


def test_a_rejection_by_pre_filter_says_that_preemption_does_not_help():
    made = scheduler()
    term = NodeSelectorTerm(
        match_fields=(NodeSelectorRequirement(key="metadata.name", operator="In", values=()),)
    )
    made.pod_changed(None, pod("new", required=(term,), priority=1), 0.0)
    failed = made.schedule_one(0.0)
    assert reasons(failed) == "0/2 nodes are available: pod affinity terms conflict."
    assert preemption(failed) == "0/2 nodes are available: 2 Preemption is not helpful for scheduling."


def test_a_victim_that_cannot_be_deleted_is_tried_again_after_a_back_off():
    """Nothing else waits, which would otherwise shorten the back-off."""
    made = scheduler(on("a", "x", 4), on("b", "y", 4))
    made.pod_changed(None, pod("new", {"cpu": 2}, priority=10), 0.0)
    made.on_preemption_failed(made.schedule_one(0.0), 0.0)
    assert made.schedule_one(0.9) is None
    assert made.queue.next_deadline() == 1.0
    assert made.schedule_one(1.0).victims


def test_what_is_remembered_about_nodes_is_what_a_new_scheduler_finds():
    chance = random.Random(3)
    pods = {name: on(name, name, 1) for name in "ab"}
    made = scheduler(*pods.values())
    asking = pod("new", {"cpu": 4}, priority=10)

    def candidates(core):
        found = core.cycles["default-scheduler"].run(asking).diagnosis.candidates
        return {each.node: (each.violations, each.victims) for each in found}

    for step in range(80):
        name = f"p{chance.randrange(4)}"
        old = pods.pop(name, None)
        if old is None or chance.random() < 0.5:
            started = chance.randrange(9)
            changed = old or on(chance.choice("ab"), name, 1, chance.choice([0, 5, 50]))
            pods[name] = replace(changed, status=replace(changed.status, start_time=START.format(started)))
        made.pod_changed(old, pods.get(name), float(step))
        assert candidates(made) == candidates(scheduler(*pods.values()))
