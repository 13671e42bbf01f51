"""The create and update strategies for ResourceClaims, their templates and device taints. A claim may request
admin access to devices only if its namespace has a label that allows it.

Source of the semantics: pkg/registry/resource (utils.go); KEP-5018.
"""

from collections.abc import Iterable
from typing import Any, Final

from msgspec.structs import replace

from kube.api.resources import Resource
from kube.api.types.resource_v1 import (
    DeviceTaint,
    DeviceTaintRule,
    ResourceClaim,
    ResourceClaimTemplate,
    ResourceSlice,
)
from kube.api.validation_base.field import Field
from kube.apimachinery.errors import invalid
from kube.apimachinery.time import time_from_unix_seconds
from kube.apiserver.authorization.interface import Authorizer
from kube.apiserver.registry.context import RequestContext, Undo
from kube.apiserver.registry.devices.claim_rights import authorize_status_update
from kube.apiserver.registry.store import RegistryStore
from kube.apiserver.registry.strategy import RegistryStrategy, StatusStrategy

ADMIN_ACCESS: Final = "resource.kubernetes.io/admin-access"
_ADMIN_ACCESS_MESSAGE: Final = (
    f"admin access to devices requires the `{ADMIN_ACCESS}: true` label on the containing namespace"
)


class ResourceClaimStrategy(RegistryStrategy):
    """The strategy for ResourceClaims and ResourceClaimTemplates."""

    def __init__(self, resource: Resource, namespaces: RegistryStore, authorizer: Authorizer) -> None:
        super().__init__(resource)
        self._namespaces = namespaces
        self.authorizer = authorizer

    async def begin_create_or_update(self, ctx: RequestContext, new: Any, old: Any, _: Undo) -> Any:
        if old is None:  # Check admin access only on create, because the spec is immutable.
            claim: ResourceClaim | ResourceClaimTemplate = new
            spec = claim.spec.spec if isinstance(claim, ResourceClaimTemplate) else claim.spec
            exact = (each.exactly for each in spec.devices.requests)
            wanted = (each is not None and each.admin_access for each in exact)
            await self.check_admin_access_allowed(
                ctx, new, Field().child("spec", "devices", "requests"), wanted
            )
        return new

    async def check_admin_access_allowed(
        self, ctx: RequestContext, obj: Any, field: Field, wanted: Iterable[bool | None]
    ) -> None:
        """Raises ApiError (422) if admin access is requested in a namespace that does not allow it.
        ``wanted`` holds the adminAccess flag of each device request.
        """
        at = next((index for index, is_wanted in enumerate(wanted) if is_wanted), None)
        if at is None:
            return
        entry = await self._namespaces.storage.get(
            self._namespaces.storage_key_without_validation("", ctx.namespace)
        )
        if entry.object.metadata.labels.get(ADMIN_ACCESS) != "true":
            field.index(at).child("adminAccess").forbidden(_ADMIN_ACCESS_MESSAGE)
            self.raise_if_invalid(obj, field)

    def raise_if_invalid(self, obj: Any, field: Field) -> None:
        """Raises ApiError (422) if there are errors."""
        if field.errors:
            raise invalid(f"{obj.kind}.{self.resource.group}", obj.metadata.name, field.errors)


class ResourceClaimStatusStrategy(StatusStrategy):
    parent: ResourceClaimStrategy

    async def begin_create_or_update(
        self, ctx: RequestContext, new: ResourceClaim, old: ResourceClaim, _: Undo
    ) -> ResourceClaim:
        if old.status.allocation is None and new.status.allocation is not None:
            wanted = (each.admin_access for each in new.status.allocation.devices.results)
            field = Field().child("status", "allocation", "devices", "results")
            await self.parent.check_admin_access_allowed(ctx, new, field, wanted)
        if "DRAResourceClaimGranularStatusAuthorization" in ctx.features:
            field = Field().child("status")
            await authorize_status_update(ctx, self.parent.authorizer, new.status, old.status, field)
            self.parent.raise_if_invalid(new, field)
        return new


class TaintedDevicesStrategy(RegistryStrategy):
    """The strategy for ResourceSlices and DeviceTaintRules. A taint's `timeAdded` defaults to the current time."""

    def prepare_for_create(self, ctx: RequestContext, obj: Any) -> Any:
        return super().prepare_for_create(ctx, _default_taint_times(obj, ctx.now))

    def prepare_for_update(self, ctx: RequestContext, new: Any, old: Any) -> Any:
        return super().prepare_for_update(ctx, _default_taint_times(new, ctx.now), old)


class DeviceTaintRuleStrategy(TaintedDevicesStrategy):
    def prepare_for_update(
        self, ctx: RequestContext, new: DeviceTaintRule, old: DeviceTaintRule
    ) -> DeviceTaintRule:
        """Resets the taint's `timeAdded` when its effect changes, because toleration periods are measured from it."""
        taint, before = new.spec.taint, old.spec.taint
        if taint.effect != before.effect and taint.time_added == before.time_added:
            new = replace(new, spec=replace(new.spec, taint=replace(taint, time_added=None)))
        updated: DeviceTaintRule = super().prepare_for_update(ctx, new, old)
        return updated


def _default_taint_times(obj: ResourceSlice | DeviceTaintRule, now: float) -> ResourceSlice | DeviceTaintRule:
    def with_time_added(taint: DeviceTaint) -> DeviceTaint:
        return taint if taint.time_added else replace(taint, time_added=time_from_unix_seconds(now))

    if isinstance(obj, DeviceTaintRule):
        return replace(obj, spec=replace(obj.spec, taint=with_time_added(obj.spec.taint)))
    if all(taint.time_added for device in obj.spec.devices for taint in device.taints):
        return obj
    devices = tuple(
        replace(device, taints=tuple(map(with_time_added, device.taints))) for device in obj.spec.devices
    )
    return replace(obj, spec=replace(obj.spec, devices=devices))
