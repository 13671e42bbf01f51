"""The Service `default/kubernetes`, and the Endpoints and EndpointSlices with the addresses of the API
servers.

Source of the semantics: pkg/controlplane/controller/kubernetesservice and pkg/controlplane/reconcilers.
Upstream assumes that all API servers use the same port. Here ports may differ, since several servers can run
on one host.
"""

from collections.abc import Iterable, Sequence
from itertools import groupby
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kube.api.types import core_v1, discovery_v1
from kube.api.types.core_v1 import Endpoints, EndpointSubset, Service, ServicePort, ServiceSpec
from kube.api.types.discovery_v1 import Endpoint, EndpointConditions, EndpointSlice
from kube.apimachinery.meta.v1 import ObjectMeta

NAMESPACE: Final = "default"
NAME: Final = "kubernetes"
_PORT_NAME: Final = "https"
_LABELS: Final = {"kubernetes.io/service-name": NAME}


class ApiServerAddress(Struct, frozen=True, order=True):
    """The address of an API server."""

    port: int
    ip: str


def build_service(service_ip: str, port: int) -> Service:
    return Service(
        metadata=ObjectMeta(
            name=NAME, namespace=NAMESPACE, labels={"component": "apiserver", "provider": "kubernetes"}
        ),
        spec=ServiceSpec(
            type="ClusterIP",
            cluster_ip=service_ip,
            cluster_ips=(service_ip,),
            ports=(ServicePort(name=_PORT_NAME, protocol="TCP", port=443, target_port=port),),
        ),
    )


def merge_service(existing: Service, wanted: Service) -> Service | None:
    """Returns the existing Service updated to the server's current port, or None if it is already up to date."""
    ports = tuple(
        replace(port, node_port=old.node_port)
        for port, old in zip(wanted.spec.ports, existing.spec.ports or (ServicePort(),), strict=False)
    )
    if existing.spec.ports == ports:
        return None
    return replace(existing, spec=replace(existing.spec, ports=ports))


def build_endpoints(addresses: Iterable[ApiServerAddress]) -> Endpoints:
    """Endpoints with one subset for each port."""
    return Endpoints(
        metadata=ObjectMeta(
            name=NAME, namespace=NAMESPACE, labels={"endpointslice.kubernetes.io/skip-mirror": "true"}
        ),
        subsets=tuple(
            EndpointSubset(
                addresses=tuple(core_v1.EndpointAddress(ip=address.ip) for address in group),
                ports=(core_v1.EndpointPort(name=_PORT_NAME, port=port, protocol="TCP"),),
            )
            for port, group in groupby(sorted(addresses), lambda address: address.port)
        ),
    )


def build_endpoint_slices(addresses: Iterable[ApiServerAddress]) -> tuple[EndpointSlice, ...]:
    """Builds one EndpointSlice per port and address family, named ``kubernetes``, ``kubernetes-2`` and so on."""

    def port_and_family(address: ApiServerAddress) -> tuple[int, str]:
        return address.port, "IPv6" if ":" in address.ip else "IPv4"

    groups = groupby(
        sorted(addresses, key=lambda address: (port_and_family(address), address)), port_and_family
    )
    return tuple(
        EndpointSlice(
            metadata=ObjectMeta(name=_slice_name(number), namespace=NAMESPACE, labels=_LABELS),
            address_type=family,
            endpoints=tuple(
                Endpoint(addresses=(address.ip,), conditions=EndpointConditions(ready=True))
                for address in group
            ),
            ports=(discovery_v1.EndpointPort(name=_PORT_NAME, port=port, protocol="TCP"),),
        )
        for number, ((port, family), group) in enumerate(groups, 1)
    )


def _slice_name(number: int) -> str:
    return NAME if number == 1 else f"{NAME}-{number}"


def find_stale_slices(
    existing: Iterable[EndpointSlice], wanted: Sequence[EndpointSlice]
) -> list[EndpointSlice]:
    """Returns the EndpointSlices for ports that no API server uses any more."""
    names = {found.metadata.name for found in wanted}
    others = [found for found in existing if found.metadata.name not in names]
    return [found for found in others if found.metadata.name.removeprefix(f"{NAME}-").isdecimal()]


def merge_endpoints(existing: Any, wanted: Any) -> Any:
    """Returns the existing Endpoints or EndpointSlice with the wanted addresses, or None if it is already up
    to date.
    """
    if isinstance(wanted, Endpoints):
        return None if existing.subsets == wanted.subsets else replace(existing, subsets=wanted.subsets)
    parts = ("address_type", "endpoints", "ports")
    if all(getattr(existing, part) == getattr(wanted, part) for part in parts):
        return None
    return replace(existing, **{part: getattr(wanted, part) for part in parts})
