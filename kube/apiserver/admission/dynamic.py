"""The admission plugins that are configured by API objects: webhooks and admission policies.

Their code is imported only when the first webhook configuration or policy exists.
"""

from collections.abc import Callable
from functools import cached_property
from importlib import import_module
from typing import Any, Final

from msgspec import Struct

from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.plugins.lookup import EVERY_OPERATION, CachedObjectReader, Stores
from kube.apiserver.authorization.interface import Authorizer
from kube.apiserver.registry.rest import Registry
from kube.base.chance import SeededRandom
from kube.base.clock import Clock
from kube.base.metrics import Metrics
lazy from kube.apiserver.webhook.client import WebhookClient

GROUP: Final = "admissionregistration.k8s.io"


class AdmissionDependencies(Struct, frozen=True, kw_only=True):
    """The API server components that dynamic admission plugins depend on."""

    registry: Registry
    stores: Stores
    authorizer: Authorizer
    client: "Callable[[], WebhookClient]"  # noqa: UP037  # keeps the import lazy
    metrics: Metrics
    clock: Clock
    chance: SeededRandom


class _LazyDynamicAdmissionPlugin:
    """An admission plugin whose implementation is imported on first use.

    The implementation is in `module`: `MutatingWebhookDispatcher` for `MutatingAdmissionWebhook`, and so on.
    `plural` is the resource that configures the plugin, such as `validatingwebhookconfigurations`.
    """

    operations = EVERY_OPERATION
    resources = None

    def __init__(self, name: str, plural: str, module: str, parts: AdmissionDependencies) -> None:
        self.name = name
        self._objects = CachedObjectReader(parts.stores[GROUP, plural])
        self.configured_by = parts.stores[GROUP, plural].storage.presence
        self._module = f"kube.apiserver.admission.{module}"
        self._is_webhook = module.startswith("webhooks.")
        self._parts = parts

    async def _list_configurations(self, ctx: AdmissionContext) -> list[Any]:
        # Policies bypass policies and webhooks, and webhook configurations bypass webhooks, so that a broken
        # one can always be deleted. Deciding that first avoids reloading all of them after each change.
        if ctx.resource.group == GROUP and (self._is_webhook or "AdmissionPolicy" in ctx.resource.kind):
            return []
        return await self._objects.list()

    @cached_property
    def _dispatcher(self) -> Any:
        name = f"{self.name.replace('Admission', '')}Dispatcher"
        return getattr(import_module(self._module), name)(self._parts)


class _DynamicMutatingPlugin(_LazyDynamicAdmissionPlugin):
    async def admit(self, ctx: AdmissionContext) -> Any:
        objects = await self._list_configurations(ctx)
        return await self._dispatcher.admit(ctx, objects) if objects else ctx.object


class _DynamicValidatingPlugin(_LazyDynamicAdmissionPlugin):
    async def validate(self, ctx: AdmissionContext) -> None:
        objects = await self._list_configurations(ctx)
        if objects:
            await self._dispatcher.validate(ctx, objects)


def build_dynamic_admission_plugins(parts: AdmissionDependencies) -> tuple[_LazyDynamicAdmissionPlugin, ...]:
    """Returns the webhook and policy plugins, in upstream's order."""
    return (
        _DynamicMutatingPlugin(
            "MutatingAdmissionPolicy", "mutatingadmissionpolicies", "policies.mutating", parts
        ),
        _DynamicMutatingPlugin(
            "MutatingAdmissionWebhook", "mutatingwebhookconfigurations", "webhooks.mutating", parts
        ),
        _DynamicValidatingPlugin(
            "ValidatingAdmissionPolicy", "validatingadmissionpolicies", "policies.validating", parts
        ),
        _DynamicValidatingPlugin(
            "ValidatingAdmissionWebhook", "validatingwebhookconfigurations", "webhooks.validating", parts
        ),
    )
