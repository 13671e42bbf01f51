"""ResourceQuota: limits the resources of a namespace.

Usage is added to the quota's status with compare-and-swap before the object is written, so that concurrent
requests cannot exceed the quota together. It is refunded if the write fails. If the outcome of the write is
unknown, the quota controller recalculates the usage. Source of the semantics:
k8s.io/apiserver/pkg/admission/plugin/resourcequota; the page "Resource Quotas".
"""

from collections.abc import Mapping
from functools import partial
from typing import Final

from msgspec.structs import replace

from kube.api.helpers.resources import Amounts, add_amounts, to_amounts
from kube.api.quota import scopes as quota_scopes
from kube.api.quota.devices import (
    UNKNOWN,
    ExtendedResourceInfo,
    extended_resource_claim_pod_name,
    extended_resources_by_class,
    is_pod_extended_resource_claim,
)
from kube.api.quota.usage import (
    amounts_to_quantities,
    compute_object_quota_usage,
    describe_missing_resources,
    index_quota_by_resource,
    is_resource_claim,
    matching_quota_names,
    pod_usage,
    quota_index_value,
    spec_quantities_by_quota_name,
)
from kube.api.types.core_v1 import Pod, ResourceQuota
from kube.apimachinery.errors import ApiError, is_not_found
from kube.apimachinery.quantity import Quantity, add
from kube.apiserver.admission.context import AdmissionContext, Operation
from kube.apiserver.admission.plugins.lookup import CachedObjectReader, Name, Stores, forbidden_error
from kube.base.logging import get_logger

_LOG: Final = get_logger(__name__)
_CHARGED_ON_UPDATE: Final = frozenset(("services", "persistentvolumeclaims"))
_CHARGED_SUBRESOURCES: Final = frozenset((("pods", "resize"), ("persistentvolumeclaims", "status")))
_NEVER_CHARGED: Final = frozenset((("", "events"), ("events.k8s.io", "events")))


class ResourceQuotaAdmission:
    name = "ResourceQuota"
    operations: frozenset[Operation] = frozenset(("CREATE", "UPDATE"))
    resources: frozenset[Name] | None = None

    def __init__(self, stores: Stores) -> None:
        self._store = stores["", "resourcequotas"]
        self._quotas = CachedObjectReader(self._store)
        self._classes = CachedObjectReader(stores["resource.k8s.io", "deviceclasses"])
        self._claims = CachedObjectReader(stores["resource.k8s.io", "resourceclaims"])
        self._pods = CachedObjectReader(stores["", "pods"])
        self.configured_by = self._store.storage.presence

    async def validate(self, ctx: AdmissionContext) -> None:
        if not ctx.namespace or not _counts_against_quota(ctx):
            return
        quotas = await self._quotas.list_by_index(
            index_quota_by_resource, quota_index_value(ctx.namespace, ctx.resource)
        )
        if not quotas:
            return
        extended = await self._get_extended_resources(ctx) if is_resource_claim(ctx.resource) else UNKNOWN
        used, old = compute_object_quota_usage(ctx.resource, ctx.object, ctx.now, extended), ctx.old_object
        growth = (
            used
            if old is None
            else _usage_increase(used, compute_object_quota_usage(ctx.resource, old, ctx.now))
        )
        charges: list[tuple[ResourceQuota, list[str], Amounts]] = []
        for quota in quotas:
            restricted = _applicable_quota_resource_names(quota, ctx, extended)
            if not restricted:
                continue
            # If this quota already counts the old object, charge only the increase. Otherwise charge the full
            # usage.
            delta = growth if old is None or quota_scopes.matches_scopes(quota, old) else used
            _check_quota_constraints(ctx, quota, restricted)
            if any(delta.get(name) for name in restricted):
                charges.append((quota, restricted, delta))
        for quota, restricted, delta in charges:
            await self._charge_usage_to_quota(ctx, quota, delta, restricted)
            if not ctx.dry_run:
                ctx.undo.append(partial(self._refund_quota_usage, ctx, quota, delta, restricted))

    async def _get_extended_resources(self, ctx: AdmissionContext) -> ExtendedResourceInfo:
        """Returns the information about extended resources that quota needs for a ResourceClaim."""
        claim, resources = ctx.object, extended_resources_by_class(await self._classes.list())
        if resources and (name := extended_resource_claim_pod_name(claim)):
            pod = await self._pods.get(ctx.namespace, name)
            if pod is not None and is_pod_extended_resource_claim(
                claim, pod, await self._claims.list(ctx.namespace)
            ):
                # The claim provides this pod's extended resources, which the pod is already charged for.
                return ExtendedResourceInfo(resources, pod_usage(pod, ctx.now))
        return ExtendedResourceInfo(resources)

    async def _refund_quota_usage(
        self, ctx: AdmissionContext, quota: ResourceQuota, delta: Amounts, restricted: list[str]
    ) -> None:
        back = {name: -value for name, value in delta.items()}
        try:
            await self._charge_usage_to_quota(ctx, quota, back, restricted)
        except Exception:  # noqa: BLE001  # the client should see the original write error
            _LOG.exception("failed to refund quota usage", quota=quota.metadata.name)

    async def _charge_usage_to_quota(
        self, ctx: AdmissionContext, quota: ResourceQuota, delta: Amounts, restricted: list[str]
    ) -> None:
        meta = quota.metadata
        try:
            await self._store.update_bypassing_admission(
                ctx, meta.namespace, meta.name, lambda held: _add_usage_to_quota(ctx, held, delta, restricted)
            )
        except ApiError as error:
            if not is_not_found(error):  # a deleted quota needs no update, so ignore NotFound
                raise


def _counts_against_quota(ctx: AdmissionContext) -> bool:
    resource = ctx.resource
    if (resource.group, resource.plural) in _NEVER_CHARGED:
        return False
    if ctx.operation == "CREATE":
        return not ctx.subresource
    if resource.group:
        return False
    if ctx.subresource:
        return (resource.plural, ctx.subresource) in _CHARGED_SUBRESOURCES
    if resource.plural == "pods":
        return quota_scopes.is_in_terminating_scope(ctx.object) != quota_scopes.is_in_terminating_scope(
            ctx.old_object
        )
    return resource.plural in _CHARGED_ON_UPDATE


def _usage_increase(used: Amounts, before: Amounts) -> Amounts:
    """Returns the increase in usage for each resource. Decreases are ignored."""
    return {name: more for name, value in used.items() if (more := value - before.get(name, 0)) > 0}


def _applicable_quota_resource_names(
    quota: ResourceQuota, ctx: AdmissionContext, extended: ExtendedResourceInfo
) -> list[str]:
    names = matching_quota_names(ctx.resource, quota.status.hard, extended)
    return names if names and quota_scopes.matches_scopes(quota, ctx.object) else []


def _check_quota_constraints(ctx: AdmissionContext, quota: ResourceQuota, restricted: list[str]) -> None:
    name = quota.metadata.name
    obj = ctx.object
    if isinstance(obj, Pod) and (why := describe_missing_resources(obj, restricted)):
        raise forbidden_error(ctx, f"failed quota: {name}: {why}")
    if any(each not in quota.status.used for each in restricted):
        why = f"status unknown for quota: {name}, resources: {','.join(restricted)}"
        raise forbidden_error(ctx, why)


def _add_usage_to_quota(
    ctx: AdmissionContext, quota: ResourceQuota, delta: Amounts, restricted: list[str]
) -> ResourceQuota:
    """Returns the quota with the usage added. Raises ApiError (403) if that exceeds a hard limit."""
    hard, used = to_amounts(quota.status.hard), to_amounts(quota.status.used)
    asked = {name: delta[name] for name in restricted if name in delta and name in hard}
    after = dict(used)
    add_amounts(after, asked)
    exceeded = [name for name in asked if asked[name] > 0 and after[name] > hard[name]]
    more = amounts_to_quantities(asked, spec_quantities_by_quota_name(ctx.object))
    # Status updates are never rejected, because they only report existing usage.
    if exceeded and ctx.subresource != "status":
        why = (
            f"exceeded quota: {quota.metadata.name}, requested: {_format_quantities(more, exceeded)}, "
            f"used: {_format_quantities(quota.status.used, exceeded)}, limited: {_format_quantities(quota.status.hard, exceeded)}"
        )
        raise forbidden_error(ctx, why)
    changed = {name: add(quota.status.used[name], value) for name, value in more.items()}
    return replace(quota, status=replace(quota.status, used={**quota.status.used, **changed}))


def _format_quantities(values: Mapping[str, Quantity], names: list[str]) -> str:
    return ",".join(f"{name}={values[name]}" for name in sorted(names) if name in values)
