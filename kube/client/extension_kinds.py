"""Discovers the resources of extension API servers, which appear in neither CRDs nor the built-in resource table."""

from kube.api.helpers.api_services import has_only_simulated_backend, is_api_service_available
from kube.api.resources import Resource
from kube.api.resources.extension import RESOURCE_LIST
from kube.api.types.apiregistration_v1 import APIService
from kube.apimachinery.errors import ApiError
from kube.client.typed import TypedClient
lazy from kube.api.remote_resources import resources_from_discovery


async def discover_extension_resources(client: TypedClient) -> tuple[list[Resource], list[str]]:
    """Returns the resources of all extension API servers, and the group versions whose server is unavailable.
    Raises ApiError.
    """
    found: list[Resource] = []
    unknown: list[str] = []
    for service in (await client.list(APIService)).items:
        if service.spec.service is None or has_only_simulated_backend(service):
            continue
        group, version = service.spec.group, service.spec.version
        try:
            if is_api_service_available(service):
                found += resources_from_discovery(
                    group, version, await client.get(RESOURCE_LIST, version, namespace=group)
                )
                continue
        except ApiError:
            pass
        unknown.append(f"{group}/{version}")
    return found, unknown
