"""Uses API discovery to find the kinds that a server offers. Unlike CRDs, discovery is readable by every user."""

from collections.abc import Callable
from contextlib import suppress
from typing import Final

from msgspec.structs import replace

from kube.api.remote_resources import resources_from_discovery
from kube.api.resources import ResourceTable
from kube.apimachinery import serializer
from kube.apimachinery.errors import SERVICE_UNAVAILABLE, ApiError
from kube.apimachinery.meta.v1 import APIGroupList, APIResourceList
from kube.base.unpatched import asyncio
from kube.client.http.transport import HTTPTransport

_ATTEMPTS: Final = 2
"""How often a group version is requested if it fails, as in client-go."""
_TIMEOUT_SECONDS: Final = 32.0
_GRACE_SECONDS: Final = 2.0
"""How long the other groups may take once the wanted kind is found. One of them may have the same short name."""


async def discover_resources(
    transport: HTTPTransport,
    table: ResourceTable,
    *,
    built_in: bool = False,
    is_found: Callable[[], bool] = lambda: False,
) -> list[str]:
    """Adds the server's resources to the table. Raises ApiError.

    ``built_in`` chooses which API groups to query: the built-in ones, or all others. Returns an error message
    for each group version that could not be read.
    """
    failures: list[str] = []

    async def add_group_version(group: str, version: str) -> None:
        path = f"/apis/{group}/{version}" if group else f"/api/{version}"
        try:
            async with asyncio.timeout(_TIMEOUT_SECONDS):
                found = await _read_document(transport, path, APIResourceList, _ATTEMPTS)
        except (ApiError, TimeoutError) as error:  # a broken extension server must not hide other groups
            failures.append(f"{group}/{version} could not be read: {str(error) or 'timed out'}")
            return
        for resource in resources_from_discovery(group, version, found):
            if resource.gvr not in table:
                # Keep only /scale, which has its own type. Other subresources use their parent's type.
                scales = (each for each in resource.subresources if each.kind == "Scale")
                typed = tuple(replace(each, module="kube.api.types.autoscaling_v1") for each in scales)
                table.add(replace(resource, subresources=typed))
        if stragglers.when() is None and is_found():
            stragglers.reschedule(asyncio.get_running_loop().time() + _GRACE_SECONDS)

    known = {resource.group_version for resource in table if table.is_builtin(resource)}
    groups = (await _read_document(transport, "/apis", APIGroupList)).groups
    served = [("", "v1"), *((group.name, each.version) for group in groups for each in group.versions)]
    with suppress(TimeoutError):
        async with asyncio.timeout(None) as stragglers:
            await asyncio.gather(
                *(add_group_version(*each) for each in served if (each in known) is built_in)
            )
    return failures


async def _read_document[T](transport: HTTPTransport, path: str, form: type[T], attempts: int = 1) -> T:
    for _ in range(attempts - 1):
        with suppress(ApiError):
            return await _read_document(transport, path, form)
    try:
        return serializer.decode(form, await transport.get_raw(path))
    except serializer.DecodeError as error:
        raise ApiError(503, SERVICE_UNAVAILABLE, f"{path} is not a discovery document: {error}") from None
