"""Allocates IP addresses for pods that are simulated by Stages."""

from collections.abc import Callable
from ipaddress import ip_address, ip_network

from kube.api.types.core_v1 import Node, Pod
from kube.api.validation.checks import normalize_ips
from kube.client.cache.lister import Lister
from kube.client.keys import meta_namespace_key
from kube.cri.address_pool import AddressPool

DEFAULT_RANGE = "10.0.0.0/24"
"""KWOK's default CIDR for pods on nodes without a podCIDR."""


class PodIPAllocator:
    """Allocates pod IPs from one pool per pod CIDR."""

    def __init__(self, nodes: Lister[Node], pods: Lister[Pod], of_node: Callable[[str], str]) -> None:
        self._nodes = nodes
        self._pods = pods
        self._get_node_ip = of_node
        self._pools: dict[str, AddressPool] = {}
        self._allocated: dict[str, tuple[str, str]] = {}
        """Maps each pod's ``namespace/name`` to its CIDR and IP."""

    def get_pod_ip(self, node: str, host_network: bool, uid: str, name: str, namespace: str) -> str:  # noqa: ARG002  # matches KWOK's signature
        """Returns the pod's IP, allocating it on the first call."""
        if host_network:
            return self._get_node_ip(node)
        key = f"{namespace}/{name}"
        if key not in self._allocated:
            pod = self._pods.get_by_key(key)
            if pod is not None and pod.status.pod_ip:
                return pod.status.pod_ip
            cidr = _node_pod_cidr(self._nodes.get_by_key(node))
            self._allocated[key] = cidr, self._get_or_create_pool(cidr).allocate()
        return self._allocated[key][1]

    def release_pod_ip(self, pod: str) -> None:
        """Releases the IP of a deleted pod."""
        if (given := self._allocated.pop(pod, None)) is not None:
            self._pools[given[0]].release(given[1])

    def _get_or_create_pool(self, cidr: str) -> AddressPool:
        """Returns the pool for a CIDR. A new pool reserves the addresses that existing pods already use."""
        pool = self._pools.get(cidr)
        if pool is None:
            pool = self._pools[cidr] = AddressPool()
            pool.set_range(cidr)
            network = ip_network(cidr)
            nodes = {node.metadata.name for node in self._nodes.list() if _node_pod_cidr(node) == cidr}
            pods = [pod for pod in self._pods.list() if pod.spec.node_name in nodes]
            taken = {
                meta_namespace_key(pod): (cidr, ip)
                for pod in pods
                for ip in normalize_ips((pod.status.pod_ip,))
                # A KWOK Stage may have given the pod an IP outside the CIDR.
                if not pod.spec.host_network and ip_address(ip) in network
            }
            pool.mark_allocated([ip for _, ip in taken.values()])
            self._allocated.update(taken)
        return pool


def _node_pod_cidr(node: Node | None) -> str:
    return DEFAULT_RANGE if node is None or not node.spec.pod_cidr else node.spec.pod_cidr
