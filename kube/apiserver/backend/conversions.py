"""Calls conversion webhooks while managedFields are computed. Conversion is needed because each managedFields
entry refers to the API version that its writer used.

The computation is synchronous, so it cannot await a webhook. When it needs a conversion, it is aborted with
an exception. The webhook is then called, and the computation is run again.
"""

from collections.abc import Callable
from typing import Any, TypeVar

from msgspec.structs import replace

from kube.apimachinery.errors import generic_server_response
from kube.apimachinery.json.text import JsonTree
from kube.apimachinery.serializer import encode
from kube.apiserver.registry.context import Context
from kube.apiserver.registry.rest import Registry
from kube.apiserver.registry.store import find_store
from kube.base.concurrency.offload import offload

T = TypeVar("T")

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

    def __init__(self, registry: Registry, kind: str) -> None:
        self._registry = registry
        self._kind = kind
        self._known: dict[Key, JsonTree] = {}

    def convert(self, tree: JsonTree, api_version: str) -> JsonTree:
        """Returns the cached result of a webhook conversion.

        Call this only inside `run_retrying_after_conversions`, which handles cache misses.
        """
        key = (api_version, tree["apiVersion"], encode(tree))
        found = self._known.get(key)
        if found is None:
            raise _ConversionNeededError(key)
        return found

    async def run_retrying_after_conversions(self, ctx: Context, work: Callable[[], T]) -> T:
        """Calls `work`. Whenever `work` needs a conversion that is not cached, calls the conversion webhook
        and runs `work` again. Raises ApiError if the webhook fails.
        """
        added: list[Key] = []
        try:
            while True:
                revision = self._registry.revision
                try:
                    return await offload(work)
                except _ConversionNeededError as missing:
                    if self._registry.revision != revision and not self._is_served(missing.key[0]):
                        continue
                    self._known[missing.key] = await self._convert_via_webhook(ctx, *missing.key)
                    added.append(missing.key)
        finally:
            for key in added:
                self._known.pop(key, None)

    def _is_served(self, api_version: str) -> bool:
        return self._registry.table.by_api_version(api_version, self._kind) is not None

    async def _convert_via_webhook(self, ctx: Context, wanted: str, given: str, data: bytes) -> JsonTree:
        table = self._registry.table
        source, resource = (table.by_api_version(version, self._kind) for version in (given, wanted))
        if source is None or resource is None:  # the request's own version is no longer served
            raise generic_server_response(404, "")
        obj = source.objects.decode(data)
        bare = obj.metadata
        named = replace(bare, name=ctx.name, namespace=ctx.namespace)
        storage: Any = find_store(self._registry, resource).storage  # a VersionConvertingStorage
        converted = await storage.converted(replace(obj, metadata=named))
        meta = replace(converted.metadata, name=bare.name, namespace=bare.namespace)
        return resource.objects.to_json_tree(replace(converted, metadata=meta))
