"""Stores the server's default objects without admission and validation.

That speeds up the start, since there are about 200 of them. Tests validate them instead.
"""

from typing import Final

from msgspec.structs import replace

from kube.api.releases.features import EnabledFeatureGates
from kube.api.resources import ResourceTable
from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.meta.accessor import ApiObject, with_metadata
from kube.apimachinery.serializer import encode
from kube.apimachinery.time import time_from_unix_seconds
from kube.apiserver.backend.store_errors import STORE_FAILURES, store_error_to_api_error
from kube.apiserver.backend.target import ServedResourceContext
from kube.apiserver.backend.verbs import VerbDispatcher
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.store import RegistryStore
from kube.base.cache import memoize
from kube.client.interface import ApiRequest

_GROUPS_OF_CONSTANT_DEFAULTS: Final = ("rbac.authorization.k8s.io", "flowcontrol.apiserver.k8s.io")
"""The server's other objects, such as IPAddresses and APIServices, follow from what users create."""


async def store_bootstrap_object(
    backend: VerbDispatcher, table: ResourceTable, obj: ApiObject, user: UserInfo, field_manager: str
) -> None:
    """Raises ApiError (409) if the object exists."""
    resource = table.by_api_version(obj.api_version, obj.kind)
    assert resource is not None
    request = ApiRequest(verb="create", resource=resource)
    ctx = backend.build_context(request, user, [], field_manager, None)
    target = backend.get_served_resource_context(resource, "")
    assert isinstance(target.rest, RegistryStore)
    try:
        prepared = await _set_defaults_and_managed_fields(target, ctx, obj)
        time = time_from_unix_seconds(ctx.now)
        entries = tuple(replace(each, time=time) for each in prepared.metadata.managed_fields)
        await target.rest.add(ctx, with_metadata(prepared, "managed_fields", entries))
    except STORE_FAILURES as error:
        raise store_error_to_api_error(error, request) from error


async def _set_defaults_and_managed_fields(
    target: ServedResourceContext, ctx: RequestContext, obj: ApiObject
) -> ApiObject:
    """Does the work once per process for the objects that are the same in every cluster."""
    if ctx.resource.group not in _GROUPS_OF_CONSTANT_DEFAULTS:
        return await target.set_defaults_and_managed_fields(ctx, None, obj)
    cache = _get_cache(ctx.features)
    key = (encode(obj), ctx.field_manager)
    if key not in cache:
        cache[key] = await target.set_defaults_and_managed_fields(ctx, None, obj)
    return cache[key]


@memoize(8, keep=True)
def _get_cache(_: EnabledFeatureGates) -> dict[tuple[bytes, str], ApiObject]:
    """Returns the cache for one set of feature gates. The caller fills it, because ``memoize`` can't await."""
    return {}
