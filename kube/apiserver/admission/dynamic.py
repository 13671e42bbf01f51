"""The plugins that objects of the cluster configure: webhooks and admission policies.

They cost nothing while there are no such objects. The first one loads the code.
"""

from collections.abc import Callable
from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

from msgspec import Struct

from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.plugins.lookup import EVERY_OPERATION, Lookup, Stores
from kube.apiserver.authorization.interface import Authorizer
from kube.apiserver.registry.rest import Registry
from kube.base.chance import Chance
from kube.base.clock import Clock
from kube.base.metrics import Metrics
from kube.base.on_demand import cached_property

if TYPE_CHECKING:
    from kube.apiserver.webhook.client import WebhookClient

GROUP: Final = "admissionregistration.k8s.io"


class Parts(Struct, frozen=True, kw_only=True):
    """The parts of the API server that the plugins of this package need."""

    registry: Registry
    stores: Stores
    authorizer: Authorizer
    client: "Callable[[], WebhookClient]"
    metrics: Metrics
    clock: Clock
    chance: Chance


class _Dynamic:
    """`module` has a class Dispatcher, which is called with the objects of the resource `plural`."""

    operations = EVERY_OPERATION
    resources = None

    def __init__(self, name: str, plural: str, module: str, parts: Parts) -> None:
        self.name = name
        self._objects = Lookup(parts.stores[GROUP, plural])
        self.configured_by = parts.stores[GROUP, plural].storage.presence
        self._module = f"kube.apiserver.admission.{module}"
        self._parts = parts

    @cached_property
    def _dispatcher(self) -> Any:
        return import_module(self._module).Dispatcher(self._parts)


class _Mutator(_Dynamic):
    async def admit(self, ctx: AdmissionContext) -> Any:
        objects = await self._objects.list()
        return await self._dispatcher.admit(ctx, objects) if objects else ctx.object


class _Validator(_Dynamic):
    async def validate(self, ctx: AdmissionContext) -> None:
        objects = await self._objects.list()
        if objects:
            await self._dispatcher.validate(ctx, objects)


def dynamic_plugins(parts: Parts) -> tuple[_Dynamic, ...]:
    """In upstream's order."""
    return (
        _Mutator("MutatingAdmissionPolicy", "mutatingadmissionpolicies", "policies.mutating", parts),
        _Mutator("MutatingAdmissionWebhook", "mutatingwebhookconfigurations", "webhooks.mutating", parts),
        _Validator("ValidatingAdmissionPolicy", "validatingadmissionpolicies", "policies.validating", parts),
        _Validator(
            "ValidatingAdmissionWebhook", "validatingwebhookconfigurations", "webhooks.validating", parts
        ),
    )
