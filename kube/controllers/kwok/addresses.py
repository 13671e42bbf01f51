"""The addresses of the pods that Stages play. Pure."""

from collections.abc import Callable
from ipaddress import ip_address, ip_network

from kube.api.types.core_v1 import Node, Pod
from kube.api.validation.checks import valid_ips
from kube.client.cache.lister import Lister
from kube.client.keys import meta_namespace_key
from kube.cri.address_pool import AddressPool

DEFAULT_RANGE = "10.0.0.0/24"
"""KWOK's range for pods of nodes without one."""


class Addresses:
    """Has a pool for each range of a node."""

    def __init__(self, nodes: Lister[Node], pods: Lister[Pod], of_node: Callable[[str], str]) -> None:
        self._nodes = nodes
        self._pods = pods
        self._of_node = of_node
        self._pools: dict[str, AddressPool] = {}
        self._given: dict[str, tuple[str, str]] = {}
        """By pod, as ``namespace/name``: the range and the address."""

    def of_pod(self, node: str, host_network: bool, uid: str, name: str, namespace: str) -> str:  # noqa: ARG002  # the parameters of KWOK's function
        """The same address each time."""
        if host_network:
            return self._of_node(node)
        key = f"{namespace}/{name}"
        if key not in self._given:
            pod = self._pods.get_by_key(key)
            if pod is not None and pod.status.pod_ip:
                return pod.status.pod_ip
            cidr = _range_of(self._nodes.get_by_key(node))
            self._given[key] = cidr, self._pool(cidr).take()
        return self._given[key][1]

    def give_back(self, pod: str) -> None:
        """A pod has been deleted."""
        if (given := self._given.pop(pod, None)) is not None:
            self._pools[given[0]].give_back(given[1])

    def _pool(self, cidr: str) -> AddressPool:
        """A new pool leaves out the addresses that pods have already."""
        pool = self._pools.get(cidr)
        if pool is None:
            pool = self._pools[cidr] = AddressPool()
            pool.set_range(cidr)
            network = ip_network(cidr)
            nodes = {node.metadata.name for node in self._nodes.list() if _range_of(node) == cidr}
            pods = [pod for pod in self._pods.list() if pod.spec.node_name in nodes]
            taken = {
                meta_namespace_key(pod): (cidr, ip)
                for pod in pods
                for ip in valid_ips((pod.status.pod_ip,))
                if not pod.spec.host_network and ip_address(ip) in network  # a template may name any address
            }
            pool.occupy([ip for _, ip in taken.values()])
            self._given.update(taken)
        return pool


def _range_of(node: Node | None) -> str:
    return DEFAULT_RANGE if node is None or not node.spec.pod_cidr else node.spec.pod_cidr
