"""An API server that serves the custom resources of its definitions, and a client that takes plain JSON trees."""

import asyncio
import json
from collections.abc import AsyncIterator
from typing import Any

import pytest

from kube.api.apiextensions.custom_object import CustomObject, to_json_tree
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.apimachinery.serializer import decode
from kube.apiserver.apiextensions.controller import CrdController
from kube.apiserver.apiextensions.conversion_webhook import WebhookConverter
from kube.apiserver.apiextensions.serving import CrdInstaller
from kube.base.chance import SeededRandom
from kube.base.clock import SystemClock
from kube.base.concurrency.tasks import TaskOwner
from kube.client.interface import ApiRequest, Patch, RequestOptions
from kube.client.typed import TypedClient

DEFINITIONS = ("apiextensions.k8s.io", "customresourcedefinitions")


class CustomApi:
    def __init__(self, api: Any, outgoing: Any = None) -> None:
        self.api = api
        self.tasks = TaskOwner("conversions")
        self.typed = TypedClient(api.client, resources=api.table)
        serving = CrdInstaller(
            api.registry, api.factory, lambda of: WebhookConverter(of, outgoing, SeededRandom(6)), self.tasks
        )
        self.controller = CrdController(
            api.stores[DEFINITIONS].storage,
            lambda: serving,
            self.typed,
            clock=SystemClock(),
            chance=SeededRandom(5),
        )

    async def define(self, schema: Any = None, **version: Any) -> CustomResourceDefinition:
        """Define widgets.example.com with one version, and wait until they are served."""
        return await self.create_definition(definition(schema, **version))

    async def create_definition(self, tree: dict[str, Any]) -> CustomResourceDefinition:
        made = await self.typed.create(decode(CustomResourceDefinition, json.dumps(tree).encode()))
        return await self.until(made.metadata.name, lambda found: len(found.status.conditions) >= 2)

    async def until(self, name: str, condition: Any) -> CustomResourceDefinition:
        async with asyncio.timeout(5):
            while not condition(found := await self.typed.get(CustomResourceDefinition, name)):  # noqa: ASYNC110  # each turn reads the store
                await asyncio.sleep(0)
        return found

    async def call(
        self, verb: Any, name: str = "", body: Any = None, *, version: str = "v1", **more: Any
    ) -> Any:
        """The answer as a JSON tree, or a list of trees. ``more``: ``subresource`` and options."""
        row = self.api.table.get("example.com", version, "widgets")
        assert row is not None
        if isinstance(body, dict):
            tree = {"apiVersion": f"example.com/{version}", "kind": "Widget", **body}
            decoded = row.objects.decode_strict(json.dumps(tree).encode(), "Strict")
            assert not decoded.problems, decoded.problems
            body = decoded.object
        request = ApiRequest(
            verb=verb,
            resource=row,
            namespace="default" if row.namespaced else "",
            name=name,
            subresource=more.pop("subresource", ""),
            body=body,
            options=RequestOptions(**more),
        )
        found = await self.api.client.call(request)
        if hasattr(found, "items"):
            return [to_json_tree(item) for item in found.items]
        return to_json_tree(found) if isinstance(found, CustomObject) else found

    async def create(self, name: str, body: dict[str, Any], **more: Any) -> Any:
        return await self.call("create", "", {"metadata": {"name": name}, **body}, **more)

    async def merge(self, name: str, patch: dict[str, Any], **more: Any) -> Any:
        data = json.dumps(patch).encode()
        return await self.call("patch", name, Patch("application/merge-patch+json", data), **more)


def definition(schema: Any = None, **version: Any) -> dict[str, Any]:
    schema = schema or {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    names = {"plural": "widgets", "singular": "widget", "kind": "Widget", "listKind": "WidgetList"}
    served = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}, **version}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "widgets.example.com"},
        "spec": {"group": "example.com", "scope": "Namespaced", "names": names, "versions": [served]},
    }


@pytest.fixture
async def custom(api) -> AsyncIterator[CustomApi]:
    custom = CustomApi(api)
    await custom.controller.start()
    yield custom
    await custom.controller.aclose()
    await custom.tasks.aclose()
