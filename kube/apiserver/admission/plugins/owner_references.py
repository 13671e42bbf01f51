"""OwnerReferencesPermissionEnforcement: only users who may delete an object may change its owners.

Source of the semantics: plugin/pkg/admission/gc.
"""

from functools import partial

from msgspec.structs import replace

from kube.api.resources import ResourceTable
from kube.apimachinery.gofmt import quote
from kube.apimachinery.meta.v1 import OwnerReference
from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.plugins.lookup import WRITE, forbidden_error
from kube.apiserver.authorization.interface import (
    Attributes,
    AuthorizationVerdict,
    Authorizer,
    Decision,
    retry_while_authorization_pending,
)


class OwnerReferencesPermissionEnforcement:
    """Changing an object's owners requires permission to delete it. Setting blockOwnerDeletion requires
    permission to update the owner's finalizers.
    """

    name = "OwnerReferencesPermissionEnforcement"
    operations = WRITE
    resources = None

    def __init__(self, table: ResourceTable, authorizer: Authorizer) -> None:
        self._table = table
        self._authorizer = authorizer

    async def validate(self, ctx: AdmissionContext) -> None:
        resource = ctx.resource
        new, old = _get_owner_references(ctx.object), _get_owner_references(ctx.old_object)
        if new == old or (resource.group, resource.plural, ctx.subresource) == ("", "pods", "status"):
            return
        if ctx.operation == "UPDATE":
            deleting = Attributes(
                user=ctx.user,
                verb="delete",
                namespace=ctx.namespace,
                api_group=resource.group,
                api_version=resource.version,
                resource=resource.plural,
                subresource=ctx.subresource,
                name=ctx.name,
            )
            await self._require_permission(
                ctx, deleting, "cannot set an ownerRef on a resource you can't delete"
            )
        blocked = {owner.uid for owner in old if owner.block_owner_deletion}
        for owner in new:
            if owner.block_owner_deletion and owner.uid not in blocked:
                await self._require_finalizer_permission(ctx, owner)

    async def _require_finalizer_permission(self, ctx: AdmissionContext, owner: OwnerReference) -> None:
        asked = Attributes(user=ctx.user, verb="update", subresource="finalizers")
        anything = replace(asked, api_group="*", api_version="*", resource="*", name="*")
        if (await self._authorize_attributes(anything)).decision is Decision.ALLOW:
            return
        resource = self._table.by_api_version(owner.api_version, owner.kind)
        if resource is None:
            raise forbidden_error(
                ctx,
                "cannot set blockOwnerDeletion in this case because cannot find RESTMapping for APIVersion "
                f"{owner.api_version} Kind {owner.kind}: no matches for kind {quote(owner.kind)} "
                f"in version {quote(owner.api_version)}",
            )
        asked = replace(
            asked,
            namespace=ctx.namespace if resource.namespaced else "",
            api_group=resource.group,
            api_version=resource.version,
            resource=resource.plural,
            name=owner.name,
        )
        why = "cannot set blockOwnerDeletion if an ownerReference refers to a resource you can't set finalizers on"
        await self._require_permission(ctx, asked, why)

    async def _require_permission(self, ctx: AdmissionContext, asked: Attributes, why: str) -> None:
        verdict = await self._authorize_attributes(asked)
        if verdict.decision is not Decision.ALLOW:
            raise forbidden_error(ctx, f"{why}: {verdict.reason}, {verdict.error or '<nil>'}")

    async def _authorize_attributes(self, asked: Attributes) -> AuthorizationVerdict:
        return await retry_while_authorization_pending(partial(self._authorizer.authorize, asked))


def _get_owner_references(obj: object) -> tuple[OwnerReference, ...]:
    metadata = getattr(obj, "metadata", None)
    return () if metadata is None else tuple(metadata.owner_references)
