"""PodTopologySpread: the default constraints, arguments, and the events that help a rejected pod.

``test_every_plugin.py`` has the rules and scores.
"""

import pytest
from msgspec.structs import replace
from oracle.profile import judge
from oracle.topology_spread import HOST, MISMATCH, ZONE
from random_cluster import RandomCluster
from scheduler_objects import node, pod, reasons
from small_cluster import SmallCluster, labelled

from kube.api.types.apps_v1 import ReplicaSet, ReplicaSetSpec, StatefulSet, StatefulSetSpec
from kube.api.types.core_v1 import (
    ReplicationController,
    ReplicationControllerSpec,
    Service,
    ServiceSpec,
    TopologySpreadConstraint,
)
from kube.apimachinery.meta.v1 import LabelSelector, ObjectMeta, OwnerReference
from kube.scheduler.framework.profile import Profile
from kube.scheduler.plugins.spread_constraints import PodTopologySpreadArgs
from kube.scheduler.scheduler import BindPodInstruction, SchedulingFailureReport

WEB_PODS = LabelSelector(match_labels={"app": "web"})


def judged(cluster, each):
    return cluster.judged(each, "PodTopologySpread")


def constraint(key=ZONE, skew=1, action="DoNotSchedule", selector=WEB_PODS, **more):
    return TopologySpreadConstraint(
        topology_key=key, max_skew=skew, when_unsatisfiable=action, label_selector=selector, **more
    )


OWNERS = {
    "ReplicaSet": ("apps/v1", ReplicaSet(spec=ReplicaSetSpec(selector=WEB_PODS))),
    "StatefulSet": ("apps/v1", StatefulSet(spec=StatefulSetSpec(selector=WEB_PODS))),
    "ReplicationController": (
        "v1",
        ReplicationController(spec=ReplicationControllerSpec(selector={"app": "web"})),
    ),
    "Service": ("v1", Service(spec=ServiceSpec(selector={"app": "web"}))),
}


@pytest.mark.parametrize("kind", OWNERS)
@pytest.mark.parametrize("seed", range(3))
def test_pods_of_a_workload_have_the_default_constraints(kind, seed):
    """Nodes without a zone are scored, too."""
    cluster = RandomCluster(seed)
    each = labelled(pod(), {"app": "web"})
    assert "PodTopologySpread" not in judge(each, cluster).scores
    version, workload = OWNERS[kind]
    cluster.put(replace(workload, metadata=ObjectMeta(name="web", namespace="default")))
    if kind != "Service":
        owner = OwnerReference(api_version=version, kind=kind, name="web", uid="1", controller=True)
        each = labelled(each, {"app": "web"}, owner_references=(owner,))
    for _ in range(20):
        cluster.change()
        found = judge(each, cluster)
        scores = found.scores["PodTopologySpread"] if found.totals else {}
        assert judged(cluster, each) == scores | {
            name: status.message for name, status in found.rejected.items()
        }


def test_default_constraints_can_be_configured():
    args = PodTopologySpreadArgs(defaulting_type="List", default_constraints=(constraint(selector=None),))
    cluster = SmallCluster(profile=Profile(args={"PodTopologySpread": args}))
    cluster.put(Service(metadata=ObjectMeta(namespace="default"), spec=ServiceSpec(selector={"app": "web"})))
    for name in "ab":
        cluster.put_node(node(name, labels={ZONE: name}))
    web = labelled(pod(), {"app": "web"})
    cluster.place(web, "a")
    assert judged(cluster, labelled(pod(), {"app": "web"})) == {"a": MISMATCH, "b": 0}


@pytest.mark.parametrize(
    "arguments",
    [
        {"default_constraints": (constraint(selector=None),)},
        {"defaulting_type": "List", "default_constraints": (constraint(),)},
    ],
)
def test_arguments_that_contradict_each_other_are_refused(arguments):
    with pytest.raises(ValueError, match="defaultConstraints"):
        PodTopologySpreadArgs(**arguments)


def test_match_label_keys_narrow_the_selector():
    cluster = SmallCluster()
    for name in "ab":
        cluster.put_node(node(name, labels={ZONE: name}))
    cluster.place(labelled(pod(), {"app": "web", "version": "1"}), "a")
    keys = (constraint(match_label_keys=("version",)),)
    first, second = (
        labelled(pod(topology_spread_constraints=keys), {"app": "web", "version": version})
        for version in "12"
    )
    assert judged(cluster, first) == {"a": MISMATCH, "b": 0}
    assert judged(cluster, second) == {"a": 0, "b": 0}


WEB, API = {"app": "web"}, {"app": "api"}
HELPS = {
    "a matching pod comes": lambda c: c.place(labelled(pod(), WEB), "b"),
    "a matching pod goes": lambda c: c.remove(c.placed["a"][0], "a"),
    "a node with a zone comes": lambda c: c.put_node(node("c", labels={ZONE: "c"})),
    "a node changes its zone": lambda c: c.put_node(node("b", labels={ZONE: "c"})),
    "a node goes": lambda c: c.scheduler.node_changed(c.nodes["b"], None, 20.0),
}
HELPS_NOT = {
    "another pod comes": lambda c: c.place(labelled(pod(), API), "b"),
    "a pod of another namespace comes": lambda c: c.place(labelled(pod(), WEB, "other"), "b"),
    "a node without a zone comes": lambda c: c.put_node(node("c")),
    "a node gets another label": lambda c: c.put_node(node("b", labels={ZONE: "b", "x": "y"})),
}


@pytest.mark.parametrize("event", [*HELPS, *HELPS_NOT])
def test_a_rejected_pod_is_tried_again_when_an_event_may_help(event):
    cluster = SmallCluster()
    for name in "ab":
        cluster.put_node(node(name, labels={ZONE: name}))
        cluster.place(labelled(pod(), WEB), name)
    each = labelled(pod(topology_spread_constraints=(constraint(min_domains=3),)), WEB)
    cluster.scheduler.pod_changed(None, each, 0.0)
    failed = cluster.scheduler.schedule_one(0.0)
    assert isinstance(failed, SchedulingFailureReport)
    assert reasons(failed) == f"0/2 nodes are available: 2 {MISMATCH}."
    assert cluster.scheduler.queue.counts["unschedulable"] == 1
    (HELPS | HELPS_NOT)[event](cluster)
    assert cluster.scheduler.queue.counts["unschedulable"] == (event in HELPS_NOT)


def test_pods_are_spread_one_by_one():
    cluster = SmallCluster()
    for i in range(6):
        cluster.put_node(node(f"n{i}", labels={HOST: f"n{i}", ZONE: "abc"[i % 3]}))
    zones = []
    for _ in range(12):
        each = labelled(pod(topology_spread_constraints=(constraint(), constraint(HOST))), WEB)
        cluster.scheduler.pod_changed(None, each, 0.0)
        bind = cluster.scheduler.schedule_one(0.0)
        assert isinstance(bind, BindPodInstruction)
        zones.append(int(bind.node_name[1:]) % 3)
    assert all(sorted(zones[i : i + 3]) == [0, 1, 2] for i in range(0, 12, 3))
