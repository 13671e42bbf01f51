"""Uses API discovery to find the kinds that a server offers. Unlike CRDs, discovery is readable by every user."""

from msgspec.structs import replace

from kube.api.remote_resources import resources_from_discovery
from kube.api.resources import ResourceTable
from kube.apimachinery import serializer
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import APIGroupList, APIResourceList
from kube.base.unpatched import asyncio
from kube.client.http.transport import HTTPTransport


async def discover_resources(
    transport: HTTPTransport, table: ResourceTable, *, built_in: bool = False
) -> list[str]:
    """Adds the server's resources to the table. Raises ApiError.

    ``built_in`` chooses which API groups to query: the built-in ones, or all others. Returns an error message
    for each group version that could not be read.
    """
    failures: list[str] = []

    async def add_group_version(group: str, version: str) -> None:
        path = f"/apis/{group}/{version}" if group else f"/api/{version}"
        try:
            found = serializer.decode(APIResourceList, await transport.get_raw(path))
        except ApiError as error:  # an unavailable extension server must not hide other groups
            failures.append(f"{group}/{version} could not be read: {error}")
            return
        for resource in resources_from_discovery(group, version, found):
            if resource.gvr not in table:
                # Keep only /scale, which has its own type. Other subresources use their parent's type.
                scales = (each for each in resource.subresources if each.kind == "Scale")
                typed = tuple(replace(each, module="kube.api.types.autoscaling_v1") for each in scales)
                table.add(replace(resource, subresources=typed))

    known = {resource.group_version for resource in table if table.is_builtin(resource)}
    groups = serializer.decode(APIGroupList, await transport.get_raw("/apis")).groups
    served = [("", "v1"), *((group.name, each.version) for group in groups for each in group.versions)]
    await asyncio.gather(*(add_group_version(*each) for each in served if (each in known) is built_in))
    return failures
