"""The pods of a PodGroup are bound together: at least as many as its policy says, or none."""

import random
from collections import defaultdict

import pytest
from msgspec.structs import replace
from scheduler_objects import node, pod

from kube.api.types.core_v1 import PodCondition, PodSchedulingGroup
from kube.api.types.scheduling_v1beta1 import (
    AllDisruptionMode,
    BasicSchedulingPolicy,
    DisruptionMode,
    GangSchedulingPolicy,
    PodGroup,
    PodGroupSchedulingPolicy,
    PodGroupSpec,
)
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.client.cache.store import Indexer
from kube.scheduler.framework.events import NODE_ADD
from kube.scheduler.scheduler import BindPodInstruction, Scheduler, SchedulingFailureReport
from tests.scheduler.comparer import differences

UNSCHEDULABLE = "pod group is unschedulable"
WHOLE = DisruptionMode(all=AllDisruptionMode())
NO_VICTIMS = "pod group preemption: No preemption victims found for incoming preemptor"


def group(minimum, name="gang", **spec):
    policy = (
        PodGroupSchedulingPolicy(gang=GangSchedulingPolicy(min_count=minimum))
        if minimum
        else PodGroupSchedulingPolicy(basic=BasicSchedulingPolicy())
    )
    return PodGroup(
        metadata=ObjectMeta(name=name, namespace="default", uid=f"uid-{name}"),
        spec=PodGroupSpec(scheduling_policy=policy, **spec),
    )


def member(cpu=1, of="gang", **spec):
    return pod(requests={"cpu": cpu}, scheduling_group=PodSchedulingGroup(pod_group_name=of), **spec)


class Place:
    """Two or more nodes. ``go_on`` does what the scheduler asks for, as its actor would."""

    def __init__(self, *cpus):
        self.caches, self.now, self.written = defaultdict(Indexer), 0.0, []
        self.core = Scheduler(random.Random(1), lister=self.caches.__getitem__, later=self.written.append)
        self.pods = {}
        for number, cpu in enumerate(cpus):
            self.core.node_changed(None, node(f"n{number}", {"cpu": cpu}), self.now)

    def put(self, each):
        if not isinstance(each, PodGroup):
            self.core.pod_changed(self.pods.get(each.metadata.uid), each, self.now)
            self.pods[each.metadata.uid] = each
            return
        old = self.caches[PodGroup].get("default", each.metadata.name)
        self.caches[PodGroup].put(each)
        self.core.object_changed(old, each, self.now)

    def remove(self, each):
        self.core.pod_changed(self.pods.pop(each.metadata.uid), None, self.now)

    def go_on(self):
        """Returns the failures."""
        self.now += 20.0
        failures = []
        while (found := self.core.schedule_one(self.now)) is not None:
            if isinstance(found, SchedulingFailureReport):
                failures.append(found)
                continue
            assert isinstance(found, BindPodInstruction)
            self.core.on_bound(found)
            self.put(replace(found.pod, spec=replace(found.pod.spec, node_name=found.node_name)))
        for failed in failures:
            for victim in failed.victims:
                if victim.metadata.uid in self.pods:
                    self.remove(victim)
            if failed.victims:
                self.core.on_victims_deleted(failed, self.now)
        return failures

    def bound(self, of="gang"):
        return sum(
            bool(each.spec.node_name)
            for each in self.pods.values()
            if each.spec.scheduling_group and each.spec.scheduling_group.pod_group_name == of
        )


@pytest.mark.parametrize("seed", range(30))
def test_a_gang_is_bound_only_if_its_minimum_fits(seed):
    """The number that fits is known in advance, because all pods are alike."""
    chance = random.Random(seed)
    cpus, size = [chance.randint(1, 6) for _ in range(chance.randint(1, 5))], chance.randint(1, 3)
    count = chance.randint(1, 10)
    minimum = chance.randint(1, count)
    place = Place(*cpus)
    objects = [group(minimum), *(member(size) for _ in range(count))]
    chance.shuffle(objects)
    for each in objects:
        place.put(each)
    failures = place.go_on()
    room = min(count, sum(cpu // size for cpu in cpus))
    assert place.bound() == (room if room >= minimum else 0)
    assert len(failures) == count - place.bound()
    assert differences(place.core, place.core.cache.columns.nodes[: len(cpus)], place.pods.values()) == []


def test_two_gangs_do_not_hold_room_from_each_other():
    place = Place(3, 3)
    for name in ("one", "two"):
        place.put(group(4, name))
    for _ in range(4):
        for name in ("one", "two"):
            place.put(member(of=name))
    place.go_on()
    assert sorted((place.bound("one"), place.bound("two"))) == [0, 4]


def test_pods_wait_for_their_group_and_for_each_other():
    place = Place(4)
    first, second = member(), member()
    place.put(first)
    assert place.go_on() == [], "the group does not exist"
    place.put(group(2))
    assert place.go_on() == [], "the gang is not complete"
    place.put(second)
    place.go_on()
    assert place.bound() == 2
    place.put(member())
    place.go_on()
    assert place.bound() == 3, "the gang runs, so a further pod needs no company"


def test_a_smaller_minimum_lets_the_gang_be_scheduled():
    place = Place(2)
    place.put(group(3))
    for _ in range(3):
        place.put(member())
    failures = place.go_on()
    why = "minCount (3) cannot be satisfied: 2 scheduled, 0 remaining"
    alone = f"{UNSCHEDULABLE}, {why}, {NO_VICTIMS}"
    assert [each.note for each in failures] == [
        alone,
        alone,
        (
            "0/1 nodes are available: 1 Insufficient cpu. no new claims to deallocate, "
            "preemption: not eligible due to workload aware preemption enabled"
        ),
    ]
    place.put(group(2))
    place.go_on()
    assert place.bound() == 2


def test_room_for_a_whole_gang_starts_it():
    place = Place(2, 1)
    place.put(group(4))
    for _ in range(4):
        place.put(member())
    place.go_on()
    assert place.bound() == 0
    place.core.node_changed(None, node("new", {"cpu": 1}), place.now)
    place.go_on()
    assert place.bound() == 4


def test_a_basic_group_binds_its_pods_one_by_one():
    place = Place(1)
    place.put(group(0))
    for _ in range(3):
        place.put(member())
    place.go_on()
    assert place.bound() == 1


def test_a_gang_preempts_only_if_all_of_it_will_fit():
    place = Place(2, 2)
    small = [pod(requests={"cpu": 1}, priority=0, node_name=f"n{number % 2}") for number in range(4)]
    for each in small:
        place.put(each)
    place.put(group(5, "large", priority=10))
    for _ in range(5):
        place.put(member(of="large", priority=10))
    place.go_on()
    assert len([each for each in place.pods.values() if each.spec.node_name]) == 4, "nothing was preempted"
    place.put(group(3, priority=10))
    for _ in range(3):
        place.put(member(priority=10))
    (first, *others) = place.go_on()
    assert len(first.victims) == 3
    assert (first.group, len(first.waiting)) == ("uid-gang", 3)
    assert not any(each.victims for each in others)
    place.go_on()
    assert place.bound() == 3
    assert place.bound("large") == 0
    assert sum(each.metadata.uid in place.pods for each in small) == 1
    assert differences(place.core, place.core.cache.columns.nodes[:2], place.pods.values()) == []


@pytest.mark.parametrize("seed", range(30))
def test_a_gang_preempts_no_more_than_it_needs(seed):
    """All pods want one CPU, so the cluster's room is known in advance."""
    chance = random.Random(seed)
    cpus = [chance.randint(1, 5) for _ in range(chance.randint(1, 5))]
    place = Place(*cpus)
    free = list(cpus)
    for number in range(chance.randint(0, 4)):
        mode = chance.choice([None, WHOLE])
        place.put(group(1, f"old-{number}", priority=number, disruption_mode=mode))
    for _ in range(sum(cpus)):
        number, at = chance.randrange(5), chance.randrange(len(cpus))
        if free[at] and chance.random() < 0.8:
            free[at] -= 1
            of = {"scheduling_group": PodSchedulingGroup(pod_group_name=f"old-{number}")}
            place.put(pod(requests={"cpu": 1}, priority=number, node_name=f"n{at}", **of))
    size = chance.randint(1, sum(cpus))
    place.put(group(size, priority=3))
    for _ in range(size):
        place.put(member(priority=3))
    before = dict(place.pods)
    for _ in range(3):
        place.go_on()
    lost = [each for uid, each in before.items() if uid not in place.pods]
    less_important = sum(bool(each.spec.node_name) and each.spec.priority < 3 for each in before.values())
    assert place.bound() == (size if size <= sum(free) + less_important else 0)
    assert bool(lost) == (place.bound() > sum(free))
    assert all(each.spec.priority < 3 for each in lost)
    columns = place.core.cache.columns
    assert differences(place.core, columns.nodes[: len(cpus)], place.pods.values()) == []


@pytest.mark.parametrize("mode", [None, WHOLE], ids=["single", "all"])
@pytest.mark.parametrize("preemptor", ["pod", "gang"])
def test_pods_of_a_group_are_preempted_alone_or_together(mode, preemptor):
    place = Place(1, 1, 1)
    place.put(group(2, "old", disruption_mode=mode))
    for number in range(2):
        place.put(member(of="old", node_name=f"n{number}"))
    place.put(pod(requests={"cpu": 1}, priority=5, node_name="n2"))
    if preemptor == "pod":
        place.put(pod(requests={"cpu": 1}, priority=3))
    else:
        place.put(group(1, priority=3))
        place.put(member(priority=3))
    place.go_on()
    place.go_on()
    assert place.bound("old") == (1 if mode is None else 0)
    assert len([each for each in place.pods.values() if each.spec.node_name]) == (3 if mode is None else 2)


def test_a_gang_waits_for_the_end_of_its_victims():
    place = Place(1)
    old = pod(requests={"cpu": 1}, node_name="n0")
    place.put(old)
    place.put(group(1, priority=3))
    new = member(priority=3)
    place.put(new)
    failed = place.core.schedule_one(20.0)
    assert [failed.victims, failed.nominated] == [(old,), "n0"]
    place.core.queue.requeue_pods_for_event(NODE_ADD, None, node("x"), 40.0)
    assert place.core.schedule_one(40.0) is None, "the deletion has not begun"
    target = PodCondition(type="DisruptionTarget", status="True", reason="PreemptionByScheduler")
    leaving = replace(
        old,
        metadata=replace(old.metadata, deletion_timestamp="2026-01-01T00:00:00Z"),
        status=replace(old.status, conditions=(target,)),
    )
    place.put(leaving)
    place.core.on_victims_deleted(failed, 60.0)
    again = place.core.schedule_one(60.0)
    assert (again.victims, again.nominated) == ((), "n0")
    place.remove(leaving)
    assert place.core.schedule_one(80.0).node_name == "n0"


def test_a_gang_that_fits_in_another_way_preempts_nothing():
    """Alone, the first pod would take the only node that the second one may use."""
    place = Place()
    place.core.node_changed(None, node("large", {"cpu": 8}), 0.0)
    place.core.node_changed(None, node("special", {"cpu": 4}, labels={"type": "special"}), 0.0)
    place.put(pod(requests={"cpu": 6}, node_name="large"))
    place.put(group(2, priority=3))
    place.put(member(priority=3))
    place.put(member(4, priority=3, node_selector={"type": "special"}))
    assert place.go_on() == []
    assert (place.bound(), len(place.pods)) == (2, 3)
    assert differences(place.core, place.core.cache.columns.nodes[:2], place.pods.values()) == []


def test_an_error_without_a_text_binds_no_pod_of_a_gang(monkeypatch):
    place = Place(4)
    place.put(group(1))
    for _ in range(2):
        place.put(member())
    cycle = place.core.cycles["default-scheduler"]
    run, tried = cycle.run, []

    def fail_later(each, nominated=""):
        tried.append(each)
        if len(tried) > 1:
            raise RuntimeError
        return run(each, nominated)

    monkeypatch.setattr(cycle, "run", fail_later)
    failures = place.go_on()
    assert [each.is_error for each in failures] == [True, True]
    assert place.bound() == 0


BAD = {
    "scheduler": (
        {"scheduler_name": "other"},
        '.spec.schedulerName set, got: "other" and "default-scheduler"',
    ),
    "priority": ({"priority": 7}, "priority as the pod group's priority, got 7 and 0"),
    "policy": ({"preemption_policy": "Never"}, "preemption policy, got Never and PreemptLowerPriority"),
}


@pytest.mark.parametrize(("spec", "why"), BAD.values(), ids=BAD)
def test_the_pods_of_a_group_must_share_their_scheduling_settings(spec, why):
    place = Place(4)
    place.put(group(1))
    other = member(node_name="n0", **spec)
    place.put(other)
    place.put(member())
    (failed,) = place.go_on()
    assert failed.note == f"all pods in a single pod group should have the same {why}"
    assert failed.is_error
    assert place.bound() == 1


def test_a_gang_that_does_not_fit_after_all_keeps_no_room():
    """A more important pod has taken some of the room that was made for the gang."""
    place = Place(2)
    for _ in range(2):
        place.put(pod(requests={"cpu": 1}, node_name="n0"))
    place.put(group(2, priority=3))
    for _ in range(2):
        place.put(member(priority=3))
    assert [each.nominated for each in place.go_on()] == ["n0", "n0"]
    place.put(pod(requests={"cpu": 1}, priority=9, node_name="n0"))
    assert [each.nominated for each in place.go_on()] == ["", ""]
    alone = pod(requests={"cpu": 1}, priority=3)
    place.put(alone)
    place.go_on()
    assert place.pods[alone.metadata.uid].spec.node_name == "n0"
