"""Publishes the ``kube-dns`` Service, whose IP is in the pods' /etc/resolv.conf. Its endpoint is the built-in
DNS server, not a pod.
"""

from collections.abc import Mapping
from ipaddress import ip_network
from typing import Any, Final

from kube.api.types.core_v1 import Service
from kube.api.types.discovery_v1 import EndpointSlice
from kube.apimachinery.errors import ignoring_errors, is_not_found
from kube.client.typed import TypedClient

NAMESPACE: Final = "kube-system"
NAME: Final = "kube-dns"
_MANAGER: Final = "cluster-dns"
_PORTS: Final = (("dns", "UDP"), ("dns-tcp", "TCP"))


def dns_service_ip(service_cidr: str) -> str:
    """Returns the tenth address of the Service CIDR, like kubeadm's GetDNSIP."""
    return str(ip_network(service_cidr)[10])


async def publish_dns_service(client: TypedClient, service_ip: str, server: tuple[str, int]) -> None:
    """Points the ``kube-dns`` Service at ``server``, unless the Service already selects pods. Raises ApiError."""
    with ignoring_errors(is_not_found):
        if (await client.get(Service, NAME, namespace=NAMESPACE)).spec.selector:
            return
    for kind, body in (
        (Service, _build_dns_service_manifest(service_ip)),
        (EndpointSlice, _endpoint_slice_manifest(*server)),
    ):
        await client.patch(
            kind, NAME, body, type="apply", namespace=NAMESPACE, field_manager=_MANAGER, force=True
        )


def _build_dns_service_manifest(service_ip: str) -> Mapping[str, Any]:
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {
            "name": NAME,
            "labels": {"k8s-app": NAME, "kubernetes.io/cluster-service": "true"},
        },
        "spec": {
            "clusterIP": service_ip,
            "ports": [{"name": name, "protocol": protocol, "port": 53} for name, protocol in _PORTS],
        },
    }


def _endpoint_slice_manifest(ip: str, port: int) -> Mapping[str, Any]:
    return {
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {
            "name": NAME,
            "labels": {
                "kubernetes.io/service-name": NAME,
                "endpointslice.kubernetes.io/managed-by": _MANAGER,
            },
        },
        "addressType": "IPv6" if ":" in ip else "IPv4",
        "endpoints": [{"addresses": [ip], "conditions": {"ready": True}}],
        "ports": [{"name": name, "protocol": protocol, "port": port} for name, protocol in _PORTS],
    }
