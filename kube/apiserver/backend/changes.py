"""Computes the new object for an update, patch or apply request. This is the only step in which the three differ."""

from abc import abstractmethod
from collections.abc import Awaitable
from typing import ClassVar

from msgspec import Struct

from kube.apimachinery.errors import bad_request, not_found
from kube.apimachinery.meta.accessor import ApiObject
from kube.apimachinery.meta.v1 import Preconditions
from kube.apiserver.backend import patch
from kube.apiserver.backend.apply import (
    APPLY_PATCH,
    ParsedApplyRequest,
    uid_mismatch_error,
    validate_patch_options,
)
from kube.apiserver.backend.target import ServedResourceContext
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.metadata import check_name_matches_url, with_namespace
from kube.apiserver.storage.interface import StoredObjectVersion
from kube.base.concurrency.offload import offload
from kube.client.interface import Patch


class ObjectUpdatePlan(Struct, frozen=True, kw_only=True):
    target: ServedResourceContext
    preconditions: Preconditions | None = None
    has_managers: bool = True
    """Whether the object is stored with its managed fields."""
    may_create: ClassVar[bool] = False
    """Whether this write creates a missing object, even for a resource that does not allow create-on-update."""

    @abstractmethod
    def compute_new_object(
        self, stored: StoredObjectVersion | None, ctx: RequestContext
    ) -> Awaitable[ApiObject]:
        """Returns the new object in the storage version, with defaults and managed fields. Raises ApiError."""


class _PutUpdatePlan(ObjectUpdatePlan, frozen=True):
    body: ApiObject

    def compute_new_object(
        self, stored: StoredObjectVersion | None, ctx: RequestContext
    ) -> Awaitable[ApiObject]:
        old = None if stored is None else stored.object
        return self.target.set_defaults_and_managed_fields(
            ctx, old, self.body, has_managers=self.has_managers
        )


class _PatchUpdatePlan(ObjectUpdatePlan, frozen=True):
    patcher: patch.Patcher

    async def compute_new_object(self, stored: StoredObjectVersion | None, ctx: RequestContext) -> ApiObject:
        if stored is None:
            raise not_found(ctx.resource.group_resource, ctx.name)
        new = await offload(self.patcher.apply, self.target.object_in_served_version(stored), ctx)
        new = await self.target.set_defaults_and_managed_fields(
            ctx, stored.object, new, has_managers=self.has_managers
        )
        return _apply_url_namespace_and_check_name(new, ctx)


class _ServerSideApplyPlan(ObjectUpdatePlan, frozen=True):
    config: ParsedApplyRequest
    may_create: ClassVar[bool] = True

    async def compute_new_object(self, stored: StoredObjectVersion | None, ctx: RequestContext) -> ApiObject:
        old = None if stored is None else stored.object
        new = await self.target.merge_apply_configuration(
            ctx, old, self.config.tree, has_managers=self.has_managers
        )
        self.config.report_duplicate_keys(ctx)
        if old is None and new.metadata.uid:
            raise uid_mismatch_error(ctx, new.metadata.uid)
        return _apply_url_namespace_and_check_name(new, ctx)


def build_put_update_plan(
    target: ServedResourceContext, ctx: RequestContext, body: ApiObject
) -> ObjectUpdatePlan:
    """Builds the ObjectUpdatePlan for a PUT request. Raises ApiError (400)."""
    check_name_matches_url(body, ctx.name)
    uid = body.metadata.uid
    return _PutUpdatePlan(body, target=target, preconditions=Preconditions(uid=uid) if uid else None)


async def build_patch_update_plan(
    target: ServedResourceContext, ctx: RequestContext, body: object
) -> ObjectUpdatePlan:
    """Builds the ObjectUpdatePlan for a PATCH request. Raises ApiError (400, 415, 422)."""
    if not isinstance(body, Patch):
        raise bad_request("a patch is expected")
    validate_patch_options(body, ctx.options)
    if body.type == APPLY_PATCH:
        return _ServerSideApplyPlan(
            await offload(ParsedApplyRequest, body, ctx.options.field_validation), target=target
        )
    mode, is_custom = ctx.options.field_validation, ctx.resource.is_custom
    return _PatchUpdatePlan(
        await offload(patch.Patcher, body, target.objects, mode, is_custom), target=target
    )


def _apply_url_namespace_and_check_name(obj: ApiObject, ctx: RequestContext) -> ApiObject:
    """Sets the object's namespace from the URL. Raises ApiError (400) if its namespace or name conflicts with
    the URL.
    """
    obj = with_namespace(obj, ctx.namespace)
    check_name_matches_url(obj, ctx.name)
    return obj
