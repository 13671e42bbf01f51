"""The addresses of the pods that Stages play."""

import pytest

from kube.api.types.core_v1 import Node, NodeSpec, Pod, PodSpec, PodStatus
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.client.cache.store import Indexer
from kube.controllers.kwok.addresses import PodIPAllocator
from kube.cri.interface import RuntimeServiceError


@pytest.mark.parametrize(
    ("cidr", "held", "next_one"),
    [
        ("", "10.0.0.2", "10.0.0.3"),
        ("10.1.0.0/24", "10.1.0.2", "10.1.0.3"),
        ("10.1.0.0/24", "192.168.0.1", "10.1.0.2"),
    ],
    ids=["default range", "range of the node", "address from elsewhere"],
)
def test_a_new_pool_leaves_out_the_addresses_of_earlier_pods(cidr, held, next_one):
    nodes, pods = Indexer[Node](), Indexer[Pod]()
    nodes.put(Node(metadata=ObjectMeta(name="n"), spec=NodeSpec(pod_cidr=cidr)))
    metadata = ObjectMeta(name="earlier", namespace="default")
    pods.put(Pod(metadata=metadata, spec=PodSpec(node_name="n"), status=PodStatus(pod_ip=held)))
    addresses = PodIPAllocator(nodes, pods, str)
    assert addresses.get_pod_ip("n", False, "", "later", "default") == next_one


def test_the_address_of_an_earlier_pod_is_released():
    nodes, pods = Indexer[Node](), Indexer[Pod]()
    nodes.put(Node(metadata=ObjectMeta(name="n"), spec=NodeSpec(pod_cidr="10.1.0.0/30")))
    metadata = ObjectMeta(name="earlier", namespace="default")
    pods.put(Pod(metadata=metadata, spec=PodSpec(node_name="n"), status=PodStatus(pod_ip="10.1.0.2")))
    addresses = PodIPAllocator(nodes, pods, str)
    with pytest.raises(RuntimeServiceError, match="no IP addresses available"):
        addresses.get_pod_ip("n", False, "", "later", "default")
    addresses.release_pod_ip("default/earlier")
    assert addresses.get_pod_ip("n", False, "", "later", "default") == "10.1.0.2"
