"""A pod goes to one of the best nodes, although only the changed ones are asked again for each pod."""

import random
from collections import Counter

import numpy as np
import pytest
from msgspec.structs import replace
from scheduler_objects import node, pod
from small_cluster import SmallCluster, labelled

from kube.api.types.core_v1 import TopologySpreadConstraint
from kube.apimachinery.meta.v1 import LabelSelector
from kube.scheduler.best_rows import BestNodeTracker
from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.scheduler import BindPodInstruction, Scheduler

ZONE = "topology.kubernetes.io/zone"
APP = {"app": "web"}
SPREAD = TopologySpreadConstraint(
    topology_key=ZONE,
    max_skew=2,
    when_unsatisfiable="DoNotSchedule",
    label_selector=LabelSelector(match_labels=APP),
)


def best_nodes(scheduler, each):
    cycle = scheduler.cycles["default-scheduler"]
    evaluation = cycle.evaluate_uncached(PodInfo(each, scheduler.cache.facts.get_scheduling_properties(each)))
    return {scheduler.cache.columns.names[row] for row in evaluation.best_node_indexes().tolist()}


@pytest.mark.parametrize("constraints", [(), (SPREAD,)], ids=["free", "spread"])
@pytest.mark.parametrize("seed", range(4))
def test_each_pod_gets_one_of_the_best_nodes(seed, constraints):
    cluster, chance = SmallCluster(seed), random.Random(seed)
    for number in range(30):  # zone a has most of the nodes, and the empty ones are the best
        zone = "a" if number > 8 else "bc"[number % 2]
        cluster.put_node(node(f"n{number}", {"cpu": "64", "pods": "200"}, labels={ZONE: zone}))
    for number in range(150):
        each = labelled(pod(f"p{number}", {"cpu": "1"}, topology_spread_constraints=constraints), APP)
        best = best_nodes(cluster.scheduler, each)
        cluster.scheduler.pod_changed(None, each, 0.0)
        decision = cluster.scheduler.schedule_one(0.0)
        assert isinstance(decision, BindPodInstruction)
        assert decision.node_name in best
        cluster.scheduler.on_bound(decision)
        cluster.place(replace(each, metadata=decision.pod.metadata), decision.node_name)
        if chance.random() < 0.3:
            name = chance.choice([name for name, pods in cluster.placed.items() if pods])
            cluster.remove(chance.choice(cluster.placed[name]), name)


def test_a_better_row_counts_again_once_it_is_allowed():
    """Its score need not rise for that: the pod that kept others away may have asked for nothing."""
    scores, fits = np.array([9, 7, 7]), np.array([True, True, True])
    best, chance = BestNodeTracker(scores, fits), random.Random(1)
    assert best.pick_random_best_node(chance, lambda row: row != 0) is None
    best.restrict_to_nodes(np.array([1, 2]))
    assert best.pick_random_best_node(chance, lambda row: row != 0) in (1, 2)
    best.on_score_changed(0, 9, 9)
    assert best.pick_random_best_node(chance, None) == 0


def test_all_rows_with_the_highest_score_have_the_same_chance():
    scores, fits = np.array([7, 9, 9, 3, 9, 8]), np.array([True, True, True, True, False, True])
    best, chance = BestNodeTracker(scores, fits), random.Random(1)
    found = Counter(best.pick_random_best_node(chance, None) for _ in range(1000))
    assert found.keys() == {1, 2}
    assert min(found.values()) > 400
    for row, score in ((1, 5), (5, 9), (3, 9), (2, 9)):
        before = scores.item(row)
        scores[row] = score
        best.on_score_changed(row, before, score)
    found = Counter(best.pick_random_best_node(chance, lambda row: row != 5) for _ in range(1000))
    assert found.keys() == {2, 3}
    assert min(found.values()) > 400


@pytest.mark.parametrize("seed", range(4))
def test_nodes_with_the_same_room_can_have_different_ports(seed):
    scheduler = Scheduler(random.Random(seed))
    for name in ("a", "b"):
        scheduler.node_changed(None, node(name), 0.0)
    web = {"requests": {"cpu": "1"}, "ports": [("", "TCP", 80)]}
    decisions = []
    for each in (pod("first", **web), pod("plain", {"cpu": "1"}), pod("second", **web)):
        scheduler.pod_changed(None, each, 0.0)
        decisions.append(scheduler.schedule_one(0.0))
    first, plain, second = decisions
    assert isinstance(second, BindPodInstruction)
    assert first.node_name != second.node_name == plain.node_name
