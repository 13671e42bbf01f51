"""Checks the availability of an APIService's extension server: its Service, endpoints and discovery document."""

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final

from kube.api.types.apiregistration_v1 import APIService
from kube.apimachinery.errors import ApiError
from kube.apimachinery.json.body_limits import enforce_body_limits
from kube.apimachinery.meta.v1 import APIResourceList
from kube.apimachinery.serializer import DecodeError, decode
from kube.apiserver.registry.api_services import Outcome
from kube.apiserver.webhook.errors import OutgoingRequestError
from kube.apiserver.webhook.services import ObjectLookup, list_service_slices, ready_endpoints
from kube.apiserver.webhook.target import WebhookResponse
from kube.base.concurrency.cost import charge_loop_work_budget
from kube.base.concurrency.offload import offload

CHECKS_PASSED_CONDITION: Final = ("True", "Passed", "all checks passed")

Discover = Callable[[APIService], Awaitable[WebhookResponse]]
"""Fetches the extension server's discovery document. Raises OutgoingRequestError."""


async def check_availability(
    service: APIService, services: ObjectLookup, slices: ObjectLookup, discover: Discover
) -> tuple[Outcome, APIResourceList | None]:
    """Returns the Available condition and, if the server is available, its resource list."""
    fault = await _check_service_endpoints(service, services, slices)
    if fault is not None:
        return ("False", *fault), None
    reference = service.spec.service
    assert reference is not None
    url = f"https://{reference.name}.{reference.namespace}.svc:{reference.port}{discovery_path(service)}"
    try:
        response = await discover(service)
        if not 200 <= response.status < 300:
            raise OutgoingRequestError(f"bad status from {url}: {response.status}")
        return CHECKS_PASSED_CONDITION, await offload(partial(_decode_resource_list, response.body))
    except (ApiError, OutgoingRequestError, DecodeError) as error:
        why = f"failing or missing response from {url}: {error}"
        return ("False", "FailedDiscoveryCheck", why), None


def _decode_resource_list(body: bytes) -> APIResourceList:
    """Decodes a discovery document. Raises ApiError (413) or DecodeError."""
    charge_loop_work_budget(2 * len(body))
    enforce_body_limits(body)
    return decode(APIResourceList, body)


def discovery_path(service: APIService) -> str:
    return f"/apis/{service.spec.group}/{service.spec.version}"


async def _check_service_endpoints(
    service: APIService, services: ObjectLookup, slices: ObjectLookup
) -> tuple[str, str] | None:
    """Returns a (reason, message) pair if the Service has no endpoint for the port, otherwise None."""
    reference = service.spec.service
    assert reference is not None
    shown = f'service/{reference.name} in "{reference.namespace}"'
    found = await services.get(reference.namespace, reference.name)
    if found is None:
        return "ServiceNotFound", f"{shown} is not present"
    if found.spec.type != "ClusterIP":
        return None
    port = next((port for port in found.spec.ports if port.port == reference.port), None)
    if port is None:
        return "ServicePortError", f"{shown} is not listening on port {reference.port}"
    own = await list_service_slices(slices, reference.namespace, reference.name)
    if not own:
        return "EndpointsNotFound", f"cannot find endpointslices for {shown}"
    if not ready_endpoints(own, port.name, ""):
        why = f'have no addresses with port name "{port.name}"'
        return "MissingEndpoints", f"endpointslices for {shown} {why}"
    return None
