"""Builds the environment variables that give containers the addresses of Services. Does no I/O.

Semantics: pkg/kubelet/envvars, and ``getServiceEnvVarMap`` of pkg/kubelet/kubelet_pods.go.
"""

from collections.abc import Iterable

from kube.api.types.core_v1 import Service, ServicePort
from kube.apimachinery.netip import join_host_port

MASTER = ("default", "kubernetes")
"""The namespace and name of the Service for which every container gets environment variables."""


def build_service_env_vars(services: Iterable[Service], namespace: str, *, links: bool) -> dict[str, str]:
    """Returns the Service environment variables for a pod. If ``links`` (the pod's ``enableServiceLinks``) is
    true, all Services in ``namespace`` are included.
    """
    chosen: dict[str, Service] = {}
    for service in services:
        meta = service.metadata
        if service.spec.cluster_ip in ("", "None"):
            continue
        if (meta.namespace, meta.name) == MASTER:
            chosen.setdefault(meta.name, service)
        elif links and meta.namespace == namespace:
            chosen[meta.name] = service
    variables: dict[str, str] = {}
    for service in chosen.values():
        addresses = [(port, service.spec.cluster_ip, port.port) for port in service.spec.ports]
        variables |= build_env_vars_for_service(service.metadata.name, addresses)
    return variables


def _to_env_var_name(name: str) -> str:
    return name.replace("-", "_").upper()


def build_env_vars_for_service(
    service: str, addresses: Iterable[tuple[ServicePort, str, int]]
) -> dict[str, str]:
    """``addresses`` has each port of the Service, with the IP and the port number at which pods reach it."""
    name = _to_env_var_name(service)
    found: dict[str, str] = {}
    for index, (port, ip, reached_at) in enumerate(addresses):
        protocol, number = port.protocol or "TCP", str(reached_at)
        url = f"{protocol.lower()}://{join_host_port(ip, reached_at)}"
        if not index:
            found |= {f"{name}_SERVICE_HOST": ip, f"{name}_SERVICE_PORT": number, f"{name}_PORT": url}
        if port.name:
            found[f"{name}_SERVICE_PORT_{_to_env_var_name(port.name)}"] = number
        prefix = f"{name}_PORT_{port.port}_{protocol.upper()}"
        found |= {
            prefix: url,
            f"{prefix}_PROTO": protocol.lower(),
            f"{prefix}_PORT": number,
            f"{prefix}_ADDR": ip,
        }
    return found
