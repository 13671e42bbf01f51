"""The deprecated `componentstatuses` resource, which reports control plane health for `kubectl get cs`.

Source of the semantics: pkg/registry/core/componentstatus/rest.go.
"""

from collections.abc import Awaitable, Callable, Mapping

from kube.api.types.core_v1 import ComponentCondition, ComponentStatus
from kube.apimachinery.errors import not_found
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.rest import ObjectResult
from kube.apiserver.storage.interface import ListOptions, ListResult, StoredObjectVersion

Checks = Mapping[str, Callable[[], str | Awaitable[str]]]
"""Maps each component name to a health check that returns an error message, or "" if healthy."""


class ComponentStatusHandler:
    def __init__(self, checks: Checks) -> None:
        self._checks = checks

    async def get(self, ctx: RequestContext) -> ObjectResult:
        if ctx.name not in self._checks:
            raise not_found("componentstatus", ctx.name)
        return ObjectResult(object=await self._check_component(ctx.name))

    async def list(self, ctx: RequestContext, options: ListOptions) -> ListResult:  # noqa: ARG002  # required by the REST interface
        name, matches = options.selection.name, options.selection.matches
        found = [await self._check_component(each) for each in sorted(self._checks) if name in ("", each)]
        entries = [StoredObjectVersion(b"", 0, each) for each in found if matches is None or matches(each)]
        return ListResult(entries=entries, resource_version="")

    async def _check_component(self, name: str) -> ComponentStatus:
        result = self._checks[name]()
        fault = result if isinstance(result, str) else await result
        condition = ComponentCondition(
            type="Healthy", status="False" if fault else "True", message="" if fault else "ok", error=fault
        )
        return ComponentStatus(metadata=ObjectMeta(name=name), conditions=(condition,))
