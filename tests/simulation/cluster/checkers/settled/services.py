"""Services and their endpoints."""

from collections import defaultdict
from collections.abc import Iterator
from typing import Final

from kube.api.helpers.pods import is_pod_ready, is_pod_terminal
from kube.api.types.core_v1 import Endpoints, Pod, Service
from kube.api.types.discovery_v1 import Endpoint, EndpointSlice
from kube.api.types.networking_v1 import ServiceCIDR
from kube.apimachinery.meta.accessor import has_condition
from kube.client.keys import meta_namespace_key
from tests.simulation.cluster.checkers.settled.view import Check, View

SERVICE_NAME: Final = "kubernetes.io/service-name"


def _listed(view: View, service: str) -> Iterator[Endpoint]:
    """The endpoints in the slices of the service with this key."""
    for each in view.of(EndpointSlice):
        if f"{each.metadata.namespace}/{each.metadata.labels.get(SERVICE_NAME)}" == service:
            yield from each.endpoints


def endpoints(view: View) -> Iterator[str]:
    """Compares the addresses behind each service, and their readiness, with the pods."""
    old: dict[str, dict[str, bool]] = defaultdict(dict)
    for endpoints in view.of(Endpoints):
        for subset in endpoints.subsets:
            for addresses, is_ready in ((subset.addresses, True), (subset.not_ready_addresses, False)):
                old[meta_namespace_key(endpoints)] |= {address.ip: is_ready for address in addresses}
    for service in view.of(Service):
        selector = service.spec.selector
        if not selector:
            continue
        wanted = {
            pod.status.pod_ip: is_pod_ready(pod)
            for pod in view.of(Pod)
            if pod.metadata.namespace == service.metadata.namespace
            and selector.items() <= pod.metadata.labels.items()
            and pod.status.pod_ip
            and not is_pod_terminal(pod)
        }
        listed = _listed(view, meta_namespace_key(service))
        found = {address: each.conditions.ready for each in listed for address in each.addresses}
        if wanted != old[meta_namespace_key(service)]:
            yield f"service {meta_namespace_key(service)} has other Endpoints than its pods"
        if wanted != found:
            yield f"service {meta_namespace_key(service)} has the endpoints {found} instead of {wanted}"


def mirrored(view: View) -> Iterator[str]:
    """Endpoints that users have written for a service without a selector are in a slice, too."""
    services = {meta_namespace_key(each): each for each in view.of(Service)}
    for each in view.of(Endpoints):
        key = meta_namespace_key(each)
        service = services.get(key)
        if service is None or service.spec.selector:
            continue
        wanted = sorted(address.ip for subset in each.subsets for address in subset.addresses)
        found = sorted(address for endpoint in _listed(view, key) for address in endpoint.addresses)
        if found != wanted:
            yield f"service {key} has the endpoints {found} instead of those that a user has written: {wanted}"


def ranges(view: View) -> Iterator[str]:
    for each in view.of(ServiceCIDR):
        if not has_condition(each.status.conditions, "Ready"):
            yield f"the range {each.metadata.name} for services is not ready"


CHECKS: Final[tuple[Check, ...]] = (endpoints, mirrored, ranges)
