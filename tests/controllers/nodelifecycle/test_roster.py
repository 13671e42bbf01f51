"""What the controller remembers of the nodes between two passes."""

import pytest

from kube.api.types.coordination_v1 import Lease, LeaseSpec
from kube.api.types.core_v1 import Node, NodeCondition, NodeStatus
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.controllers.nodelifecycle.health import Health
from kube.controllers.nodelifecycle.roster import Known, Roster


def node(name, ready="True"):
    conditions = (NodeCondition(type="Ready", status=ready),)
    return Node(metadata=ObjectMeta(name=name), status=NodeStatus(conditions=conditions))


def lease(name, renewed):
    return Lease(metadata=ObjectMeta(name=name), spec=LeaseSpec(renew_time=renewed))


def test_only_nodes_that_changed_are_looked_at():
    roster, (a, b, c) = Roster(), map(node, "abc")
    assert list(roster.changed((a, b))) == [a, b]
    assert list(roster.changed((a, b))) == []
    other = node("b", "False")
    assert list(roster.changed((a, other))) == [other]
    assert list(roster.changed((a, other, c))) == [a, other, c]
    assert set(map(id, roster.changed((other, c, b)))) == {id(other), id(c), id(b)}


def test_changes_that_were_not_read_to_the_end_come_again():
    roster, nodes = Roster(), tuple(map(node, "abc"))
    assert next(roster.changed(nodes)) is nodes[0]
    assert list(roster.changed(nodes)) == list(nodes)


def test_a_renewed_lease_is_a_heartbeat_and_another_change_is_none():
    roster = Roster()
    for name in "ab":
        roster.put(Known.of(node(name), Health(None, "1", 0.0)))
    for each in (lease("a", "2"), lease("b", "1"), lease("stranger", "2")):
        roster.renew(each, 10.0)
    assert {name: known.health.probe for name, known in roster.nodes.items()} == {"a": 10.0, "b": 0.0}
    for each in (lease("a", "2"), lease("b", "3")):
        roster.renew(each, 20.0)
    assert {name: known.health.probe for name, known in roster.nodes.items()} == {"a": 10.0, "b": 20.0}


@pytest.mark.parametrize(("moment", "silent"), [(5.0, ""), (15.0, "a"), (25.0, "ab")])
def test_nodes_are_silent_since_their_last_heartbeat(moment, silent):
    roster = Roster()
    assert roster.silent_since(moment) == []
    for name, probe in (("a", 10.0), ("b", 20.0)):
        roster.put(Known.of(node(name), Health(None, "", probe)))
    for _ in range(2):
        assert "".join(known.node.metadata.name for known in roster.silent_since(moment)) == silent


def test_what_the_nodes_contribute_to_their_zones_is_counted():
    roster = Roster()
    for name, ready in (("a", "True"), ("b", "True"), ("c", "False")):
        roster.put(Known.of(node(name, ready), Health(None, "", 0.0)))
    assert roster.shares == {("", True, True): 2, ("", True, False): 1}
    roster.put(Known.of(node("a", "False"), Health(None, "", 0.0)))
    roster.remove("b")
    assert roster.shares == {("", True, False): 2}
    assert list(roster.unsettled) == ["c", "a"]
