"""Calls conversion webhooks while managedFields are computed. Conversion is needed because each managedFields
entry refers to the API version that its writer used.

The computation is synchronous, so it cannot await a webhook. When it needs a conversion, it is aborted with
an exception. The webhook is then called, and the computation is run again.
"""

from collections.abc import Callable
from typing import Any

from msgspec.structs import replace

from kube.api.resources import Resource, Subresource
from kube.apimachinery.json.text import JsonTree
from kube.apimachinery.serializer import encode
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.rest import Registry
from kube.base.concurrency.offload import offload

Key = tuple[str, str, bytes]
"""The cache key of a conversion: (target API version, source API version, encoded object)."""


class _ConversionNeededError(Exception):
    def __init__(self, key: Key) -> None:
        super().__init__()
        self.key = key


class WebhookConversions:
    """Lets synchronous code use a kind's conversion webhook. The code is aborted when it needs a conversion,
    and is rerun once the result is cached.
    """

    def __init__(self, registry: Registry, body: Resource | Subresource) -> None:
        self._registry = registry
        self._group_kind = body.api_version.rpartition("/")[0], body.kind
        self._known: dict[Key, JsonTree] = {}
        self._versions: dict[str, tuple[Resource, Any]] = {}
        """Each version with its handler. A running request still needs one that its CRD has stopped serving."""
        if body.objects.is_converted_by_webhook:
            self._remember_served_versions()

    def _remember_served_versions(self) -> None:
        for each in self._registry.table:
            if (each.group, each.kind) == self._group_kind:
                self._versions[each.api_version] = each, self._registry.find_handlers(each).rest

    def convert(self, tree: JsonTree, api_version: str) -> JsonTree:
        """Returns the cached result of a webhook conversion.

        Call this only inside `run_retrying_after_conversions`, which handles cache misses.
        """
        key = (api_version, tree["apiVersion"], encode(tree))
        found = self._known.get(key)
        if found is None:
            raise _ConversionNeededError(key)
        return found

    async def run_retrying_after_conversions[T](self, ctx: RequestContext, work: Callable[[], T]) -> T:
        """Calls `work`. Whenever `work` needs a conversion that is not cached, calls the conversion webhook
        and runs `work` again. Raises ApiError if the webhook fails.
        """
        added: list[Key] = []
        try:
            while True:
                try:
                    return await offload(work)
                except _ConversionNeededError as missing:
                    self._known[missing.key] = await self._convert_via_webhook(ctx, *missing.key)
                    added.append(missing.key)
        finally:
            for key in added:
                self._known.pop(key, None)

    async def _convert_via_webhook(
        self, ctx: RequestContext, wanted: str, given: str, data: bytes
    ) -> JsonTree:
        if not {given, wanted} <= self._versions.keys():
            self._remember_served_versions()
        source, _ = self._versions[given]
        resource, store = self._versions[wanted]
        obj = source.objects.decode(data)
        bare = obj.metadata
        named = replace(bare, name=ctx.name, namespace=ctx.namespace)
        converted = await store.storage.converted(replace(obj, metadata=named))  # a VersionConvertingStorage
        meta = replace(converted.metadata, name=bare.name, namespace=bare.namespace)
        return resource.objects.to_json_tree(replace(converted, metadata=meta))
