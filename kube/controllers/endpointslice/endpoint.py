"""Converts a pod to an endpoint. Modelled on staging/src/k8s.io/endpointslice/utils.go, KEP-1672 (terminating
endpoints), and KEP-4444 and KEP-3015 (traffic distribution).
"""

from collections.abc import Sequence
from typing import Final

from kube.api.helpers.nodes import ZONE_LABEL
from kube.api.helpers.pods import find_port, is_pod_ready
from kube.api.helpers.services import is_headless
from kube.api.types.core_v1 import Node, ObjectReference, Pod, Service
from kube.api.types.discovery_v1 import (
    Endpoint,
    EndpointConditions,
    EndpointHints,
    EndpointPort,
    ForNode,
    ForZone,
)
from kube.controllers.endpointslice.membership import endpoint_hostname

IPV4: Final = "IPv4"
IPV6: Final = "IPv6"
TOPOLOGY_PREFERENCES: Final = ("PreferClose", "PreferSameZone", "PreferSameNode")
"""The ``trafficDistribution`` values that produce topology hints."""

Ports = tuple[EndpointPort, ...]


def get_service_ip_families(service: Service) -> tuple[str, ...]:
    """Returns the Service's IP families, with the primary family first."""
    if service.spec.ip_families:
        return service.spec.ip_families
    address = service.spec.cluster_ip
    if address and not is_headless(service):
        return (IPV6,) if ":" in address else (IPV4,)
    return (IPV4, IPV6)


def build_endpoint_ports(service: Service, pod: Pod) -> Ports:
    """Resolves the Service's ports to the pod's port numbers, skipping named ports that the pod lacks."""
    found = []
    for port in service.spec.ports:
        number = find_port(pod, port.target_port, port.protocol)
        if number is not None:
            found.append(
                EndpointPort(
                    name=port.name, port=number, protocol=port.protocol, app_protocol=port.app_protocol
                )
            )
    return tuple(found)


def get_pod_addresses(pod: Pod, address_type: str) -> tuple[str, ...]:
    wants_v6 = address_type == IPV6
    ips = [each.ip for each in pod.status.pod_ips] or [pod.status.pod_ip]
    return tuple(ip for ip in ips if ip and (":" in ip) == wants_v6)


def pod_to_endpoint(pod: Pod, node: Node | None, service: Service, addresses: tuple[str, ...]) -> Endpoint:
    metadata, spec = pod.metadata, pod.spec
    serving = is_pod_ready(pod)
    terminating = metadata.deletion_timestamp is not None
    ready = service.spec.publish_not_ready_addresses or (serving and not terminating)
    zone = node.metadata.labels.get(ZONE_LABEL) or None if node is not None else None
    return Endpoint(
        addresses=addresses,
        conditions=EndpointConditions(ready=ready, serving=serving, terminating=terminating),
        hostname=endpoint_hostname(pod, service) or None,
        target_ref=ObjectReference(
            kind="Pod", namespace=metadata.namespace, name=metadata.name, uid=metadata.uid
        ),
        node_name=spec.node_name or None,
        zone=zone,
        hints=_build_topology_hints(service, zone, spec.node_name) if ready else None,
    )


def _build_topology_hints(service: Service, zone: str | None, node_name: str) -> EndpointHints | None:
    wanted = service.spec.traffic_distribution
    if wanted not in TOPOLOGY_PREFERENCES:
        return None
    zones = (ForZone(name=zone),) if zone else ()
    nodes = (ForNode(name=node_name),) if node_name and wanted == "PreferSameNode" else ()
    return EndpointHints(for_zones=zones, for_nodes=nodes) if zones or nodes else None


def unordered_ports_key(ports: Sequence[EndpointPort]) -> Ports:
    """Returns a key for a list of ports that does not depend on their order."""
    return tuple(
        sorted(
            ports,
            key=lambda port: (port.name or "", port.protocol or "", port.port or 0, port.app_protocol or ""),
        )
    )
