"""The control plane needs a majority of etcd's members, and one API server."""

import pytest

from kube.api.types.core_v1 import Node
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.simulation.scenario.measuring.control_plane import QuorumTracker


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
