"""A node that joins finds out which addresses belong to the cluster's pods."""

import sys

import pytest

if sys.platform != "linux":
    pytest.skip("real nodes need Linux", allow_module_level=True)

from kube.cluster.nodes.real_node import guess_cluster_cidr


@pytest.mark.parametrize(
    ("own", "others", "around"),
    [
        ("10.244.3.0/24", [], "10.244.0.0/16"),
        ("10.200.3.0/24", [], "10.128.0.0/9"),
        ("192.168.2.0/24", ["192.168.0.0/24", "fd00:1::/64"], "192.168.0.0/22"),
        ("192.168.2.0/24", ["192.168.2.0/24"], "192.168.2.0/24"),
        ("fd00:10:244:2::/64", ["10.244.0.0/24", "fd00:10:244:1::/64"], "fd00:10:244::/62"),
    ],
)
def test_the_cluster_cidr_is_determined(own: str, others: list[str], around: str):
    assert guess_cluster_cidr(own, others) == around
