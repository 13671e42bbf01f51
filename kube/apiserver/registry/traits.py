# ruff: noqa: ARG002  # hooks share signatures, whether or not they read every argument
"""Strategies that differ only slightly from the default, such as by validating Events differently or dropping
fields.

Source of the semantics: pkg/registry (strategy.go of each kind).
"""

from typing import Any

from msgspec.structs import replace

from kube.api.types.core_v1 import Event, LimitRange, ObjectReference, ServiceAccount
from kube.api.types.discovery_v1 import EndpointSlice
from kube.api.types.scheduling_v1 import PriorityClass
from kube.api.types.storage_v1 import CSIDriver
from kube.api.validation import event
from kube.api.validation_base.field import collect_errors
from kube.apimachinery.field import FieldError
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.strategy import RegistryStrategy, with_generation
from kube.base.chance import SeededRandom


class EventStrategy(RegistryStrategy):
    def validate(self, ctx: RequestContext, obj: Event) -> list[FieldError]:
        """Applies stricter validation to Events written through events.k8s.io/v1."""
        return collect_errors(
            event.validate_events_v1_event if ctx.resource.group else event.validate_event, obj
        )

    def validate_update(self, ctx: RequestContext, new: Event, old: Event) -> list[FieldError]:
        return collect_errors(
            event.validate_events_v1_update if ctx.resource.group else event.validate_event_update, new, old
        )


class IPAddressStrategy(RegistryStrategy):
    def generate_name(self, prefix: str, rng: SeededRandom) -> str:
        """Adds no random suffix, because the name must be an IP address."""
        return prefix


class ServiceCIDRStrategy(RegistryStrategy):
    """If the ServiceCIDRStatusFieldWiping feature gate is off, a create or update can also set the status."""

    def prepare_for_create(self, ctx: RequestContext, obj: Any) -> Any:
        return super().prepare_for_create(ctx, obj) if "ServiceCIDRStatusFieldWiping" in ctx.features else obj

    def prepare_for_update(self, ctx: RequestContext, new: Any, old: Any) -> Any:
        is_wiped = "ServiceCIDRStatusFieldWiping" in ctx.features
        return super().prepare_for_update(ctx, new, old) if is_wiped else new


class ServiceAccountStrategy(RegistryStrategy):
    def prepare_for_create(self, ctx: RequestContext, obj: ServiceAccount) -> ServiceAccount:
        return _keep_only_secret_names(super().prepare_for_create(ctx, obj))

    def prepare_for_update(
        self, ctx: RequestContext, new: ServiceAccount, old: ServiceAccount
    ) -> ServiceAccount:
        return _keep_only_secret_names(super().prepare_for_update(ctx, new, old))


def _keep_only_secret_names(account: ServiceAccount) -> ServiceAccount:
    """Reduces each Secret reference to its name, because the Secrets are always in the ServiceAccount's namespace."""
    if not account.secrets:
        return account
    return replace(account, secrets=tuple(ObjectReference(name=secret.name) for secret in account.secrets))


class LimitRangeStrategy(RegistryStrategy):
    def prepare_for_create(self, ctx: RequestContext, obj: LimitRange) -> LimitRange:
        """Gives an unnamed LimitRange a UUID as its name."""
        if obj.metadata.name:
            return obj
        return replace(obj, metadata=replace(obj.metadata, name=ctx.chance.uid()))


class PriorityClassStrategy(RegistryStrategy):
    def prepare_for_update(
        self, ctx: RequestContext, new: PriorityClass, old: PriorityClass
    ) -> PriorityClass:
        """Never increments the generation."""
        return new


class AutoscalerStrategy(RegistryStrategy):
    def prepare_for_create(self, ctx: RequestContext, obj: Any) -> Any:
        obj = super().prepare_for_create(ctx, obj)
        return obj if "HPAGeneration" in ctx.features else with_generation(obj, 0)

    def prepare_for_update(self, ctx: RequestContext, new: Any, old: Any) -> Any:
        new = super().prepare_for_update(ctx, new, old)
        return new if "HPAGeneration" in ctx.features else with_generation(new, old.metadata.generation)


class CSIDriverStrategy(RegistryStrategy):
    def prepare_for_update(self, ctx: RequestContext, new: CSIDriver, old: CSIDriver) -> CSIDriver:
        """Increments the generation when the spec changes. A new CSIDriver starts without a generation."""
        return new if new.spec == old.spec else with_generation(new, old.metadata.generation + 1)


class EndpointSliceStrategy(RegistryStrategy):
    def prepare_for_create(self, ctx: RequestContext, obj: EndpointSlice) -> EndpointSlice:
        return _drop_deprecated_topology(super().prepare_for_create(ctx, obj))

    def prepare_for_update(
        self, ctx: RequestContext, new: EndpointSlice, old: EndpointSlice
    ) -> EndpointSlice:
        new = super().prepare_for_update(ctx, new, old)
        if new.metadata.labels != old.metadata.labels:  # label changes also increment the generation
            new = with_generation(new, old.metadata.generation + 1)
        without = _drop_deprecated_topology(new)
        return new if without is new or new.endpoints == old.endpoints else without


def _drop_deprecated_topology(endpoint_slice: EndpointSlice) -> EndpointSlice:
    """Drops `deprecatedTopology`, which is read-only in v1."""
    if not any(endpoint.deprecated_topology for endpoint in endpoint_slice.endpoints):
        return endpoint_slice
    endpoints = tuple(replace(endpoint, deprecated_topology={}) for endpoint in endpoint_slice.endpoints)
    return replace(endpoint_slice, endpoints=endpoints)
