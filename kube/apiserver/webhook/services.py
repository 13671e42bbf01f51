"""Resolves a Service to an endpoint address, for the API server's own requests to pods.

The behavior follows ResolveEndpoint (and ResolveCluster for ExternalName) in k8s.io/apiserver/pkg/util/proxy.
"""

from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple, Protocol

from kube.api.types.core_v1 import Service, ServicePort
from kube.api.types.discovery_v1 import Endpoint, EndpointSlice
from kube.apimachinery.errors import not_found, service_unavailable
from kube.apiserver.webhook.errors import OutgoingRequestError
from kube.base.chance import SeededRandom


class WebhookServiceAddress(NamedTuple):
    host: str
    """An IP address, or the name of an ExternalName Service."""
    port: int


class ObjectLookup(Protocol):
    """Read access to the objects of one resource. `admission.plugins.lookup.CachedObjectReader` implements this."""

    async def get(self, namespace: str, name: str) -> Any: ...

    async def list(self, namespace: str = "") -> Sequence[Any]: ...


class PodPortResolver(Protocol):
    """Resolves a pod's port to an address that the API server can connect to."""

    async def resolve_port(self, namespace: str, pod: str, port: int) -> WebhookServiceAddress | None:
        """Returns an address that forwards to the pod's port, or None if the pod's IP can be reached
        directly.

        Raises OutgoingRequestError if nothing serves the port. The error message tells the user how to run a
        program for the pod.
        """
        ...


class SimulatedPodPortResolver:
    """The PodPortResolver for clusters with only simulated pods. It always raises an error, because nothing
    listens on such a pod's ports.
    """

    async def resolve_port(self, namespace: str, pod: str, port: int) -> WebhookServiceAddress | None:
        raise OutgoingRequestError(
            f"pod {namespace}/{pod} is simulated, so no program answers at its port {port}"
        )


class ServiceResolver:
    """Resolves a Service to the address of one of its endpoints."""

    def __init__(
        self,
        services: ObjectLookup,
        slices: ObjectLookup,
        rng: SeededRandom,
        pods: PodPortResolver | None = None,
    ) -> None:
        self._pods = pods or SimulatedPodPortResolver()
        self._services = services
        self._slices = slices
        self._rng = rng

    async def resolve(self, namespace: str, name: str, port: int) -> WebhookServiceAddress:
        """Returns the address of a ready endpoint for a Service port. Raises ApiError (404, 503) or
        OutgoingRequestError.
        """
        service: Service | None = await self._services.get(namespace, name)
        if service is None:
            raise not_found("service", name)
        if service.spec.type == "ExternalName":
            return WebhookServiceAddress(service.spec.external_name, port)
        wanted = find_service_port(service, port)
        of_service = await list_service_slices(self._slices, namespace, name)
        found = ready_endpoints(of_service, wanted.name, (*service.spec.ip_families, "")[0])
        if not found:
            raise service_unavailable(f'no endpoints available for service "{name}"')
        endpoint, target_port = self._rng.choice(found)
        pod = endpoint.target_ref
        if pod is not None and pod.kind == "Pod":
            # A simulated pod's IP is not reachable, so look up an address that is.
            forwarded = await self._pods.resolve_port(pod.namespace or namespace, pod.name, target_port)
            if forwarded is not None:
                return forwarded
        return WebhookServiceAddress(endpoint.addresses[0], target_port)


async def list_service_slices(slices: ObjectLookup, namespace: str, service: str) -> list[EndpointSlice]:
    return [
        each
        for each in await slices.list(namespace)
        if each.metadata.labels.get("kubernetes.io/service-name") == service
    ]


def find_service_port(service: Service, port: int) -> ServicePort:
    """Returns the Service's port with this number. Raises ApiError (503) if there is no such port."""
    for each in service.spec.ports:
        if each.port == port:
            return each
    raise service_unavailable(f'no service port {port} found for service "{service.metadata.name}"')


def ready_endpoints(
    slices: Iterable[EndpointSlice], port_name: str, family: str
) -> list[tuple[Endpoint, int]]:
    """Returns (endpoint, port number) for the ready endpoints of a port. If any are in the IP ``family``,
    only those are returned.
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
