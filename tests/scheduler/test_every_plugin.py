"""Every plugin of the default profile agrees with its description (``oracle``) on random clusters, while pods, nodes and
namespaces come and go.
"""

import os
import random

import pytest
from crowded_cluster import CrowdedCluster
from equipped_cluster import EquippedCluster
from msgspec.structs import replace
from oracle.preemption import choices
from oracle.profile import MODELS, judge
from random_cluster import RandomCluster
from scheduler_objects import reasons

from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.evaluation import REJECTED_NODE_SCORE
from kube.scheduler.framework.diagnosis import Diagnosis, FitError, NodeRejection
from kube.scheduler.schedule_one import SchedulingCycle
from kube.scheduler.scheduler import BindPodInstruction
from tests.repetitions import sample
from tests.scheduler.comparer import differences

SEEDS = 1000 if os.environ.get("HYPOTHESIS_PROFILE") == "search" else sample(10, of=30)
STEPS = 30
KINDS = 6
"""So many kinds of pods are judged again and again, so that answers are reused."""
DESCRIBED_IN_THEIR_TESTS = {"NodeVolumeLimits", "VolumeZone"}


def cycles(cluster):
    """The scheduler's own cycle, which updates earlier answers, and a new one, which has none."""
    own = cluster.scheduler.cycles["default-scheduler"]
    return own, SchedulingCycle(own.framework, cluster.scheduler.cache, random.Random(1))


def answers(cycle, each):
    """What the scheduler finds, in the form of ``oracle.profile.Judgement``."""
    columns = cycle.cache.columns
    info = PodInfo(each, cycle.cache.facts.get_scheduling_properties(each))
    evaluation = cycle.evaluate_nodes_for_pod(info)
    rows = evaluation.feasible_node_indexes()
    names = [columns.names[row] for row in rows]
    diagnosis = evaluation.diagnose()
    rejected = {
        name: diagnosis.status_for_node(row)
        for row, name in enumerate(columns.names)
        if name and name not in names
    }
    found = {"rejected": rejected, "raw": {}, "scores": {}, "totals": {}}
    if names:
        totals = evaluation.total[evaluation.total != REJECTED_NODE_SCORE].tolist()
        found["totals"] = dict(zip(names, totals, strict=True))
        for name, (raw, normalized) in evaluation.scores_by_plugin().items():
            found["raw"][name] = dict(zip(names, raw.tolist(), strict=True))
            found["scores"][name] = dict(zip(names, normalized.tolist(), strict=True))
    return found


def expected(cluster, each):
    """PodTopologySpread writes -1 for a node without a score. An opinion that is 0 everywhere may be left out."""
    found = judge(each, cluster)
    raw = {
        plugin: {name: -1 if score is None else score for name, score in scores.items()}
        for plugin, scores in found.raw.items()
    }
    return {"rejected": found.rejected, "raw": raw, "scores": found.scores, "totals": found.totals}


def without_indifference(found):
    """InterPodAffinity has no opinion if no term matters. Its description says 0 for all nodes then."""
    for part in ("raw", "scores"):
        if not any(found[part].get("InterPodAffinity", {}).values()):
            found[part].pop("InterPodAffinity", None)
    return found


@pytest.mark.parametrize("seed", range(SEEDS))
def test_filters_reasons_and_scores_are_those_of_the_description(seed):
    cluster = RandomCluster(seed)
    kinds = [cluster.random_pod() for _ in range(KINDS)]
    for _ in range(STEPS):
        cluster.change()
        for each in cluster.chance.sample(kinds, 2):
            wanted = without_indifference(expected(cluster, each))
            for cycle in cycles(cluster):
                assert without_indifference(answers(cycle, each)) == wanted
    pods = [each for found in cluster.placed.values() for each in found]
    assert differences(cluster.scheduler, cluster.nodes.values(), pods) == []


@pytest.mark.parametrize("seed", range(SEEDS))
def test_pods_go_to_one_of_the_best_nodes_or_get_every_reason(seed):
    cluster = RandomCluster(seed)
    kinds = [cluster.random_pod() for _ in range(KINDS)]
    for number in range(STEPS):
        kind = cluster.chance.choice(kinds)
        each = replace(kind, metadata=replace(kind.metadata, uid=f"uid-{number}"))
        found = judge(each, cluster)
        cluster.scheduler.pod_changed(None, each, 0.0)
        decision = cluster.scheduler.schedule_one(0.0)
        assert decision.pod is each
        cluster.scheduler.queue.delete(each.metadata.uid)
        if isinstance(decision, BindPodInstruction):
            assert found.totals[decision.node_name] == max(found.totals.values())
            cluster.place(each, decision.node_name)
        else:
            assert not found.totals
            rejections = [NodeRejection(status, [name]) for name, status in found.rejected.items()]
            assert reasons(decision) == str(FitError(len(cluster.nodes), Diagnosis(rejections)))
        cluster.change()


@pytest.mark.parametrize("seed", range(SEEDS))
def test_pods_get_the_volumes_and_devices_of_the_description(seed):
    cluster = EquippedCluster(seed)
    scheduler = cluster.scheduler
    for _ in range(STEPS):
        each = cluster.random_pod()
        found = judge(each, cluster)
        scheduler.pod_changed(None, each, 0.0)
        nodes = scheduler.explain(each).nodes
        assert {node.name: node.status for node in nodes if not node.status.is_success} == found.rejected
        assert {node.name: node.total for node in nodes if node.status.is_success} == found.totals
        decision = scheduler.schedule_one(0.0)
        assert decision.pod is each
        scheduler.queue.delete(each.metadata.uid)
        assert isinstance(decision, BindPodInstruction) == bool(found.totals)
        if found.totals:
            assert found.totals[decision.node_name] == max(found.totals.values())
            for model in MODELS.values():
                model.reserve(each, cluster.nodes[decision.node_name], cluster)
            cluster.place(each, decision.node_name)
        cluster.change()


@pytest.mark.long
def test_preemption_chooses_the_node_and_the_victims_of_the_description():
    preemptions = 0
    for seed in range(SEEDS):
        cluster = CrowdedCluster(seed)
        kinds = [cluster.random_pod() for _ in range(KINDS)]
        for number, kind in enumerate(cluster.change_each_input(kinds, STEPS // 3)):
            each = replace(kind, metadata=replace(kind.metadata, uid=f"new-{number}"))
            if judge(each, cluster).totals:
                continue
            cluster.scheduler.pod_changed(None, each, 0.0)
            decision = cluster.scheduler.schedule_one(0.0)
            best = choices(each, cluster) or {"": []}
            assert list(decision.victims) == best.get(decision.nominated or ""), f"seed {seed}"
            cluster.scheduler.pod_changed(each, None, 0.0)
            preemptions += bool(decision.victims)
    assert preemptions >= SEEDS


def test_every_plugin_that_chooses_nodes_has_a_description():
    cluster = EquippedCluster(0)
    for _ in range(100):  # some plugins come with the first pod that needs them
        cluster.scheduler.prepare_pod_for_explain(cluster.random_pod())
    (cycle, _) = cycles(cluster)
    framework = cycle.framework
    choosing = {plugin.name for plugin in framework.filters} | {
        each.plugin.name for each in framework.scorers
    }
    assert choosing - DESCRIBED_IN_THEIR_TESTS == MODELS.keys()
    assert {name: model.weight for name, model in MODELS.items() if model.weight} == {
        each.plugin.name: each.weight for each in framework.scorers
    }
