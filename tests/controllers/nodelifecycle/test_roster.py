"""What the controller remembers of the nodes between two passes."""

import pytest

from kube.api.types.coordination_v1 import Lease, LeaseSpec
from kube.api.types.core_v1 import Node, NodeCondition, NodeStatus
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.controllers.nodelifecycle.health import NodeHealth
from kube.controllers.nodelifecycle.roster import NodeTracker, ObservedNode


def node(name, ready="True"):
    conditions = (NodeCondition(type="Ready", status=ready),)
    return Node(metadata=ObjectMeta(name=name), status=NodeStatus(conditions=conditions))


def lease(name, renewed):
    return Lease(metadata=ObjectMeta(name=name), spec=LeaseSpec(renew_time=renewed))


def test_only_changed_nodes_are_checked():
    roster, (a, b, c) = NodeTracker(), map(node, "abc")
    assert list(roster.iter_changed_nodes((a, b))) == [a, b]
    assert list(roster.iter_changed_nodes((a, b))) == []
    other = node("b", "False")
    assert list(roster.iter_changed_nodes((a, other))) == [other]
    assert list(roster.iter_changed_nodes((a, other, c))) == [a, other, c]
    assert set(map(id, roster.iter_changed_nodes((other, c, b)))) == {id(other), id(c), id(b)}


def test_changes_that_were_not_read_to_the_end_come_again():
    roster, nodes = NodeTracker(), tuple(map(node, "abc"))
    assert next(roster.iter_changed_nodes(nodes)) is nodes[0]
    assert list(roster.iter_changed_nodes(nodes)) == list(nodes)


def test_a_renewed_lease_is_a_heartbeat_and_another_change_is_none():
    roster = NodeTracker()
    for name in "ab":
        roster.put(ObservedNode.from_node(node(name), NodeHealth(None, "1", 0.0)))
    for each in (lease("a", "2"), lease("b", "1"), lease("stranger", "2")):
        roster.record_lease_renewal(each, 10.0)
    assert {name: known.health.probe for name, known in roster.nodes.items()} == {"a": 10.0, "b": 0.0}
    for each in (lease("a", "2"), lease("b", "3")):
        roster.record_lease_renewal(each, 20.0)
    assert {name: known.health.probe for name, known in roster.nodes.items()} == {"a": 10.0, "b": 20.0}


@pytest.mark.parametrize(("moment", "silent"), [(5.0, ""), (15.0, "a"), (25.0, "ab")])
def test_nodes_are_silent_since_their_last_heartbeat(moment, silent):
    roster = NodeTracker()
    assert roster.find_nodes_silent_since(moment) == []
    for name, probe in (("a", 10.0), ("b", 20.0)):
        roster.put(ObservedNode.from_node(node(name), NodeHealth(None, "", probe)))
    for _ in range(2):
        assert "".join(known.node.metadata.name for known in roster.find_nodes_silent_since(moment)) == silent


def test_what_the_nodes_contribute_to_their_zones_is_counted():
    roster = NodeTracker()
    for name, ready in (("a", "True"), ("b", "True"), ("c", "False")):
        roster.put(ObservedNode.from_node(node(name, ready), NodeHealth(None, "", 0.0)))
    assert roster.shares == {("", True, True): 2, ("", True, False): 1}
    roster.put(ObservedNode.from_node(node("a", "False"), NodeHealth(None, "", 0.0)))
    roster.remove("b")
    assert roster.shares == {("", True, False): 2}
    assert list(roster.unsettled) == ["c", "a"]
