"""The address behind a Service: the one function through which the API server itself reaches pods.

Source of the semantics: k8s.io/apiserver/pkg/util/proxy, ResolveEndpoint (and ResolveCluster for ExternalName).
"""

from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple, Protocol

from kube.api.types.core_v1 import Service, ServicePort
from kube.api.types.discovery_v1 import Endpoint, EndpointSlice
from kube.apimachinery.errors import not_found, service_unavailable
from kube.apiserver.webhook.errors import OutgoingError
from kube.base.chance import Chance


class Address(NamedTuple):
    host: str
    """An IP address, or the name of an ExternalName Service."""
    port: int


class Objects(Protocol):
    """The objects of one resource (`admission.plugins.lookup.Lookup` is one)."""

    async def get(self, namespace: str, name: str) -> Any: ...

    async def list(self, namespace: str = "") -> Sequence[Any]: ...


class PodPorts(Protocol):
    """Finds the addresses at which the ports of this cluster's pods can be reached."""

    async def address(self, namespace: str, pod: str, port: int) -> Address | None:
        """The address for a pod's port, or None if it is the pod's own address and port.

        Raises OutgoingError if no program can answer there. Its text suggests to the user how to start one.
        """
        ...


class SimulatedPods:
    """Implements PodPorts for clusters whose pods have no programs."""

    async def address(self, namespace: str, pod: str, port: int) -> Address | None:
        raise OutgoingError(f"pod {namespace}/{pod} is simulated, so no program answers at its port {port}")


class ServiceResolver:
    """`pods` forwards the ports of simulated pods. By default no program answers for them."""

    def __init__(
        self, services: Objects, slices: Objects, chance: Chance, pods: PodPorts | None = None
    ) -> None:
        self._pods = pods or SimulatedPods()
        self._services = services
        self._slices = slices
        self._chance = chance

    async def resolve(self, namespace: str, name: str, port: int) -> Address:
        """The address of a ready endpoint for a Service's port. Raises ApiError (404, 503) and OutgoingError."""
        service: Service | None = await self._services.get(namespace, name)
        if service is None:
            raise not_found("service", name)
        if service.spec.type == "ExternalName":
            return Address(service.spec.external_name, port)
        wanted = service_port(service, port)
        of_service = await slices_of(self._slices, namespace, name)
        found = ready_endpoints(of_service, wanted.name, (*service.spec.ip_families, "")[0])
        if not found:
            raise service_unavailable(f'no endpoints available for service "{name}"')
        endpoint, target_port = self._chance.choice(found)
        pod = endpoint.target_ref
        if pod is not None and pod.kind == "Pod":
            forwarded = await self._pods.address(pod.namespace or namespace, pod.name, target_port)
            if forwarded is not None:
                return forwarded
        return Address(endpoint.addresses[0], target_port)


async def slices_of(slices: Objects, namespace: str, service: str) -> list[EndpointSlice]:
    return [
        each
        for each in await slices.list(namespace)
        if each.metadata.labels.get("kubernetes.io/service-name") == service
    ]


def service_port(service: Service, port: int) -> ServicePort:
    """Raises ApiError (503)."""
    for each in service.spec.ports:
        if each.port == port:
            return each
    raise service_unavailable(f'no service port {port} found for service "{service.metadata.name}"')


def ready_endpoints(
    slices: Iterable[EndpointSlice], port_name: str, family: str
) -> list[tuple[Endpoint, int]]:
    """The ready endpoints that serve a port, with its number there. If some of them have the address family, the
    others are left out.
    """
    found: list[tuple[bool, Endpoint, int]] = []
    for each in slices:
        number = next((port.port for port in each.ports if (port.name or "") == port_name), None)
        if number is not None:
            preferred = each.address_type == family
            found += (
                (preferred, endpoint, number)
                for endpoint in each.endpoints
                if endpoint.conditions.ready is not False and endpoint.addresses
            )
    best = any(preferred for preferred, _, _ in found)
    return [(endpoint, number) for preferred, endpoint, number in found if preferred is best]
