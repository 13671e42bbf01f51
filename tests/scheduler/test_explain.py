import random

from msgspec.structs import replace
from scheduler_objects import node, pod, term

from kube.scheduler.framework.runtime import Framework
from kube.scheduler.schedule_one import DECISION_ANNOTATION, EXPLAIN_ANNOTATION
from kube.scheduler.scheduler import Scheduler


def scheduler(*nodes):
    made = Scheduler(random.Random(1))
    for each in nodes:
        made.node_changed(None, each, 0.0)
    return made


def test_every_node_is_explained_plugin_by_plugin():
    made = scheduler(
        node("a", labels={"disk": "ssd"}),
        node("b", taints=(("slow", "", "PreferNoSchedule"),)),
        node("c", unschedulable=True),
        node("d", {"cpu": "1"}),
    )
    wanted = pod(requests={"cpu": "2", "memory": "4Gi"}, preferred=[(10, term(("disk", "Exists")))])
    explanation = made.explain(wanted)
    assert [n.name for n in explanation.nodes] == ["a", "b", "c", "d"]
    a, b, c, d = explanation.nodes
    assert a.scores == {
        "TaintToleration": 100,
        "NodeAffinity": 100,
        "NodeResourcesFit": 50,
        "NodeResourcesBalancedAllocation": 75,
        "ImageLocality": 0,
    }
    assert a.total == 3 * 100 + 2 * 100 + 50 + 75
    assert (a.raw["NodeAffinity"], b.raw["NodeAffinity"]) == (10, 0), (
        "the weight of the preference that holds"
    )
    assert (a.raw["TaintToleration"], b.raw["TaintToleration"]) == (0, 1), "the taints that are not tolerated"
    assert b.total == 0 + 0 + 50 + 75
    assert (c.status.plugin, c.status.message) == ("NodeUnschedulable", "node(s) were unschedulable")
    assert (d.status.plugin, d.status.message) == ("NodeResourcesFit", "Insufficient cpu")
    assert explanation.best == ("a",)


def test_totals_are_the_weighted_scores_and_nothing_changes():
    made = scheduler(*(node(f"n{i}", {"cpu": str(i + 1)}) for i in range(5)))
    wanted = pod(requests={"cpu": "500m"})
    for _ in range(2):
        explanation = made.explain(wanted)
        for each in explanation.nodes:
            weighted = sum(explanation.weights[name] * score for name, score in each.scores.items())
            assert each.total == weighted
    made.pod_changed(None, wanted, 0.0)
    assert made.schedule_one(0.0).node_name in explanation.best


def test_a_pod_that_asks_for_it_gets_the_decision_with_its_node():
    made = scheduler(node("a", {"cpu": "8"}), node("b"), node("c", unschedulable=True))
    asking = pod("asking", requests={"cpu": "1"})
    asking = replace(asking, metadata=replace(asking.metadata, annotations={EXPLAIN_ANNOTATION: "true"}))
    for each in (asking, pod("silent", requests={"cpu": "1"})):
        made.pod_changed(None, each, 0.0)
    first, second = made.schedule_one(0.0), made.schedule_one(0.0)
    assert first.state.annotations[DECISION_ANNOTATION].startswith(
        "a has the highest score of 2 nodes that fit: 463 = "
    )
    assert first.state.annotations[DECISION_ANNOTATION].endswith("; 1 node(s) were unschedulable")
    assert not second.state.annotations


def test_without_nodes_there_is_a_reason():
    assert scheduler().explain(pod()).message == "no nodes available to schedule pods"


def test_a_pre_filter_rejection_is_the_whole_answer():
    names = [("metadata.name", "In", "a"), ("metadata.name", "In", "b")]
    explanation = scheduler(node("a")).explain(pod(required=[term(fields=names)]))
    assert explanation.message == "0/1 nodes are available: pod affinity terms conflict."
    assert explanation.nodes == ()


def test_a_single_candidate_is_scored_only_for_an_explanation(monkeypatch):
    made = scheduler(node("a"), node("b"))
    pinned = pod(requests={"cpu": "1"}, required=[term(fields=[("metadata.name", "In", "a")])])
    by_name = {each.name: each for each in made.explain(pod(requests={"cpu": "1"})).nodes}
    assert made.explain(pinned).nodes[0] == by_name["a"]
    monkeypatch.setattr(Framework, "run_pre_score", None)
    made.pod_changed(None, pinned, 0.0)
    assert made.schedule_one(0.0).node_name == "a"
