"""An API server with webhooks, and a webhook server that answers as a test says."""

import json
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass, field
from typing import Any

import pytest

from kube.api.types.admissionregistration_v1 import (
    MutatingWebhook,
    MutatingWebhookConfiguration,
    RuleWithOperations,
    ValidatingWebhook,
    ValidatingWebhookConfiguration,
    WebhookClientConfig,
)
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.admission.dynamic import AdmissionDependencies, build_dynamic_admission_plugins
from kube.apiserver.admission.plugins.chain import default_chain
from kube.apiserver.admission.plugins.lookup import CachedObjectReader
from kube.apiserver.authorization.interface import ALLOW_ALL
from kube.apiserver.backend.verbs import VerbDispatcher
from kube.apiserver.webhook.client import WebhookClient
from kube.apiserver.webhook.services import ServiceResolver
from kube.base.chance import SeededRandom
from kube.base.metrics import Metrics
from tests.apiserver.webhook.servers import HTTPSServer, Received, answer, serve

Handler = Callable[[dict[str, Any]], Awaitable[Any]]
"""Gets the request of an AdmissionReview, and returns the response, or the bytes of a whole HTTP answer."""


@dataclass
class Webhooks:
    """Each path of the server is a webhook. One without a handler allows everything."""

    api: Any
    server: HTTPSServer
    handlers: dict[str, Handler] = field(default_factory=dict)
    requests: list[tuple[str, dict[str, Any]]] = field(default_factory=list)
    """Paths, and the requests of the AdmissionReviews."""
    metrics: Metrics = field(default_factory=Metrics)

    async def handle(self, received: Received) -> bytes:
        path = received.target.partition("?")[0]
        review = json.loads(received.body)
        request = review["request"]
        self.requests.append((path, request))
        handler = self.handlers.get(path)
        response = await handler(request) if handler is not None else {}
        if isinstance(response, bytes):
            return response
        response = {"uid": request["uid"], "allowed": True, **response}
        reply = {"apiVersion": review["apiVersion"], "kind": "AdmissionReview", "response": response}
        return answer(json.dumps(reply).encode(), "200 OK", "Content-Type: application/json")

    def webhook(self, path: str, kind: type[Any], **changes: Any) -> Any:
        """By default for all writes of ConfigMaps."""
        rule = RuleWithOperations(
            operations=("*",), api_groups=("",), api_versions=("v1",), resources=("configmaps",)
        )
        values = {
            "name": f"{path.strip('/')}.example.com",
            "client_config": WebhookClientConfig(url=f"{self.server.url}{path}", ca_bundle=self.server.ca),
            "rules": (rule,),
            "side_effects": "None",
            "admission_review_versions": ("v1",),
        }
        return kind(**(values | changes))

    async def mutating(self, path: str, handler: Handler | None = None, **changes: Any) -> Any:
        return await self._create(
            path, handler, MutatingWebhookConfiguration, self.webhook(path, MutatingWebhook, **changes)
        )

    async def validating(self, path: str, handler: Handler | None = None, **changes: Any) -> Any:
        return await self._create(
            path, handler, ValidatingWebhookConfiguration, self.webhook(path, ValidatingWebhook, **changes)
        )

    async def _create(self, path: str, handler: Handler | None, kind: type[Any], webhook: Any) -> Any:
        if handler is not None:
            self.handlers[path] = handler
        configuration = kind(metadata=ObjectMeta(name=path.strip("/")), webhooks=(webhook,))
        return await self.api.create(configuration)


@pytest.fixture
async def webhooks(api: Any) -> AsyncIterator[Webhooks]:
    services, slices = (("", "services"), ("discovery.k8s.io", "endpointslices"))
    resolver = ServiceResolver(
        CachedObjectReader(api.stores[services]), CachedObjectReader(api.stores[slices]), SeededRandom(5)
    )
    client = WebhookClient(resolver)

    async def handle(request: Received) -> bytes:
        return await found.handle(request)

    async with serve(handle) as server:
        found = Webhooks(api, server)
        parts = AdmissionDependencies(
            registry=api.registry,
            stores=api.stores,
            authorizer=ALLOW_ALL,
            client=lambda: client,
            metrics=found.metrics,
            clock=api.clock,
            chance=SeededRandom(6),
        )
        chain = default_chain(
            api.stores,
            ALLOW_ALL,
            clock=api.clock,
            chance=SeededRandom(4),
            dynamic=build_dynamic_admission_plugins(parts),
        )
        api.verbs = VerbDispatcher(api.registry, ALLOW_ALL, chain, clock=api.clock, chance=SeededRandom(3))
        yield found
        await client.aclose()
        await api.verbs.aclose()
