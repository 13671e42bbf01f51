"""Builds the environment variables that give containers the addresses of Services. Does no I/O.

Semantics: pkg/kubelet/envvars, and ``getServiceEnvVarMap`` of pkg/kubelet/kubelet_pods.go.
"""

from collections.abc import Iterable

from kube.api.types.core_v1 import Service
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
        variables |= _env_vars_for_service(service)
    return variables


def _to_env_var_name(name: str) -> str:
    return name.replace("-", "_").upper()


def _env_vars_for_service(service: Service) -> dict[str, str]:
    name, ip = _to_env_var_name(service.metadata.name), service.spec.cluster_ip
    found = {f"{name}_SERVICE_HOST": ip}
    for index, port in enumerate(service.spec.ports):
        protocol, number = port.protocol or "TCP", str(port.port)
        url = f"{protocol.lower()}://{join_host_port(ip, port.port)}"
        if not index:
            found |= {f"{name}_SERVICE_PORT": number, f"{name}_PORT": url}
        if port.name:
            found[f"{name}_SERVICE_PORT_{_to_env_var_name(port.name)}"] = number
        prefix = f"{name}_PORT_{number}_{protocol.upper()}"
        found |= {
            prefix: url,
            f"{prefix}_PROTO": protocol.lower(),
            f"{prefix}_PORT": number,
            f"{prefix}_ADDR": ip,
        }
    return found
