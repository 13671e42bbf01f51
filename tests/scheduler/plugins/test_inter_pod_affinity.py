"""InterPodAffinity: who fits beside whom, by labels, namespaces and topology keys, and which events help a rejected pod."""

import pytest
from msgspec.structs import replace
from scheduler_objects import node, pod, reasons
from small_cluster import SmallCluster, labelled

from kube.api.types.core_v1 import (
    Affinity,
    Namespace,
    PodAffinity,
    PodAffinityTerm,
    PodAntiAffinity,
    WeightedPodAffinityTerm,
)
from kube.apimachinery.meta.v1 import LabelSelector, LabelSelectorRequirement, ObjectMeta
from kube.scheduler.framework.profile import Profile
from kube.scheduler.plugins.inter_pod_affinity import InterPodAffinityArgs
from kube.scheduler.scheduler import SchedulingFailureReport

HOST, ZONE = "host", "zone"
WEB, API = {"app": "web"}, {"app": "api"}
ALONE = "node(s) didn't match pod affinity rules"
UNWELCOME = "node(s) didn't match pod anti-affinity rules"
BANNED = "node(s) didn't satisfy existing pods anti-affinity rules"


def term(labels, key=ZONE, *, team=None, **more):
    """``team``: select the namespaces with this label; "" selects all namespaces."""
    selector = None if team is None else LabelSelector(match_labels={"team": team} if team else {})
    return PodAffinityTerm(
        topology_key=key,
        label_selector=LabelSelector(match_labels=labels),
        namespace_selector=selector,
        **more,
    )


def made(labels=None, *, near=(), apart=(), likes=(), dislikes=(), namespace="default"):
    """A pod with required terms, and preferred ones as (weight, term)."""
    wanted, avoided = (
        tuple(WeightedPodAffinityTerm(weight=weight, pod_affinity_term=each) for weight, each in terms)
        for terms in (likes, dislikes)
    )
    affinity = Affinity(
        pod_affinity=PodAffinity(
            required_during_scheduling_ignored_during_execution=tuple(near),
            preferred_during_scheduling_ignored_during_execution=wanted,
        )
        if near or likes
        else None,
        pod_anti_affinity=PodAntiAffinity(
            required_during_scheduling_ignored_during_execution=tuple(apart),
            preferred_during_scheduling_ignored_during_execution=avoided,
        )
        if apart or dislikes
        else None,
    )
    each = pod()
    return labelled(replace(each, spec=replace(each.spec, affinity=affinity)), labels or {}, namespace)


def cluster(profile=None):
    """Nodes a1 and a2 are in one zone, b1 in another, and c1 in none."""
    found = SmallCluster(profile=profile)
    for name in ("a1", "a2", "b1", "c1"):
        found.put_node(node(name, labels={HOST: name} if name == "c1" else {HOST: name, ZONE: name[0]}))
    for name, team in (("default", "red"), ("other", "red"), ("third", "blue")):
        found.put(Namespace(metadata=ObjectMeta(name=name, labels={"team": team})))
    return found


RULES = {
    "near": (made(WEB), made(near=[term(WEB)]), {"a1": 0, "a2": 0, "b1": ALONE, "c1": ALONE}),
    "near, on the same host": (
        made(WEB),
        made(near=[term(WEB, HOST)]),
        {"a1": 0, "a2": ALONE, "b1": ALONE, "c1": ALONE},
    ),
    "near, but one pod must match all terms": (
        made(WEB),
        made(near=[term(WEB), term(API)]),
        dict.fromkeys(("a1", "a2", "b1", "c1"), ALONE),
    ),
    "the first of a group goes to any zone": (
        made(API),
        made(WEB, near=[term(WEB)]),
        {"a1": 0, "a2": 0, "b1": 0, "c1": ALONE},
    ),
    "apart": (made(WEB), made(apart=[term(WEB)]), {"a1": UNWELCOME, "a2": UNWELCOME, "b1": 0, "c1": 0}),
    "apart from others, who say so": (
        made(apart=[term(WEB)]),
        made(WEB),
        {"a1": BANNED, "a2": BANNED, "b1": 0, "c1": 0},
    ),
    "apart from each other": (
        made(WEB, apart=[term(WEB, HOST)]),
        made(WEB, apart=[term(WEB, HOST)]),
        {"a1": UNWELCOME, "a2": 0, "b1": 0, "c1": 0},
    ),
    "a term means its pod's namespace": (
        made(WEB, namespace="other"),
        made(apart=[term(WEB)]),
        dict.fromkeys(("a1", "a2", "b1", "c1"), 0),
    ),
    "named namespaces": (
        made(WEB, namespace="other"),
        made(apart=[term(WEB, namespaces=("other",))]),
        {"a1": UNWELCOME, "a2": UNWELCOME, "b1": 0, "c1": 0},
    ),
    "namespaces by their labels": (
        made(WEB, namespace="other"),
        made(apart=[term(WEB, team="red")]),
        {"a1": UNWELCOME, "a2": UNWELCOME, "b1": 0, "c1": 0},
    ),
    "other namespaces by their labels": (
        made(WEB, namespace="third"),
        made(apart=[term(WEB, team="red")]),
        dict.fromkeys(("a1", "a2", "b1", "c1"), 0),
    ),
    "all namespaces": (
        made(apart=[term(WEB, team="")], namespace="third"),
        made(WEB),
        {"a1": BANNED, "a2": BANNED, "b1": 0, "c1": 0},
    ),
    "likes": (made(WEB), made(likes=[(3, term(WEB))]), {"a1": 100, "a2": 100, "b1": 0, "c1": 0}),
    "dislikes": (made(WEB), made(dislikes=[(3, term(WEB))]), {"a1": 0, "a2": 0, "b1": 100, "c1": 100}),
    "likes the host more than the zone": (
        made(WEB),
        made(likes=[(50, term(WEB, HOST)), (25, term(WEB))]),
        {"a1": 100, "a2": 33, "b1": 0, "c1": 0},
    ),
    "is liked": (made(likes=[(3, term(WEB))]), made(WEB), {"a1": 100, "a2": 100, "b1": 0, "c1": 0}),
    "is needed": (made(near=[term(WEB)]), made(WEB), {"a1": 100, "a2": 100, "b1": 0, "c1": 0}),
}


@pytest.mark.parametrize(("placed", "new", "judged"), RULES.values(), ids=RULES)
def test_affinity_to_a_placed_pod_selects_the_fitting_nodes(placed, new, judged):
    found = cluster()
    found.place(placed, "a1")
    assert found.judged(new, "InterPodAffinity") == judged


def test_arguments_change_what_placed_pods_mean():
    def scores(**arguments):
        found = cluster(Profile(args={"InterPodAffinity": InterPodAffinityArgs(**arguments)}))
        found.place(made(near=[term(WEB)]), "a1")
        found.place(made(likes=[(4, term(WEB))]), "b1")
        return [found.judged(made(WEB), "InterPodAffinity")[name] for name in ("a1", "b1")]

    assert scores() == [25, 100]
    assert scores(hard_pod_affinity_weight=8) == [100, 50]
    assert scores(hard_pod_affinity_weight=0) == [0, 100]
    assert scores(ignore_preferred_terms_of_existing_pods=True) == [0, 0]
    with pytest.raises(
        ValueError, match=r"hardPodAffinityWeight: Invalid value: 101: not in valid range \[0, 100\]"
    ):
        InterPodAffinityArgs(hard_pod_affinity_weight=101)


def test_namespaces_are_only_watched_for_terms_that_select_them_by_labels():
    found = SmallCluster()
    found.put_node(node("a1", labels={ZONE: "a"}))
    for each in (made(WEB), made(apart=[term(WEB)]), made(apart=[term(WEB, team="", namespaces=("x",))])):
        found.place(each, "a1")
    assert Namespace not in found.caches
    found.scheduler.pod_changed(None, made(apart=[term(WEB, team="red")]), 0.0)
    assert Namespace in found.caches


def test_a_namespace_that_changes_its_labels_changes_the_answers():
    found = cluster()
    found.place(made(WEB, namespace="third"), "a1")
    avoiding = made(apart=[term(WEB, team="red")])
    assert found.judged(avoiding, "InterPodAffinity")["a1"] == 0
    found.put(Namespace(metadata=ObjectMeta(name="third", labels={"team": "red"}, resource_version="2")))
    assert found.judged(avoiding, "InterPodAffinity")["a1"] == UNWELCOME


def test_a_namespace_selector_without_the_label_means_only_such_namespaces():
    """Of all namespaces, only ``default`` and ``other`` lack the team blue."""
    found = cluster()
    found.place(made(WEB, namespace="third"), "a1")
    found.place(made(WEB, namespace="other"), "b1")
    selector = LabelSelector(
        match_expressions=(LabelSelectorRequirement(key="team", operator="NotIn", values=("blue",)),)
    )
    avoiding = made(apart=[replace(term(WEB), namespace_selector=selector)])
    assert found.judged(avoiding, "InterPodAffinity") == {"a1": 0, "a2": 0, "b1": UNWELCOME, "c1": 0}


NEEDS_WEB = made(near=[term(WEB)])
AVOIDS_WEB = made(apart=[term(WEB, HOST)])
IS_WEB = made(WEB)


def relabel(labels):
    return lambda c: c.replace(old := c.placed["a1"][0], labelled(old, labels), "a1")


def relabel_node(name, **labels):
    return lambda c: c.put_node(node(name, labels=labels))


EVENTS = {
    "a wanted pod comes": (NEEDS_WEB, made(API), lambda c: c.place(made(WEB), "a1"), True),
    "another pod comes": (NEEDS_WEB, made(API), lambda c: c.place(made(API), "a1"), False),
    "a pod becomes wanted": (NEEDS_WEB, made(API), relabel(WEB), True),
    "a pod gets other labels": (NEEDS_WEB, made(API), relabel({"app": "db"}), False),
    "a node comes to another zone": (NEEDS_WEB, made(API), relabel_node("b1", zone="c"), True),
    "a node without a zone comes": (NEEDS_WEB, made(API), relabel_node("d1", host="d1"), False),
    "a node gets another label": (
        NEEDS_WEB,
        made(API),
        relabel_node("a1", host="a1", zone="a", x="y"),
        False,
    ),
    "a pod in the way goes": (AVOIDS_WEB, made(WEB), lambda c: c.remove(c.placed["a1"][0], "a1"), True),
    "a pod in the way gets other labels": (AVOIDS_WEB, made(WEB), relabel(API), True),
    "a node leaves the domain": (AVOIDS_WEB, made(WEB), relabel_node("a1", zone="a"), True),
    "any node comes": (AVOIDS_WEB, made(WEB), relabel_node("d1"), True),
    "a pod with anti-affinity goes": (
        IS_WEB,
        made(apart=[term(WEB, HOST)]),
        lambda c: c.remove(c.placed["a1"][0], "a1"),
        True,
    ),
    "a node without pods that avoid this one comes": (
        IS_WEB,
        made(apart=[term(WEB, HOST)]),
        relabel_node("d1", host="d1"),
        True,
    ),
    "one of two pods with anti-affinity gets other labels": (
        IS_WEB,
        made(apart=[term(WEB, HOST)]),
        relabel(API),
        False,
    ),
}


@pytest.mark.parametrize(("waiting", "placed", "event", "helps"), EVENTS.values(), ids=EVENTS)
def test_a_rejected_pod_is_tried_again_when_an_event_may_help(waiting, placed, event, helps):
    found = cluster()
    for name in found.nodes:
        found.place(labelled(placed, placed.metadata.labels, uid=f"on {name}"), name)
    found.scheduler.pod_changed(None, waiting, 0.0)
    failed = found.scheduler.schedule_one(0.0)
    assert isinstance(failed, SchedulingFailureReport)
    assert reasons(failed).startswith("0/4 nodes are available: 4 node(s) didn't ")
    assert found.scheduler.queue.counts["unschedulable"] == 1
    event(found)
    assert found.scheduler.queue.counts["unschedulable"] == (not helps)


def test_a_pod_may_become_the_first_of_its_group():
    """Only the zone of the placed pod will do until this pod is gone."""
    found = cluster()
    found.place(made(WEB), "a1")
    for name in ("a1", "a2"):
        found.put_node(node(name, labels={HOST: name, ZONE: "a"}, unschedulable=True))
    found.scheduler.pod_changed(None, made(WEB, near=[term(WEB)]), 0.0)
    assert isinstance(found.scheduler.schedule_one(0.0), SchedulingFailureReport)
    found.remove(found.placed["a1"][0], "a1")
    assert found.scheduler.schedule_one(20.0).node_name == "b1"
