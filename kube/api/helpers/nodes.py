"""Functions that read the labels and the status of nodes.

Source of the semantics: pkg/controller/util/node, k8s.io/component-helpers/node, the API page "Node Status".
"""

from collections.abc import Mapping
from typing import Final

from kube.api.types.core_v1 import Node
from kube.apimachinery.meta.accessor import has_condition

NODE_READY: Final = "Ready"
MEMORY_PRESSURE: Final = "MemoryPressure"
DISK_PRESSURE: Final = "DiskPressure"
PID_PRESSURE: Final = "PIDPressure"
NETWORK_UNAVAILABLE: Final = "NetworkUnavailable"

HOSTNAME_LABEL: Final = "kubernetes.io/hostname"
ZONE_LABEL: Final = "topology.kubernetes.io/zone"
TTL_ANNOTATION: Final = "node.alpha.kubernetes.io/ttl"
"""The Node annotation that says how many seconds the kubelet may cache a Secret or ConfigMap."""
ATTACH_DETACH_ANNOTATION: Final = "volumes.kubernetes.io/controller-managed-attach-detach"
"""The Node annotation by which a kubelet delegates volume attachment to the attach/detach controller."""
REGION_LABEL: Final = "topology.kubernetes.io/region"
KUBELET_PORT: Final = 10250
"""The default port of a kubelet's server."""
_ROLE_PREFIX: Final = "node-role.kubernetes.io/"
_ROLE_LABEL: Final = "kubernetes.io/role"
_CONTROL_PLANE_ROLES: Final = ("control-plane", "controlplane", "etcd", "master")


def topology_labels(node: Node) -> dict[str, str]:
    """Returns the node's topology labels that are copied to pods when they are bound (KEP-4742)."""
    labels = node.metadata.labels
    return {label: labels[label] for label in (REGION_LABEL, ZONE_LABEL) if label in labels}


def is_simulated(node: Node) -> bool:
    """Returns whether the node uses this project's simulated runtime or KWOK, and so runs no real containers."""
    return node.status.node_info.container_runtime_version.startswith(("simulated://", "kwok"))


def is_node_ready(node: Node) -> bool:
    return has_condition(node.status.conditions, NODE_READY)


def get_node_addresses_of_type(node: Node, address_type: str) -> tuple[str, ...]:
    """The node's addresses of a type, for example ``InternalIP`` or ``Hostname``."""
    return tuple(address.address for address in node.status.addresses if address.type == address_type)


def get_node_roles(node: Node) -> tuple[str, ...]:
    """Returns the node's roles from its labels, sorted."""
    found = set()
    for key, value in node.metadata.labels.items():
        if key.startswith(_ROLE_PREFIX) and len(key) > len(_ROLE_PREFIX):
            found.add(key.removeprefix(_ROLE_PREFIX))
        elif key == _ROLE_LABEL and value:
            found.add(value)
    return tuple(sorted(found))


def is_control_plane_node(labels: Mapping[str, str]) -> bool:
    """Returns whether a node with these labels runs the control plane or etcd."""
    return any(
        _ROLE_PREFIX + role in labels or labels.get(_ROLE_LABEL) == role for role in _CONTROL_PLANE_ROLES
    )


def zone_key(labels: Mapping[str, str]) -> str:
    """Returns a key that combines the region and zone labels, or an empty string if both are missing."""
    region, zone = labels.get(REGION_LABEL, ""), labels.get(ZONE_LABEL, "")
    return f"{region}:\x00:{zone}" if region or zone else ""
