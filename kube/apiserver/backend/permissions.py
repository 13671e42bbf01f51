"""Builds the authorization attributes for a request and checks them."""

from collections.abc import Awaitable
from typing import Final

from kube.apiserver.authorization.interface import Attributes, Authorizer, authorize_or_raise
from kube.apiserver.registry.context import RequestContext

_NAMESPACES: Final = ("", "namespaces")


def authorize(authorizer: Authorizer, ctx: RequestContext, verb: str) -> Awaitable[None]:
    """Raises ApiError (403) unless the user may use this verb on the request's resource."""
    timer = None if ctx.observation is None else ctx.observation.decisions
    return authorize_or_raise(authorizer, build_authz_attributes(ctx, verb), timer)


def build_authz_attributes(ctx: RequestContext, verb: str) -> Attributes:
    resource, namespace = ctx.resource, ctx.namespace
    if ctx.name and (resource.group, resource.plural) == _NAMESPACES:
        namespace = ctx.name  # as upstream, a Namespace counts as being inside itself
    return Attributes(
        user=ctx.user,
        verb=verb,
        namespace=namespace,
        api_group=resource.group,
        api_version=resource.version,
        resource=resource.plural,
        subresource=ctx.subresource,
        name=ctx.name,
        label_selector=ctx.options.label_selector,
        field_selector=ctx.options.field_selector,
    )
