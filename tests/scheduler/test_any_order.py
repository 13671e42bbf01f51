"""The scheduler beside an API server that it sees late, by broken watches, and whose answers get lost.

Whatever the order: no room is given away twice, no pod is bound twice, and whenever all is told, caches and
queue are what they would be if they were made anew.
"""

import os
import random

import pytest
from msgspec.structs import replace
from scheduler_objects import node, pod

from kube.client.cache.store import Indexer
from kube.scheduler.framework.status import Code, Status
from kube.scheduler.scheduler import BindPodInstruction, Scheduler, SchedulingFailureReport
from tests.scheduler.comparer import differences

CPU = 4
NAMES = "abcde"
STEPS = 1500
SEEDS = 200 if os.environ.get("HYPOTHESIS_PROFILE") == "search" else 8
LOST = Status(Code.UNKNOWN, ("timeout",))
REFUSED = Status(Code.ERROR, ("conflict",))


def is_free(each):
    """Whether the API server would still bind the pod."""
    return not each.spec.node_name and each.metadata.deletion_timestamp is None


class Cluster:
    """Each method without arguments is a possible event, and WEIGHTS says how often it happens."""

    def __init__(self, seed):
        self.chance = random.Random(seed)
        self.now = 0.0
        self.version = 0
        self.pods = {}
        """By name, as the API server has them."""
        self.ours = {}
        """The node of each pod that this scheduler has bound, by UID."""
        self.events = []
        """The events that the watch has not delivered yet."""
        self.binding = []
        self.limbo = []
        """Requests that their sender has given up, and that may have their effect yet."""
        self.cache = Indexer()
        self.nodes = {f"n{i}": node(f"n{i}", {"cpu": CPU}) for i in range(3)}
        self.scheduler = Scheduler(random.Random(seed))
        for each in self.nodes.values():
            self.scheduler.node_changed(None, each, 0.0)

    # The API server

    def write(self, name, new):
        self.version += 1
        old = self.pods.pop(name, None)
        if new is None:
            self.events.append((self.cache.remove, self.at_this_version(old)))
        else:
            self.pods[name] = self.at_this_version(new)
            self.events.append((self.cache.put, self.pods[name]))

    def at_this_version(self, each):
        return replace(each, metadata=replace(each.metadata, resource_version=str(self.version)))

    def bind(self, bind):
        """Make the binding; False if the API server refuses it."""
        known = self.pods.get(bind.pod.metadata.name)
        if known is None or known.metadata.uid != bind.pod.metadata.uid:
            return False
        if not is_free(known):
            return False
        self.write(known.metadata.name, replace(known, spec=replace(known.spec, node_name=bind.node_name)))
        self.ours[known.metadata.uid] = bind.node_name
        return True

    def known(self):
        name = self.chance.choice(NAMES)
        return name, self.pods.get(name)

    # Its users, and other schedulers

    def create(self):
        name, known = self.known()
        if known is not None:
            self.write(name, None)
        self.write(name, pod(name, {"cpu": self.chance.randint(1, CPU)}))

    def delete(self):
        name, known = self.known()
        if known is not None:
            self.write(name, None)

    def begin_to_delete(self):
        """From now on the API server refuses to bind the pod."""
        name, known = self.known()
        if known is not None:
            meta = replace(known.metadata, deletion_timestamp="2026-01-01T00:00:00Z")
            self.write(name, replace(known, metadata=meta))

    def change(self):
        name, known = self.known()
        if known is not None:
            meta = replace(known.metadata, labels={"version": str(self.version)})
            self.write(name, replace(known, metadata=meta))

    def bind_elsewhere(self):
        name, known = self.known()
        if known is not None and is_free(known):
            to = self.chance.choice(sorted(self.nodes))
            self.write(name, replace(known, spec=replace(known.spec, node_name=to)))

    # The watches

    def tell(self, changes):
        for old, new in changes:
            self.scheduler.pod_changed(old, new, self.now)

    def watch(self):
        if self.events:
            apply, each = self.events.pop(0)
            self.tell(apply(each))

    def relist(self):
        self.events.clear()
        self.tell(self.cache.replace(self.pods.values()))

    def lose_a_node(self):
        """And have it back."""
        each = self.nodes[self.chance.choice(sorted(self.nodes))]
        self.scheduler.node_changed(each, None, self.now)
        self.scheduler.node_changed(None, each, self.now)

    # The scheduler

    def taken(self, name):
        """The resources of a node that this scheduler has assigned, or may have assigned."""
        mine = [p for p in self.pods.values() if self.ours.get(p.metadata.uid) == name]
        free = {p.metadata.uid for p in self.pods.values() if is_free(p)}
        asked = {b.pod.metadata.uid: b.pod for b in (*self.binding, *self.limbo) if b.node_name == name}
        mine += [p for uid, p in asked.items() if uid in free]
        return sum(int(p.spec.containers[0].resources.requests["cpu"]) for p in mine)

    def schedule(self):
        self.now += self.chance.choice([0.0, 1.0, 20.0])
        instruction = self.scheduler.schedule_one(self.now)
        assert not isinstance(instruction, SchedulingFailureReport) or instruction.error is None, (
            instruction.error
        )
        if isinstance(instruction, BindPodInstruction):
            uid = instruction.pod.metadata.uid
            alive = {each.metadata.uid for each in self.pods.values()}
            assert instruction.again or uid not in self.ours or uid not in alive, "a bound pod is scheduled"
            assert uid not in {bind.pod.metadata.uid for bind in self.binding}
            self.binding.append(instruction)
            assert self.taken(instruction.node_name) <= CPU, "room is given away twice"

    def answer(self):
        if self.binding:
            bind = self.binding.pop(self.chance.randrange(len(self.binding)))
            if self.bind(bind):
                self.scheduler.on_bound(bind)
            else:
                self.look_up(bind, REFUSED)

    def lose_the_answer(self):
        """The request has had its effect, has it later, or never; and perhaps the pod can't be read,
        either.
        """
        if self.binding:
            bind = self.binding.pop(self.chance.randrange(len(self.binding)))
            match self.chance.randrange(3):
                case 0:
                    self.bind(bind)
                case 1:
                    self.limbo.append(bind)
            if self.chance.randrange(2):
                self.look_up(bind, LOST)
            else:
                self.scheduler.on_bind_failed(bind, LOST, self.now)

    def look_up(self, bind, status):
        """As the actor does after an error."""
        known = self.pods.get(bind.pod.metadata.name)
        if known is None or known.metadata.uid != bind.pod.metadata.uid:
            status = REFUSED
        elif known.spec.node_name:
            self.scheduler.pod_changed(None, known, self.now)
            if known.spec.node_name == bind.node_name:
                self.scheduler.on_bound(bind)
                return
            status = REFUSED
        self.scheduler.on_bind_failed(bind, status, self.now)

    def arrive_late(self):
        if self.limbo:
            self.bind(self.limbo.pop(0))

    def rest(self):
        """Delivers all events and answers, and checks the state."""
        while self.limbo:
            self.arrive_late()
        idle = 0
        while idle < 20:
            while self.binding:
                self.answer()
            while self.events:
                self.watch()
            self.schedule()
            idle = 0 if self.binding else idle + 1
        assert differences(self.scheduler, self.nodes.values(), self.pods.values()) == []


WEIGHTS = {
    Cluster.create: 10,
    Cluster.delete: 4,
    Cluster.begin_to_delete: 2,
    Cluster.change: 8,
    Cluster.bind_elsewhere: 2,
    Cluster.watch: 30,
    Cluster.relist: 2,
    Cluster.lose_a_node: 1,
    Cluster.schedule: 20,
    Cluster.answer: 10,
    Cluster.lose_the_answer: 5,
    Cluster.arrive_late: 3,
    Cluster.rest: 1,
}


@pytest.mark.parametrize("seed", range(SEEDS))
def test_resources_are_allocated_once_and_every_pod_is_bound_once(seed):
    cluster = Cluster(seed)
    for step in cluster.chance.choices(list(WEIGHTS), WEIGHTS.values(), k=STEPS):
        step(cluster)
    cluster.rest()
