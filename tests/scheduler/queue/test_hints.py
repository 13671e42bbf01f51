"""Which events give which rejected pods another attempt, for each plugin.

The rows follow EventsToRegister and the hint functions of kube-scheduler's plugins.
"""

import random

import pytest
from msgspec.structs import replace
from scheduler_objects import node, pod, term

from kube.api.types.core_v1 import Toleration, TopologySpreadConstraint
from kube.apimachinery.meta.v1 import LabelSelector
from kube.scheduler.framework.events import (
    ASSIGNED_POD_ADD,
    ASSIGNED_POD_DELETE,
    NODE_ADD,
    NODE_DELETE,
    ClusterEvent,
    EventResource,
    classify_node_update,
    classify_pod_update,
)
from kube.scheduler.scheduler import Scheduler

ANY = Toleration(operator="Exists")
SMALL, LARGE = {"cpu": "1"}, {"cpu": "4"}
ZONE = {"zone": "a"}
ASKS = pod(requests={"cpu": "2"})
PORT = pod(ports=(("", "TCP", 80),))
SSD = pod(required=(term(("disk", "In", "ssd")),))
SPREAD = replace(
    pod(
        topology_spread_constraints=(
            TopologySpreadConstraint(
                topology_key="zone",
                max_skew=1,
                when_unsatisfiable="DoNotSchedule",
                label_selector=LabelSelector(match_labels={"app": "x"}),
            ),
        )
    )
)
TAINT = (("k", "v", "NoSchedule"),)


def placed(each=None, **labels):
    each = each or pod()
    return replace(
        each,
        metadata=replace(each.metadata, labels=labels),
        spec=replace(each.spec, node_name="n"),
    )


def changed(old, new):
    """The event for the change of a node, or of a placed pod."""
    if hasattr(new.spec, "taints"):
        return ClusterEvent(EventResource.NODE, classify_node_update(old, new)), old, new
    return *classify_pod_update(EventResource.ASSIGNED_POD, old, new), old, new


def itself(old, new):
    return *classify_pod_update(EventResource.UNSCHEDULED_POD, old, new), old, new


def added(new):
    return (NODE_ADD if hasattr(new.spec, "taints") else ASSIGNED_POD_ADD), None, new


def gone(old):
    return (NODE_DELETE if hasattr(old.spec, "taints") else ASSIGNED_POD_DELETE), old, None


def tolerant(each):
    return replace(each, spec=replace(each.spec, tolerations=(ANY,)))


ROWS = [
    ("NodeName", ASKS, added(node("n")), True),
    ("NodeName", ASKS, changed(node("n"), node("n", labels=ZONE)), False),
    ("NodeUnschedulable", ASKS, changed(node("n", unschedulable=True), node("n")), True),
    ("NodeUnschedulable", ASKS, added(node("n", unschedulable=True)), False),
    ("NodeUnschedulable", ASKS, itself(ASKS, tolerant(ASKS)), True),
    ("TaintToleration", ASKS, changed(node("n", taints=TAINT), node("n")), True),
    ("TaintToleration", ASKS, changed(node("n"), node("n", taints=TAINT)), False),
    ("TaintToleration", ASKS, changed(node("n"), node("n", labels=ZONE)), False),
    ("TaintToleration", ASKS, itself(ASKS, tolerant(ASKS)), True),
    ("NodeAffinity", SSD, added(node("n", labels={"disk": "ssd"})), True),
    ("NodeAffinity", SSD, added(node("n", labels={"disk": "hdd"})), False),
    ("NodeAffinity", SSD, changed(node("n"), node("n", labels={"disk": "ssd"})), True),
    ("NodeAffinity", SSD, changed(node("n", taints=TAINT), node("n")), False),
    ("NodePorts", PORT, gone(placed(PORT)), True),
    ("NodePorts", PORT, gone(placed()), False),
    ("NodePorts", PORT, added(node("n")), True),
    ("NodeResourcesFit", ASKS, gone(placed()), True),
    ("NodeResourcesFit", ASKS, added(placed()), False),
    ("NodeResourcesFit", ASKS, added(node("n", SMALL)), False),
    ("NodeResourcesFit", ASKS, added(node("n", LARGE)), True),
    ("NodeResourcesFit", ASKS, changed(node("n", SMALL), node("n", LARGE)), True),
    ("NodeResourcesFit", ASKS, changed(node("n", LARGE), node("n", LARGE | {"memory": "64Gi"})), False),
    ("NodeResourcesFit", ASKS, changed(placed(pod(requests=LARGE)), placed(pod(requests=SMALL))), True),
    ("NodeResourcesFit", ASKS, changed(placed(pod(requests=SMALL)), placed(pod(requests=LARGE))), False),
    ("NodeResourcesFit", ASKS, itself(ASKS, replace(ASKS, spec=pod(requests=SMALL).spec)), True),
    ("PodTopologySpread", SPREAD, added(placed(app="x")), True),
    ("PodTopologySpread", SPREAD, gone(placed(app="y")), False),
    ("PodTopologySpread", SPREAD, changed(placed(app="x"), placed(app="y")), True),
    ("PodTopologySpread", SPREAD, gone(node("n", labels=ZONE)), True),
    ("PodTopologySpread", SPREAD, added(node("n")), False),
    ("PodTopologySpread", SPREAD, changed(node("n", labels=ZONE), node("n", labels={"zone": "b"})), True),
    ("DefaultPreemption", ASKS, gone(placed()), False),
]


@pytest.mark.parametrize(("plugin", "waiting", "change", "moves"), ROWS)
def test_only_events_that_may_help_move_a_pod(plugin, waiting, change, moves):
    hints = Scheduler(random.Random(1)).queue.hints
    event, old, new = change
    assert hints.should_requeue(waiting, frozenset({plugin}), event, old, new) is moves
