"""Builds simulated kubelet configurations for the Nodes of a dump. This module does no I/O."""

from msgspec.structs import replace

from kube.actors.node.fake_nodes import config_from_node
from kube.api.helpers.nodes import is_node_ready
from kube.api.types.core_v1 import Node, NodeDaemonEndpoints
from kube.controllers.nodeipam import CidrSet
from kube.kubelet.config import KubeletConfig
from kube.snapshots.inventory import DumpInventory


def build_kubelet_configs(
    inventory: DumpInventory,
) -> tuple[tuple[KubeletConfig, ...], tuple[KubeletConfig, ...]]:
    """Returns two sets of kubelet configurations: one for the nodes to start, and one for the nodes that stay
    off because they are not Ready in the dump.
    """
    running: list[KubeletConfig] = []
    killed: list[KubeletConfig] = []
    ranges, nodes = CidrSet("", 24), inventory.list_by_kind(Node)
    for node in nodes:
        ranges.occupy(node.spec.pod_cidr)
    for node in nodes:
        # Many CNI plugins don't use a pod CIDR, but a simulated node needs one to become Ready.
        cidrs = node.spec.pod_cidrs or (node.spec.pod_cidr or ranges.allocate() or "",)
        spec = replace(node.spec, pod_cidr=cidrs[0], pod_cidrs=cidrs)
        # Clear the kubelet's port, so that the API server never connects to the real machine.
        copy = replace(node, spec=spec, status=replace(node.status, daemon_endpoints=NodeDaemonEndpoints()))
        try:
            config = config_from_node(copy, KubeletConfig(node_name=node.metadata.name, runtime="simulated"))
        except ValueError as error:
            inventory.remove(node)
            inventory.unread[f"Node {node.metadata.name}"] = None
            inventory.add_user_note("Left out, because it is invalid", str(error))
            continue
        inventory.put(copy)
        if is_node_ready(node) or not node.status.conditions:
            running.append(config)
        else:
            killed.append(config)
            inventory.add_user_note("These nodes are not Ready, and stay off", config.node_name)
    return tuple(running), tuple(killed)
