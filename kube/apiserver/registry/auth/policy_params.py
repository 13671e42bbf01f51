"""Requires the author of an admission policy or binding to have read access to its parameters.

Otherwise a policy's messages could reveal any object, such as a Secret.
Source of the semantics: pkg/registry/admissionregistration (authz.go of each kind).
"""

from functools import partial
from typing import Any

from msgspec.structs import replace

from kube.api.resources import Resource
from kube.api.types.admissionregistration_v1 import ParamKind
from kube.api.types.authentication_v1 import UserInfo
from kube.apiserver.authentication.interface import MASTERS
from kube.apiserver.authorization.interface import (
    Attributes,
    Authorizer,
    Decision,
    retry_while_authorization_pending,
)
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.rest import Registry
from kube.apiserver.registry.store import RegistryStore
from kube.apiserver.registry.strategy import RegistryStrategy
from kube.apiserver.storage.errors import StorageKeyNotFoundError


class _ParamAccessStrategy(RegistryStrategy):
    def __init__(self, resource: Resource, authorizer: Authorizer, registry: Registry) -> None:
        super().__init__(resource)
        self._authorizer = authorizer
        self._registry = registry

    def _resolve_plural(self, kind: ParamKind) -> str:
        resource = self._registry.table.by_api_version(kind.api_version, kind.kind)
        return "*" if resource is None else resource.plural

    async def _may_read(self, kind: ParamKind | None, asked: Attributes) -> bool:
        """What is not known about the parameters' kind needs a wildcard permission."""
        if MASTERS in asked.user.groups:
            return True
        if kind is None:
            asked = replace(asked, api_group="*", api_version="*", resource="*")
        else:
            group, _, version = kind.api_version.rpartition("/")
            asked = replace(asked, api_group=group, api_version=version, resource=self._resolve_plural(kind))
        verdict = await retry_while_authorization_pending(partial(self._authorizer.authorize, asked))
        return verdict.decision is Decision.ALLOW


class PolicyStrategy(_ParamAccessStrategy):
    async def check_permissions(self, ctx: RequestContext, new: Any, old: Any) -> None:
        kind = new.spec.param_kind
        if kind is None or (old is not None and old.spec.param_kind == kind):
            return
        if not await self._may_read(kind, Attributes(user=ctx.user, verb="get", namespace="*", name="*")):
            raise self.forbid_spec_field(
                new,
                "paramKind",
                f'user {_format_user(ctx.user)} must have "get" permission on all objects of the referenced '
                f"paramKind (kind={kind.kind}, apiVersion={kind.api_version})",
            )


class PolicyBindingStrategy(_ParamAccessStrategy):
    def __init__(
        self, resource: Resource, authorizer: Authorizer, registry: Registry, policies: RegistryStore
    ) -> None:
        super().__init__(resource, authorizer, registry)
        self._policies = policies

    async def check_permissions(self, ctx: RequestContext, new: Any, old: Any) -> None:
        ref, name = new.spec.param_ref, new.spec.policy_name
        if ref is None or (old is not None and (old.spec.param_ref, old.spec.policy_name) == (ref, name)):
            return
        kind, obstacle = await self._find_param_kind(name)
        verb = "get" if ref.name else "list"
        if await self._may_read(
            kind, Attributes(user=ctx.user, verb=verb, namespace=ref.namespace, name=ref.name)
        ):
            return
        lack = f'user {_format_user(ctx.user)} does not have "{verb}" permission'
        if obstacle:
            why = f"{obstacle} to determine minimum required permissions and {lack} for all groups, versions and resources"
        else:
            why = f"{lack} on the object referenced by paramRef"
        raise self.forbid_spec_field(new, "paramRef", why)

    async def _find_param_kind(self, policy: str) -> tuple[ParamKind | None, str]:
        """Returns the policy's paramKind, and the reason if its resource is unknown."""
        try:
            entry = await self._policies.storage.get(
                self._policies.storage_key_without_validation("", policy)
            )
        except StorageKeyNotFoundError:
            return None, f"unable to get policy {policy}"
        stored: Any = entry.object
        kind = stored.spec.param_kind
        if kind is not None and self._resolve_plural(kind) == "*":
            return kind, f"unable to resolve paramKind &{{{kind.api_version} {kind.kind}}}"
        return kind, ""


def _format_user(user: UserInfo) -> str:
    """Formats the user as Go prints a pointer to a struct."""
    extra = " ".join(f"{key}:[{' '.join(values)}]" for key, values in sorted(user.extra.items()))
    return f"&{{{user.username} {user.uid} [{' '.join(user.groups)}] map[{extra}]}}"
