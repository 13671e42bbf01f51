"""Clients find the OpenAPI documents of extension servers among those of the API server."""

import json
import time
from collections.abc import AsyncIterator

import pytest

from kube.api.types.apiregistration_v1 import APIService, APIServiceSpec, ServiceReference
from kube.api.types.core_v1 import Service, ServiceSpec
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.aggregator.documents import ExtensionServerOpenAPIProvider
from kube.apiserver.aggregator.extension_server import ExtensionServer
from kube.apiserver.pki import FRONT_PROXY, CertificateAuthority
from kube.apiserver.registry.api_services import with_available_condition
from kube.apiserver.webhook.client import WebhookClient
from kube.apiserver.webhook.services import ServiceResolver
from kube.base.chance import SeededRandom
from tests.apiserver.aggregator.test_availability import Objects
from tests.apiserver.webhook.servers import Received, answer, serve

AUTHORITY = CertificateAuthority.create(SeededRandom(2), FRONT_PROXY)
URL = "/openapi/v3/apis/a.b/v1?hash=1"
INDEX = {"paths": {"apis/a.b/v1": {"serverRelativeURL": URL}, "version": {"serverRelativeURL": "/x"}}}


V2 = {
    "paths": {
        "/apis/a.b/v1/cats": {
            "post": {
                "consumes": ["application/json"],
                "parameters": [
                    {"name": "body", "in": "body", "schema": {"$ref": "#/definitions/Cat"}},
                    {"name": "dryRun", "in": "query", "type": "string"},
                ],
                "responses": {"200": {"description": "OK", "schema": {"$ref": "#/definitions/Cat"}}},
            }
        }
    },
    "definitions": {"Cat": {"type": "object"}},
}


async def reply(request: Received) -> bytes:
    if request.target == "/openapi/v3":
        return answer(json.dumps(INDEX).encode())
    if request.headers.get("if-none-match") == '"2"':
        return answer(b"", "304 Not Modified")
    return answer(request.target.encode(), "200 OK", 'ETag: "2"', "Content-Type: application/json")


async def old_reply(request: Received) -> bytes:
    return answer(json.dumps(V2).encode(), "200 OK" if request.target == "/openapi/v2" else "404 Not Found")


@pytest.fixture(params=[reply])
async def server(request) -> AsyncIterator[ExtensionServer]:
    async with serve(request.param, ("s.ns.svc",), AUTHORITY.certificate) as found:
        spec = ServiceSpec(type="ExternalName", external_name="localhost")
        client = WebhookClient(
            ServiceResolver(
                Objects(Service(metadata=ObjectMeta(name="s"), spec=spec)), Objects(), SeededRandom(1)
            )
        )
        reference = ServiceReference(namespace="ns", name="s", port=found.port)
        service = APIService(
            metadata=ObjectMeta(name="v1.a.b"),
            spec=APIServiceSpec(group="a.b", version="v1", service=reference, ca_bundle=found.ca),
        )
        identity = AUTHORITY.issue_client_cert("front-proxy-client", (), time.time())
        yield ExtensionServer(
            with_available_condition(service, ("True", "Passed", ""), 0.0), client, identity
        )
        await client.aclose()
    assert {each.headers["x-remote-user"] for each in found.received} == {"system:aggregator"}


async def test_v3_documents_come_from_the_server(server):
    documents = ExtensionServerOpenAPIProvider({server.group_version: server})
    assert documents.v3_urls() == {}
    await documents.refresh(server)
    assert documents.v3_urls() == {"apis/a.b/v1": URL}
    found = await documents.fetch_v3("apis/a.b/v1", URL)
    assert (found.status, found.body, dict(found.headers)["ETag"]) == (200, URL.encode(), '"2"')


async def test_v2_documents_are_kept_while_the_server_has_no_newer_one(server):
    documents = ExtensionServerOpenAPIProvider({server.group_version: server})
    (first,) = await documents.fetch_v2()
    assert (first.group, first.version, first.body, first.etag) == ("a.b", "v1", b"/openapi/v2", '"2"')
    assert (await documents.fetch_v2())[0] is first
    server.service = with_available_condition(server.service, ("False", "FailedDiscoveryCheck", ""), 0.0)
    assert (await documents.fetch_v2())[0] is first


@pytest.mark.parametrize("server", [old_reply], indirect=True)
async def test_old_servers_have_no_v3_documents_so_theirs_are_made_of_v2(server):
    documents = ExtensionServerOpenAPIProvider({server.group_version: server})
    await documents.refresh(server)
    [(path, url)] = documents.v3_urls().items()
    found = json.loads((await documents.fetch_v3(path, url)).body)
    cat = {"schema": {"$ref": "#/components/schemas/Cat"}}
    assert found["components"] == {"schemas": {"Cat": {"type": "object"}}}
    assert found["paths"]["/apis/a.b/v1/cats"]["post"] == {
        "parameters": [{"name": "dryRun", "in": "query", "schema": {"type": "string"}}],
        "requestBody": {"content": {"application/json": cat}},
        "responses": {"200": {"description": "OK", "content": {"*/*": cat}}},
    }
