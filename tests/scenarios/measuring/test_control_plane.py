"""The control plane needs a majority of etcd's members, and one API server."""

import pytest

from kube import from_dict
from kube.api.types.core_v1 import Node
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.scenarios.measuring.control_plane import (
    QuorumTracker,
    find_control_plane_nodes,
    find_etcd_nodes,
)
from tests.scenarios.questions import dumps


@pytest.mark.parametrize(
    ("roles", "fatal"),
    [(["control-plane"] * 4, 2), (["control-plane"] * 5, 3), (["control-plane"] * 2 + ["etcd"] * 3, 2)],
    ids=["half is no majority", "majority", "last API server"],
)
def test_the_control_plane_is_lost_with_this_many_nodes(roles: list[str], fatal: int) -> None:
    tracker = QuorumTracker()
    nodes = [
        Node(metadata=ObjectMeta(name=f"n{number}", labels={f"node-role.kubernetes.io/{role}": ""}))
        for number, role in enumerate(roles)
    ]
    tracker.begin(nodes, [])
    for count, node in enumerate(nodes, 1):
        tracker.record_power(count, node.metadata.name, is_off=True)
    assert (tracker.lost_at, tracker.has_quorum) == (fatal, "etcd" in roles)


def static_pod(component: str, on: str):
    metadata = {"labels": {"component": component}, "annotations": {"kubernetes.io/config.mirror": "x"}}
    return from_dict(dumps.pod(component, on, {"containers": []}, metadata))


def test_the_control_plane_is_found_by_roles_and_by_static_pods() -> None:
    etcd = {"node-role.kubernetes.io/etcd": ""}
    nodes = [
        from_dict(dumps.node(name, "a", labels))
        for name, labels in zip("abcde", (dumps.CONTROL_PLANE, etcd, etcd, {}, {}), strict=True)
    ]
    pods = [
        static_pod("etcd", "c"),
        static_pod("etcd", "d"),
        static_pod("kube-proxy", "e"),
        static_pod("kube-apiserver", "b"),
    ]
    assert find_etcd_nodes(nodes, pods) == set("bcd")
    assert find_control_plane_nodes(nodes, pods) == set("abcd")
    tracker = QuorumTracker()
    tracker.begin(nodes, pods)
    tracker.record_power(1, "b", is_off=True)
    assert (tracker.lost, tracker.has_quorum) == (("b",), True)


@pytest.mark.parametrize(("labels", "lost"), [(dumps.CONTROL_PLANE, ()), ({}, ("a", "b"))])
def test_a_new_node_of_the_control_plane_replaces_a_member(labels, lost) -> None:
    nodes = [from_dict(dumps.node(name, "a", dumps.CONTROL_PLANE)) for name in "abc"]
    tracker = QuorumTracker()
    tracker.begin(nodes, [])
    tracker.record_power(1, "worker", is_off=True)
    tracker.record_power(1, "a", is_off=True)
    tracker.on_node_change(2, nodes[0], None)
    tracker.on_node_change(3, None, from_dict(dumps.node("new", "a", labels)))
    tracker.on_node_change(4, nodes[1], None)
    assert tracker.lost == lost
